package simulation

import (
	"context"
	"encoding/binary"
	"sync/atomic"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// scarceBody is the size of every message in a history of scarcity.
const scarceBody = 20_000

// scarcePublisher publishes to some queues in turn, on a connection of its own.
type scarcePublisher struct {
	confirmed atomic.Int64
	stopped   atomic.Bool
	done      chan struct{} // closed when the publisher has ended, which it does only when all its messages are answered
}

// startPublisher publishes through a node until the publisher is stopped, and pauses after each message.
//
// The simulated nodes share one heap, so their memory cannot be measured. The messages that a node has read from this publisher and has
// not answered yet count as that node's memory instead.
func (h *scarcityHistory) startPublisher(through *Node, mostUnconfirmed int, pause time.Duration, queues ...string) *scarcePublisher {
	p := &scarcePublisher{done: make(chan struct{})}
	h.publishers = append(h.publishers, p)
	client := through.Connect()
	ch, err := client.Channel()
	must(h.c.t, err)
	must(h.c.t, ch.Confirm(false))
	var answered atomic.Int64
	release := through.holdMemory(func() int64 {
		read, _ := h.c.client.bytesSentFrom(client.LocalAddr())
		return read - answered.Load()*scarceBody
	})
	type unconfirmed struct {
		confirm *rabbit.DeferredConfirmation
		queue   string
		number  uint64
	}
	slots, waiting := make(chan struct{}, mostUnconfirmed), make(chan unconfirmed, mostUnconfirmed)
	h.clients.Go(func() {
		defer close(waiting)
		for i := 0; ; i++ {
			slots <- struct{}{}
			h.awaitRoomInSocket(client)
			if p.stopped.Load() {
				return
			}
			u := unconfirmed{queue: queues[i%len(queues)], number: h.lastNumber.Add(1)}
			body := binary.BigEndian.AppendUint64(make([]byte, 0, scarceBody), u.number)[:scarceBody]
			var err error
			u.confirm, err = ch.PublishWithDeferredConfirm("", u.queue, false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: body})
			if err != nil {
				return
			}
			waiting <- u
			time.Sleep(pause)
		}
	})
	h.clients.Go(func() {
		defer close(p.done)
		defer release()
		defer client.Close()
		for u := range waiting {
			if u.confirm.Wait() {
				h.confirmed.Store(u.number, u.queue)
				p.confirmed.Add(1)
			}
			answered.Add(1)
			h.expenses.published.Add(scarceBody)
			<-slots
		}
	})
	return p
}

// awaitRoomInSocket returns when a publish will not wait in its write. The client library holds a mutex while it writes, and virtual time
// stands still while its heartbeat waits for that mutex.
func (h *scarcityHistory) awaitRoomInSocket(client *rabbit.Connection) {
	for {
		if _, unread := h.c.client.bytesSentFrom(client.LocalAddr()); unread < window/2 {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// consume takes and acknowledges at most so many messages, with a pause after each. It reports whether it has found the queue empty.
func (h *scarcityHistory) consume(queue string, most int, pause time.Duration) (empty bool) {
	client, err := h.steady.Dial()
	if err != nil {
		return false
	}
	defer client.Close()
	// A queue without a majority does not answer.
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second+time.Duration(most)*pause)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = client.CloseDeadline(time.Now()) })()
	ch, err := client.Channel()
	for ; err == nil && most > 0; most-- {
		var d rabbit.Delivery
		var found bool
		if d, found, err = ch.Get(queue, false); !found {
			return err == nil
		}
		h.delivered[binary.BigEndian.Uint64(d.Body)] = true
		h.expenses.removed.Add(scarceBody)
		err = d.Ack(false)
		time.Sleep(pause)
	}
	return false
}
