package simulation

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// workerLine is a queue of a history of workers, with the habits of its consumer.
type workerLine struct {
	queue string
	// final: the consuming channel acknowledges and never publishes. Only such a line may be confirmed ahead of the disks.
	final bool
	// awaitsResult: the worker publishes its result on a second channel, and awaits the confirm before it acknowledges.
	awaitsResult bool
	// sameChannel: the worker publishes its result on the consuming channel, and acknowledges at once, or in the same transaction.
	sameChannel, transaction bool
	autoAck, rejects         bool
}

var (
	resultLine = &workerLine{queue: "results", final: true}
	taskLines  = []*workerLine{
		{queue: "fast", final: true},
		{queue: "awaiting", final: true, awaitsResult: true},
		{queue: "hasty", sameChannel: true},
		{queue: "committing", sameChannel: true, transaction: true},
		{queue: "automatic", autoAck: true},
		{queue: "rejecting", rejects: true},
	}
)

var errNacked = errors.New("the message was refused")

// startClients gives each line a publisher and one or two consumers.
func (h *workerHistory) startClients(seeds *rand.Rand) {
	for _, line := range append([]*workerLine{resultLine}, taskLines...) {
		for range 1 + seeds.IntN(2) {
			rng := fork(seeds)
			h.all.Go(func() {
				h.retry(h.done, h.c, rng, func(ctx context.Context, conn *rabbit.Connection) { h.consumeLine(ctx, conn, line, rng) })
			})
		}
	}
	for _, line := range taskLines {
		rng := fork(seeds)
		h.senders.Go(func() {
			h.retry(h.ctx, h.c, rng, func(ctx context.Context, conn *rabbit.Connection) { h.publishTasks(ctx, conn, line, rng) })
		})
	}
}

// publishTasks publishes short bursts until the connection fails. Within a burst, one or several messages are unconfirmed at a time.
func (h *workerHistory) publishTasks(ctx context.Context, conn *rabbit.Connection, line *workerLine, rng *rand.Rand) {
	ch, err := conn.Channel()
	if err == nil {
		err = ch.Confirm(false)
	}
	for err == nil {
		for left := 1 + rng.IntN(4); left > 0 && err == nil; left-- {
			err = h.publishConfirmed(ctx, ch, line, nil, oneOf(rng, 1, 1, 5))
		}
		err = errors.Join(err, sleep(ctx, upTo(rng, 3*time.Second)))
	}
}

func workerPublishing(name string) rabbit.Publishing {
	return rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: []byte(name + ";" + strings.Repeat(".", 200))}
}

// publishConfirmed publishes so many messages to a line, and awaits their confirms. task is nil unless they are results.
func (h *workerHistory) publishConfirmed(ctx context.Context, ch *rabbit.Channel, line *workerLine, task *workerMessage, count int) error {
	var names []string
	var confirms []*rabbit.DeferredConfirmation
	for range count {
		name := h.add(line, task)
		confirm, err := ch.PublishWithDeferredConfirm("", line.queue, false, false, workerPublishing(name))
		if err != nil {
			return err
		}
		names, confirms = append(names, name), append(confirms, confirm)
	}
	for i, confirm := range confirms {
		if taken, err := confirm.WaitContext(ctx); !taken {
			return errors.Join(errNacked, err)
		}
		h.confirm(names[i])
	}
	return nil
}

// consumeLine works off a line until the connection fails.
func (h *workerHistory) consumeLine(ctx context.Context, conn *rabbit.Connection, line *workerLine, rng *rand.Rand) {
	ch, err := conn.Channel()
	if err != nil {
		return
	}
	second, err := conn.Channel()
	if err != nil || errors.Join(second.Confirm(false), ch.Qos(1+rng.IntN(mostPrefetch), 0, false)) != nil {
		return
	}
	if line.transaction && ch.Tx() != nil {
		return
	}
	deliveries, err := ch.Consume(line.queue, "", line.autoAck, false, false, false, nil)
	for err == nil {
		select {
		case d, open := <-deliveries:
			if !open {
				return
			}
			err = h.process(ctx, ch, second, line, &d)
		case <-ctx.Done():
			return
		}
	}
}

// process does with one delivery what the line's consumer does. ch is the consuming channel, and second another one in confirm mode.
func (h *workerHistory) process(ctx context.Context, ch, second *rabbit.Channel, line *workerLine, d *rabbit.Delivery) (err error) {
	m := h.deliver(ctx, strings.TrimSuffix(nameIn(d.Body), ";"), d.Redelivered)
	switch {
	case line.awaitsResult:
		err = h.publishConfirmed(ctx, second, resultLine, m, 1)
	case line.sameChannel:
		err = ch.Publish("", resultLine.queue, false, false, workerPublishing(h.add(resultLine, m)))
	}
	if err != nil {
		return err
	}
	h.settle(m)
	switch {
	case line.autoAck:
		return nil
	case line.rejects:
		return d.Reject(false)
	case line.transaction:
		return errors.Join(d.Ack(false), ch.TxCommit())
	}
	return d.Ack(false)
}
