package adopt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/bridge/transfer"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/base/retry"
)

// This file moves the messages of one queue between the clusters, in runs of a bridge.Flow. The ledger keeps a tally of each queue's
// progress. A failed run gives its unacknowledged messages back to the source, where each return counts against the queue's delivery limit
// and may finally drop a message. So the mover takes few messages at a time when that is a risk, and records what it may have requeued.

const (
	// window is the most messages of a queue that are in flight, and so can be duplicated by a failure. windowBytes lowers the number for
	// large messages.
	window      = 1000
	windowBytes = 8 << 20
	// windowsPerRun is the number of windows after which the window is adjusted to the message size again.
	windowsPerRun = 50
	// idleTimeout is how long the mover waits for a message that it has counted, which may have expired since.
	idleTimeout = 250 * time.Millisecond
	// recountInterval is how often a run checks that the messages it waits for still exist.
	recountInterval = time.Second
	// publishAttempts is how often a message is published before it counts as blocking its queue.
	publishAttempts = 3
)

// messageMover moves messages from the queues of one cluster to the queues of the same name in the other.
type messageMover struct {
	from, to *bridge.Connection
	ledger   *Ledger
	shards   shards // the queues behind consistent-hash exchanges
	// impersonates is true if the old cluster lets the mover publish messages with any user_id.
	impersonates bool
	// sweeping is true after the cutover, when the destination serves the clients and only late messages are moved.
	sweeping bool
	moved    func(int)
	refused  func(error)
	now      func() time.Time
	// stalls says whether a queue of the destination is known to confirm nothing now. It may be nil.
	stalls func(queue string) bool
}

func (c *messageMover) close() {
	c.from.Close()
	c.to.Close()
}

// moveBatch moves count messages of a queue. got holds the first messages, if the caller has already fetched them on source. It ends early
// when the queue is empty, because counted messages can expire or be removed. The caller closes source.
func (c *messageMover) moveBatch(ctx context.Context, source *amqpclient.Channel, name string, count int, got []amqpclient.Delivery) error {
	to := c.addresser(name)
	defer to.close()
	most, release, err := c.bypassLengthLimit(c.ledger.tally(name), count)
	if err != nil {
		return err
	}
	defer release()
	t := c.ledger.update(name, func(t *tally) { t.firstLength = cmp.Or(t.firstLength, uint64(count)) })
	most = min(most, t.windowWithinLimit(count))
	for count > 0 {
		t = c.ledger.tally(name)
		started, moved, largest, readFromSource := got != nil, 0, 1, t.readFromSource
		// deliveries records the delivery counts that this run sees. Its limit is the source's delivery limit, and negative if there is
		// none.
		deliveries := c.deliveryCounts(t.queue)
		flow := bridge.Flow{
			Source: source, Queue: name, Prefetched: got, Open: to.open, Prepare: to.prepare, Mode: transfer.OnConfirm, Idle: idleTimeout,
			Attempts: publishAttempts, OnRefused: c.refused, Recount: recountInterval,
			CancelReorders: t.Type == quorum && deliveries.limit < 0 && !amqpclient.SupportsResends(c.from.ServerProperties),
			OnStarted:      func() { started = true; c.ledger.update(name, func(t *tally) { t.headMayHaveMoved = true }) },
			OnMoved:        func(n int) { moved += n; c.ledger.moved(name, n); c.moved(n) },
			Address: func(d *amqpclient.Delivery) bridge.OutgoingMessage {
				largest = max(largest, len(d.Body)+len(d.Properties))
				readFromSource = load{readFromSource.messages + 1, readFromSource.bytes + uint64(len(d.Body))}
				deliveries.take(d)
				return to.address(d)
			},
		}
		flow.Window, flow.Count = 1, 1 // Start with a single message: it shows the message size, and another failure requeues only that one.
		// The window opens only if no attempt has failed, the message size is known, and no message was seen that one more requeue would
		// drop. A queue with a delivery limit must also have moved a message already.
		proven := t.moved > 0 || !t.has("delivery-limit")
		if t.attempts == 0 && t.size > 0 && proven && !t.atLastDelivery {
			flow.Window = min(max(c.from.BudgetShare(parallelQueues, windowBytes)/t.size, 1), most)
			flow.Count = int64(min(count, flow.Window*windowsPerRun))
		}
		err := flow.Run(ctx)
		// A run that fails may leave deliveries that the mover has never seen. The source requeues them, which counts against their
		// delivery limit. orderly means that this cannot have happened, and leftSome that the mover has seen fewer deliveries than it
		// requested.
		asked := min(int(flow.Count), moved+flow.Window) // the most deliveries that the source can have sent
		orderly := !started || errors.Is(err, ctx.Err()) // a cancelled run still reads the deliveries that it has requested
		leftSome := !orderly && len(deliveries.counts) < asked
		// unread is true if deliveries may have been requeued at the source before the mover saw their delivery counts.
		unread := err != nil && deliveries.limit >= 0 && (source.Err() != nil || leftSome)
		// If a run ends short, a delivery that crosses the consumer's cancel is requeued too. It is a first delivery, so only a delivery
		// limit of 0 drops it.
		endedShort := err == nil && moved < int(flow.Count)
		unread = unread || (endedShort && deliveries.limit == 0)
		c.ledger.update(name, func(t *tally) {
			t.size, t.readFromSource = max(largest, t.size/2), readFromSource // the estimate falls by half at most in one run
			deliveries.recordRequeues(t, moved)
			if unread {
				deliveries.recordUnreadRequeues(t)
			}
		})
		if err != nil && (started || unread) {
			c.recordFullDestination(t, err)
			return attemptError{err}
		}
		if err != nil || moved < int(flow.Count) || moved == count {
			return err
		}
		now, err := source.QueueDeclare(door.QueueDeclare{Name: name, Passive: true})
		if err != nil {
			return fmt.Errorf("count it again: %w", err)
		}
		count, got = min(count-moved, int(now.Messages)), nil
	}
	return nil
}

// awaitDestinationCopies waits while a queue with a delivery limit has a destination that lacks the copies for a confirm. Messages
// that the mover took now would be given back if it restarted, and each return counts against that limit.
func (c *messageMover) awaitDestinationCopies(ctx context.Context, t tally) error {
	if c.stalls == nil || !t.has("delivery-limit") || !c.stalls(t.Name) {
		return nil
	}
	err := fmt.Errorf("queue '%s' lacks the copies that a confirm needs: start their nodes", t.Name)
	c.refused(err)
	defer c.refused(nil)
	for c.stalls(t.Name) {
		if !retry.Sleep(ctx, pollInterval) {
			return fmt.Errorf("%w: %w", err, ctx.Err())
		}
	}
	return nil
}

// recordFullDestination records the length of a destination queue that has rejected a publish, so that further messages are consumed only when it has
// room.
func (c *messageMover) recordFullDestination(t tally, err error) {
	if !errors.Is(err, bridge.ErrNacked) || !t.rejectsWhenFull() {
		return
	}
	if q, err := c.to.Inspect(t.Name); err == nil {
		c.ledger.update(t.Name, func(t *tally) { t.capacity = int(q.Messages) })
	}
}

// bypassLengthLimit lets a queue of the old cluster that rejects publishes take more than its length limit. The limit counts only
// ready messages, so a consumer holds the excess until release is called. most is the largest window that the move may use.
// Warren needs none of this: it exempts its own mover from limits.
func (c *messageMover) bypassLengthLimit(t tally, count int) (most int, release func(), err error) {
	// No room is needed if the destination is Warren (URI.IsLocal), already serves the clients, or does not reject publishes.
	if c.to.URI.IsLocal || c.sweeping || !t.rejectsWhenFull() {
		return window, func() {}, nil
	}
	q, err := c.to.Inspect(t.Name)
	length, byLength := t.limit("max-length")
	excess := int(q.Messages) + count - length
	if t.Type == quorum { // a quorum queue accepts one message above its limit, and counts those that the consumer requeues
		excess--
	}
	if bytes, byBytes := t.limit("max-length-bytes"); byBytes && (int(q.Messages)+count)*max(t.size, 1) > bytes {
		excess = math.MaxUint16 // the largest prefetch, since the excess in messages is not known
	} else if !byLength {
		excess = 0
	}
	if err != nil || excess <= 0 {
		return window, func() {}, err
	}
	holder, err := c.to.Channel()
	if err == nil {
		holder.DiscardDeliveries()
		_, err = holder.Consume(t.Name, "", excess, nil)
	}
	if err != nil {
		return 0, nil, fmt.Errorf("make room in the old cluster: %w", err)
	}
	// RabbitMQ checks the limit before it delivers to the consumer, so the window must be too small to reach the limit.
	return min(cmp.Or(length/2, 1), window), holder.Close, nil
}
