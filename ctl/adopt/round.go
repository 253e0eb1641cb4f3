package adopt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/base/retry"
)

// This file moves messages in rounds. The messageMover moves them from the source cluster (c.from) to the queues of the same name in the
// destination (c.to), and the ledger keeps a tally for each queue. A queue is given up (skipped) if the move no longer waits for it, and
// halted if it is not retried either until the operator asks or its destination has room. A sweep moves late messages after the cutover,
// when the destination already serves the clients.

const (
	// parallelQueues is how many queues are worked on at once.
	parallelQueues = 16
	// ownConsumerTimeout is how long the mover waits for its own consumer to disappear. A quorum queue counts a consumer until its last
	// acknowledgements are on disk.
	ownConsumerTimeout = 2 * time.Second
)

var errConsumers = errors.New("it still has consumers in the source cluster: point them to Warren")

// eachQueue calls f for the queues, several at once. A failure does not stop the other calls. The error of the first failed queue is
// returned.
func eachQueue(ctx context.Context, c *bridge.Connection, queues []string, f func(l *queueInspector, name string) error) error {
	var next atomic.Int64
	var wg sync.WaitGroup
	failures := make([]error, len(queues))
	for range min(parallelQueues, len(queues)) {
		wg.Go(func() {
			l := &queueInspector{conn: c}
			defer l.close()
			for i := int(next.Add(1)) - 1; i < len(queues) && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				if err := f(l, queues[i]); err != nil {
					failures[i] = fmt.Errorf("queue '%s': %w", queues[i], err)
				}
			}
		})
	}
	wg.Wait()
	return cmp.Or(ctx.Err(), cmp.Or(failures...))
}

// queueInspector asks for the sizes of queues on a channel that it opens again after a refusal.
type queueInspector struct {
	conn *bridge.Connection
	ch   *amqpclient.Channel
}

// inspect returns a queue's numbers of ready messages and consumers, by a passive declaration.
func (l *queueInspector) inspect(name string) (q door.QueueInfo, err error) {
	if l.ch == nil || l.ch.Err() != nil {
		if l.ch, err = l.conn.Channel(); err != nil {
			return q, err
		}
	}
	return l.ch.QueueDeclare(door.QueueDeclare{Name: name, Passive: true})
}

// verifyEmpty checks by a basic.get that a quorum queue which was reported empty is empty. RabbitMQ also reports a queue as empty while its
// leader is slow or down, but only the leader can answer a get. A message in got is unacknowledged on the inspector's channel.
func (l *queueInspector) verifyEmpty(name string) (q door.QueueInfo, got []amqpclient.Delivery, err error) {
	d, ok, err := l.ch.Get(name)
	switch {
	case amqpclient.HasReplyCode(err, door.ResourceLocked): // the leader has answered that it has a single active consumer
		q, err = l.inspect(name)
	case ok:
		q.Messages, got = d.Remaining+1, []amqpclient.Delivery{d}
	}
	return q, got, err
}

func (l *queueInspector) close() {
	if l.ch != nil {
		l.ch.Close()
	}
}

// eachMovableQueue calls f for the queues, several at once, and records their failures in the ledger. It skips queues whose next attempt is not due
// and, except in a sweep, queues that were given up. A queue's failure is returned until the queue is given up.
func (c *messageMover) eachMovableQueue(ctx context.Context, conn *bridge.Connection, queues []string, f func(l *queueInspector, name string) error) error {
	return eachQueue(ctx, conn, queues, func(l *queueInspector, name string) error {
		t := c.ledger.tally(name)
		if t.skipped && !c.sweeping {
			return nil
		}
		if time.Now().Before(t.next) && t.problem != nil && !t.skipped {
			return t.problem
		}
		err := f(l, name)
		// A lost connection does not count against the queue, unless the attempt has requeued messages.
		blameless := !errors.As(err, new(attemptError)) && (c.from.Err() != nil || c.to.Err() != nil)
		if err == nil || errors.Is(ctx.Err(), context.Canceled) || blameless {
			return err
		}
		if c.ledger.failed(name, err) {
			return cmp.Or(c.from.Err(), c.to.Err())
		}
		return err
	})
}

// moveRound moves the messages that the queues hold now to the other cluster. It returns how many it found in the queues that are not given
// up. With verifyEmpty, it checks each quorum queue that is reported empty.
func (c *messageMover) moveRound(ctx context.Context, queues []string, verifyEmpty bool) (int64, error) {
	var found atomic.Int64
	err := c.eachMovableQueue(ctx, c.from, queues, func(l *queueInspector, name string) error {
		n, err := c.moveQueue(ctx, l, name, verifyEmpty)
		found.Add(int64(n))
		return err
	})
	return found.Load(), err
}

// moveQueue counts one queue at the source and moves its ready messages, as far as movableCount permits. It returns how many it set out to
// move, and fails while the queue has another consumer.
func (c *messageMover) moveQueue(ctx context.Context, l *queueInspector, name string, verifyEmpty bool) (found int, err error) {
	q, err := l.inspect(name)
	for err == nil && q.Consumers > 0 && time.Since(c.ledger.tally(name).lastConsumed) < ownConsumerTimeout &&
		retry.Sleep(ctx, pollInterval/5) {
		q, err = l.inspect(name)
	}
	var got []amqpclient.Delivery
	if t := c.ledger.tally(name); err == nil && verifyEmpty && q.Messages == 0 && q.Consumers == 0 && t.Type == quorum && !t.halted {
		q, got, err = l.verifyEmpty(name)
	}
	if err != nil {
		return 0, err
	}
	c.ledger.counted(name, q.Messages)
	t := c.ledger.update(name, func(t *tally) { t.countedInSweep = c.sweeping })
	// A consumer may hold messages that are older than the ready ones. So may the mover of a dead node, until the source notices.
	if q.Consumers > 0 {
		return 0, errConsumers
	}
	// A mover that has taken the work over may have to halt a queue with a delivery limit.
	t = c.applyTakeover(t)
	if q.Messages == 0 {
		c.ledger.recordEmptied(name)
		return 0, nil
	}
	found, err = c.movableCount(t)
	if err != nil || (found == 0 && got == nil) {
		return 0, err
	}
	defer c.ledger.update(name, func(t *tally) { t.lastConsumed = time.Now() })
	defer l.close() // closing requeues the messages that were not moved
	if err := c.awaitDestinationCopies(ctx, t); err != nil {
		return 0, err
	}
	if err = c.moveBatch(ctx, l.ch, name, max(found, 1), got); err == nil && found == int(q.Messages) {
		c.ledger.recordEmptied(name)
	}
	return found, err
}

// movableCount returns how many of a queue's messages can be consumed now without having to requeue them. That is normally all of them, none
// for a halted queue, and only as many as fit if the destination was found full.
func (c *messageMover) movableCount(t tally) (int, error) {
	// capacity is the length at which the destination was found full, or 0 if it never was. attempts counts the failed attempts that have
	// requeued messages, and nearLimit says that a requeued message is near its delivery limit.
	switch {
	case !t.halted && (t.capacity == 0 || t.attempts > 0):
		return int(t.left), nil
	case t.capacity == 0, t.halted && t.nearLimit:
		return 0, nil
	}
	q, err := c.to.Inspect(t.Name)
	return min(max(t.capacity-int(q.Messages), 0), int(t.left)), err
}

// count notes the lengths of queues, and makes sure that each answers in both clusters.
func (c *messageMover) count(ctx context.Context, queues []string) error {
	errSource := c.eachMovableQueue(ctx, c.from, queues, func(l *queueInspector, name string) error {
		q, err := l.inspect(name)
		if t := c.ledger.tally(name); err == nil && t.Type == quorum && t.uncounted && q.Messages+q.Consumers == 0 {
			q, _, err = l.verifyEmpty(name) // if the queue has no leader, fail now, before a cutover closes the clients
			l.close()
		}
		if err == nil {
			c.ledger.counted(name, q.Messages)
		}
		return err
	})
	return cmp.Or(errSource, c.eachMovableQueue(ctx, c.to, queues, func(l *queueInspector, name string) error {
		_, err := l.inspect(name)
		if t := c.ledger.tally(name); amqpclient.HasReplyCode(err, door.NotFound) && t.hasReservedName() && t.left == 0 && !c.to.URI.IsLocal {
			return nil // the old cluster cannot have this queue, and it is empty
		}
		return err
	}))
}

// nothingArrived reports whether the destination is known to hold no message of the queues.
func (c *messageMover) nothingArrived(ctx context.Context, queues []string) bool {
	return eachQueue(ctx, c.to, queues, func(l *queueInspector, name string) error {
		q, err := l.inspect(name)
		if q.Messages > 0 {
			return errors.New("it has messages")
		}
		return err
	}) == nil
}
