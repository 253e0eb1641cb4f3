//go:build soak

package life

import (
	"bytes"
	"errors"
	"math"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/bench/load/ledger"
)

// flow is a series of persistent messages with their ledger. They go to its queues in turn.
type flow struct {
	name   string
	queues []string
	args   amqp.Table
	size   int          // of a body
	rate   atomic.Int64 // messages a second

	w       *clients
	book    *ledger.Book
	altered atomic.Int64 // deliveries of what was not published so, or not to that queue
}

// window is how many bytes a publisher leaves unconfirmed at most.
const window = 2 * mebibyte

func (f *flow) queueOf(seq uint64) string { return f.queues[seq%uint64(len(f.queues))] }

// body follows from the message's number, so that a consumer can check each byte.
func (f *flow) body(seq uint64) []byte {
	head := ledger.Head{Book: f.book.ID, Seq: seq, At: time.Unix(0, 0)}.Append(nil)
	return bytes.Repeat(head, f.size/len(head)+1)[:f.size]
}

// publish goes on until its channel ends.
func (f *flow) publish(ch *amqp.Channel, served func()) error {
	return f.publishSome(ch, math.MaxInt, served)
}

func (f *flow) publishSome(ch *amqp.Channel, count int, served func()) error {
	most := min(window/f.size, 1000)
	confirms := ch.NotifyPublish(make(chan amqp.Confirmation, most))
	if err := ch.Confirm(false); err != nil {
		return err
	}
	defer f.book.GiveUp()
	before := f.book.Counts().Sent
	var open []time.Time // when the unconfirmed messages were sent
	for due := time.Now(); count > 0 || len(open) > 0; {
		var turn <-chan time.Time
		if count > 0 && len(open) < most {
			turn = time.After(time.Until(due))
		}
		select {
		case <-turn:
			seq := f.book.Send(1)
			open = append(open, time.Now())
			if err := ch.Publish("", f.queueOf(seq), false, false, persistent(f.body(seq))); err != nil {
				return err
			}
			count--
			if time.Since(due) > time.Second { // a long wait is not made up for
				due = time.Now()
			}
			due = due.Add(time.Second / time.Duration(f.rate.Load()))
		case c, ok := <-confirms:
			if !ok {
				return amqp.ErrClosed
			}
			if err := f.book.Settle(before+c.DeliveryTag, false, c.Ack, func(uint64) {}); err != nil {
				return err
			}
			f.w.confirmedAfter(time.Since(open[0]))
			open = open[1:]
			if c.Ack {
				served()
			}
		}
	}
	return nil
}

func persistent(body []byte) amqp.Publishing {
	return amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}
}

// noPrefetch lets the broker send a consumer as many messages as it can.
const noPrefetch = 0

// consumer takes that long for each message.
func (f *flow) consumer(prefetch int, each time.Duration) work {
	return func(ch *amqp.Channel, served func()) error {
		return f.take(ch, f.name, prefetch, math.MaxInt, func() {
			served()
			pause(f.w.ctx, each)
		})
	}
}

// drain takes all that one of the queues has.
func (f *flow) drain(ch *amqp.Channel, queue string) error {
	q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
	if err != nil {
		return err
	}
	return f.take(ch, queue, 1000, q.Messages, func() {})
}

func (f *flow) take(ch *amqp.Channel, queue string, prefetch, count int, taken func()) error {
	if err := ch.Qos(prefetch, 0, false); err != nil {
		return err
	}
	deliveries, err := ch.Consume(queue, queue, false, false, false, false, nil)
	if err != nil {
		return err
	}
	for range count {
		d, ok := <-deliveries
		if !ok {
			return errors.New("its consumer has ended")
		}
		f.enter(queue, &d)
		if err := d.Ack(false); err != nil {
			return err
		}
		taken()
	}
	return ch.Cancel(queue, false)
}

// enter puts a delivery into the ledger.
func (f *flow) enter(queue string, d *amqp.Delivery) {
	head, err := ledger.ParseHead(d.Body)
	if err == nil {
		_, err = f.book.Deliver(head.Seq, d.Redelivered)
	}
	if err != nil || queue != f.queueOf(head.Seq) || !bytes.Equal(d.Body, f.body(head.Seq)) {
		f.altered.Add(1)
	}
}
