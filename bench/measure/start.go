package measure

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/bench/peer"
)

// StoredQueues and StoredMessages are the size of the small data directory of Start: so many durable queues, each with so many persistent
// messages of 1 KiB.
const (
	StoredQueues   = 10
	StoredMessages = 100
)

// startLimit is how long a node may take to confirm its first message.
const startLimit = 2 * time.Minute

// StartTimes are the times from the start of a node's process to its first confirm.
type StartTimes struct {
	Empty    time.Duration // on an empty data directory
	Existing time.Duration // on a small one, after an orderly stop
}

// Start starts a lone node twice, and leaves it stopped and without data.
func Start(ctx context.Context, node peer.Lone) (times StartTimes, err error) {
	defer func() {
		ctx := context.WithoutCancel(ctx)
		err = errors.Join(err, node.Stop(ctx), node.Wipe(ctx))
	}()
	if err := node.Wipe(ctx); err != nil {
		return times, err
	}
	if times.Empty, err = firstConfirm(ctx, node, 0); err != nil {
		return times, err
	}
	for queue := range StoredQueues {
		missing := StoredMessages
		if queue == 0 {
			missing-- // the first confirm's message
		}
		if _, err := publishConfirmed(ctx, node.URI, queue, missing); err != nil {
			return times, err
		}
	}
	if err := node.Stop(ctx); err != nil {
		return times, err
	}
	times.Existing, err = firstConfirm(ctx, node, StoredMessages)
	return times, err
}

// firstConfirm launches the node, and tries to publish until a message is confirmed. The queue must have had stored messages before.
func firstConfirm(ctx context.Context, node peer.Lone, stored int) (time.Duration, error) {
	began := time.Now()
	if err := node.Launch(ctx); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	for {
		result, err := publishConfirmed(ctx, node.URI, 0, 1)
		switch {
		case err == nil && result.found != stored:
			return 0, fmt.Errorf("%s has started with %d messages in a queue instead of %d", node.Name, result.found, stored)
		case err == nil:
			return result.confirmed.Sub(began), nil
		case ctx.Err() != nil:
			return 0, fmt.Errorf("%s has confirmed nothing: %w", node.Name, err)
		}
		// The pause adds about half a percent to the result, and leaves the processors to the node.
		time.Sleep(time.Millisecond + time.Since(began)/100)
	}
}

// publication is the result of publishConfirmed.
type publication struct {
	found     int       // the messages that the queue had before
	confirmed time.Time // when the last confirm arrived
}

// publishConfirmed connects, declares the durable queue of that number, publishes persistent messages, and waits for their confirms.
func publishConfirmed(ctx context.Context, uri string, queue, messages int) (p publication, _ error) {
	conn, err := amqp.Dial(uri)
	if err != nil {
		return p, err
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		return p, err
	}
	q, err := ch.QueueDeclare("start-"+strconv.Itoa(queue), true, false, false, false, nil)
	if err := errors.Join(err, ch.Confirm(false)); err != nil {
		return p, err
	}
	confirms := make([]*amqp.DeferredConfirmation, messages)
	for i := range confirms {
		message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, 1024)}
		if confirms[i], err = ch.PublishWithDeferredConfirm("", q.Name, false, false, message); err != nil {
			return p, err
		}
	}
	for _, confirm := range confirms {
		if accepted, err := confirm.WaitContext(ctx); !accepted {
			return p, errors.Join(errors.New("a message was not confirmed"), err)
		}
	}
	return publication{q.Messages, time.Now()}, nil
}
