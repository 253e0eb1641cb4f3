package bridge

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/property"
	"warren/metadata/base/clock"
	"warren/metadata/base/retry"
)

// This file handles messages that the destination of a shovel or federation link refuses. A letter is a message on its way there. In a run,
// transfer keeps the letters in order, held is the window that bounds their bytes, and to is the destination's channel. After a refusal,
// transfer.Refused makes the letter due for another attempt, and TakeBack keeps its body in the spool on disk.

// The wait before a refused message is published again doubles from firstRetry to lastRetry.
const (
	firstRetry = 20 * time.Millisecond
	lastRetry  = 5 * time.Second
)

// costlyRetries are the waits between attempts at a destination where each refusal may leave a dead letter, or a copy in the exchange's
// other queues. After the last one, the message waits for room in the destination queue, or for an operator.
var costlyRetries = []time.Duration{200 * time.Millisecond, 3 * time.Second, 15 * time.Second, time.Minute, 10 * time.Minute}

var (
	// ErrNacked is the cause of a *StuckError whose message the destination may accept later unchanged.
	ErrNacked     = errors.New("the destination refused it: its queue is full or down, or too few of its mirrors are in sync")
	errUnroutable = errors.New("the destination queue does not exist any more, or takes no messages from clients")
)

// StuckError is the error for a message that the destination refuses, and that blocks the messages behind it.
type StuckError struct {
	Queue, Message string
	Cause          error
}

// Error implements error.
func (s *StuckError) Error() string {
	return fmt.Sprintf("the oldest message of queue '%s' (%s) is in the way: %v", s.Queue, s.Message, s.Cause)
}

// Unwrap returns the cause.
func (s *StuckError) Unwrap() error { return s.Cause }

// stuck describes a letter that the destination does not take, so that an operator can find the message.
func (r *run) stuck(l OutgoingMessage, cause error) *StuckError {
	about := fmt.Sprintf("%d bytes, routing key %q", l.BodySize(), l.RoutingKey)
	if id := property.Edit(l.Properties).Text(property.MessageID); id != "" {
		about += fmt.Sprintf(", message_id %q", id)
	}
	return &StuckError{Queue: r.Queue, Message: about, Cause: cause}
}

// retries is the state of a run while its destination refuses messages.
type retries struct {
	refusal           error // why a message must be published again; nil once the wait is over
	destinationBroken bool  // the destination's channel must be reopened
	failures          int   // refusals since the last confirm
}

// readVerdicts applies the destination's answers (confirms, nacks and returns) to the transfer. A confirmed message frees its room in the
// window, and Flow.Unroutable decides about a returned one. Any other message is published again, including one whose channel closed
// without an answer.
func (r *run) readVerdicts() {
	for r.transfer.Unanswered() > 0 {
		ended := r.to.Err() // first, so that no verdict is missed that came before the end
		v, ok := r.to.NextVerdict()
		switch {
		case !ok && ended == nil:
			return
		case !ok:
			r.held.TakeBack(r.transfer.Refused().Spooled)
			r.refusal, r.destinationBroken = closed("destination", ended), true
		case v == amqpclient.Confirmed, v == amqpclient.Returned && r.Unroutable != AwaitQueue:
			r.noteVerdict(v)
			if r.failures > 0 {
				// The messages move again, so the reported refusal is cleared.
				r.failures = 0
				r.OnRefused(nil)
			}
		case v == amqpclient.Returned:
			r.held.TakeBack(r.transfer.Refused().Spooled)
			r.refusal, r.destinationBroken = errUnroutable, true
		default:
			r.held.TakeBack(r.transfer.Refused().Spooled)
			r.refusal = r.refusalOr(ErrNacked)
		}
	}
}

// unsent handles a publish that failed before it was sent. If it is the only unanswered one and the channel still works,
// its letter is to be tried again. Otherwise the channel is closed, and all unanswered letters are tried again.
func (r *run) unsent(cause error) {
	if r.to.Err() == nil && r.transfer.Unanswered() == 1 {
		r.held.TakeBack(r.transfer.Refused().Spooled)
		r.refusal = cause
		return
	}
	r.to.Close()
	r.readVerdicts()
}

// retry waits until the oldest refused letter may be published again, and reopens a broken destination. It returns a *StuckError
// if the flow has a limit of attempts and may make no further one.
func (r *run) retry(ctx context.Context) error {
	l, _ := r.transfer.Peek()
	stuck := r.stuck(l, r.refusal)
	if r.transfer.Acknowledgeable() && r.Source.Err() == nil { // withheld acknowledgements must not wait for this message
		if err := errors.Join(r.subscribe(), r.acknowledge()); err != nil {
			return err
		}
	}
	r.failures++
	// At a broker that is not a Warren, each refused attempt may leave a dead letter or a copy in other queues.
	costly := errors.Is(r.refusal, ErrNacked) && !amqpclient.SupportsResends(r.to.Connection().ServerProperties)
	if r.Attempts > 0 && (r.failures >= r.Attempts || costly) { // Attempts of 0 means no limit
		return stuck
	}
	r.OnRefused(stuck)
	if costly {
		r.awaitRoom(ctx, stuck)
	} else {
		retry.Sleep(ctx, retry.Backoff{First: firstRetry, Max: lastRetry}.Delay(r.failures-1))
	}
	if ctx.Err() != nil {
		return nil
	}
	if r.destinationBroken || r.to.Err() != nil {
		r.to.Close()
		if err := r.open(); err != nil {
			if !r.RetryOpen || r.Source.Err() != nil {
				return fmt.Errorf("%w; open it again: %w", r.refusal, err)
			}
			r.refusal, r.destinationBroken = err, true
			return nil
		}
	}
	r.refusal = nil
	return nil
}

// awaitRoom waits for the next of costlyRetries, or until the destination queue has become shorter.
func (r *run) awaitRoom(ctx context.Context, stuck *StuckError) {
	var due <-chan time.Time
	if r.failures <= len(costlyRetries) {
		wait := costlyRetries[r.failures-1]
		due = time.After(wait)
		if wait >= time.Minute {
			r.OnRefused(fmt.Errorf("%w; the next attempt follows within %s, or when you restart the shovel or link", stuck, clock.Words(wait)))
		}
	} else {
		r.OnRefused(fmt.Errorf("%w; stopped after %d attempts, which may each leave a copy: make room, and restart the link", stuck, r.failures))
	}
	longest := -1 // the queue's length at the last poll; -1 before the first
	for backoff := (retry.Backoff{First: firstRetry, Max: time.Second}); r.to.Err() == nil; {
		if r.Depth != nil {
			n, err := r.Depth()
			if err != nil { // the queue may have been deleted
				n = math.MinInt
			}
			if n < longest {
				return
			}
			longest = n
		}
		select {
		case <-time.After(backoff.Next()):
		case <-due:
			return
		case <-ctx.Done():
			return
		}
	}
}
