package adopt

import (
	"context"
	"errors"
	"slices"
	"time"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/base/retry"
)

// The mover empties the source's queues in rounds, and a round finds only messages that a consumer can receive. The audit counts all other
// messages, and so completes the account that the operator gets of a move (adoption.md, The account).

// auditTimeout is how long a queue may still be listed with messages that have left: RabbitMQ renews the figures of a
// quorum queue every five seconds.
const auditTimeout = 2 * statisticsLag

// audit records in the ledger the messages that are left in the source although no round finds them: unacknowledged and
// delayed ones, waiting dead letters, those of absent copies, and those of streams that the other cluster lacks.
func (c *messageMover) audit(ctx context.Context, from side) error {
	delayed, err := from.delays(ctx) // ask first, so that a message that becomes due meanwhile is found in its queue
	if err != nil {
		return err
	}
	all, err := c.listWithFigures(ctx, from)
	if err != nil {
		return err
	}
	// The figures of an at-least-once queue may not yet include messages that were dead-lettered just before the cutover.
	if slices.ContainsFunc(all, queue.deadLettersAtLeastOnce) && !c.from.URI.IsLocal && retry.Sleep(ctx, statisticsLag) {
		if all, err = c.listWithFigures(ctx, from); err != nil {
			return err
		}
	}
	// unseen records that some nodes of the old cluster cannot be reached, so that their messages cannot be counted.
	var unseen error
	if o, isOld := from.(rabbitSide); isOld {
		unseen = o.checkAllNodesRun(ctx)
		if unseen != nil && !errors.Is(unseen, errNodesUnreachable) {
			return unseen
		}
	}
	c.ledger.locked(func() { c.ledger.delays, c.ledger.unseen = delayed.withoutHoldingQueues(all), unseen })
	streams := names(all, queue.isStream)
	holds := func(q queue) bool {
		if t := c.ledger.tally(q.Name); t.skipped { // the queue was given up, and its ready messages (t.left) are in the account already
			return q.isMovable() && q.Messages > t.left
		}
		return q.isMovable() && q.Messages > 0
	}
	// A suspect is a queue that is still listed with messages. The figures may lag, so the suspects are moved and listed again until
	// auditTimeout. The messages that remain then count as hidden from consumers.
	suspects := names(all, holds)
	for end := time.Now().Add(auditTimeout); len(suspects) > 0 && time.Now().Before(end) && retry.Sleep(ctx, rest/2); {
		if _, err := c.moveRound(ctx, suspects, false); err != nil { // the messages may have just arrived
			return err
		}
		if all, err = c.listWithFigures(ctx, from); err != nil {
			return err
		}
		still := names(all, holds)
		suspects = except(suspects, func(name string) bool { _, ok := slices.BinarySearch(still, name); return !ok })
	}
	for _, q := range all {
		_, suspect := slices.BinarySearch(suspects, q.Name)
		c.ledger.update(q.Name, func(t *tally) {
			t.hidden = 0
			if suspect {
				t.hidden = q.Messages - min(q.Messages, t.left)
			}
		})
	}
	if err := c.auditCopies(ctx, names(all, func(q queue) bool { return !q.Exclusive && !q.isStream() })); err != nil {
		return err
	}
	return eachQueue(ctx, c.from, streams, func(_ *queueInspector, name string) error { return c.auditStream(ctx, name) })
}

// auditCopies finds the queues whose damaged messages may come back from a copy that is away. No count includes those.
func (c *messageMover) auditCopies(ctx context.Context, queues []string) error {
	return eachQueue(ctx, c.from, queues, func(_ *queueInspector, name string) error {
		if c.ledger.tally(name).skipped {
			return nil
		}
		err := whole(c.from, name)
		t := c.ledger.update(name, func(t *tally) { t.awaitsCopy = errors.Is(err, bridge.ErrAwaitsCopy) })
		if t.awaitsCopy || amqpclient.IsNotFound(err) { // the account reports the queue, or it was deleted
			return nil
		}
		return err
	})
}

// whole returns bridge.ErrAwaitsCopy if a queue may still get lost messages back from a mirror. Only Warren does that, so RabbitMQ is not
// asked. SupportsResends is true only for a Warren.
func whole(conn *bridge.Connection, name string) (err error) {
	if amqpclient.SupportsResends(conn.ServerProperties) {
		_, err = conn.InspectComplete(name)
	}
	return err
}

// deadLettersAtLeastOnce reports whether dead letters stay in the queue until their target has confirmed them (at-least-once).
func (q queue) deadLettersAtLeastOnce() bool {
	return q.Type == quorum && slices.Contains([]string{
		textOf(q.Arguments, "x-dead-letter-strategy"), textOf(q.Policy, "dead-letter-strategy"),
	}, "at-least-once")
}

// auditStream counts the messages of a stream that the other cluster lacks.
func (c *messageMover) auditStream(ctx context.Context, name string) error {
	p, err := c.examineStream(ctx, name)
	if err == nil {
		c.ledger.update(name, func(t *tally) { t.hidden = uint64(p.before(p.sourceEnd)) }) // all offsets of the source that the other cluster lacks
	}
	return err
}
