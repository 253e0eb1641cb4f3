package bridge

import (
	"context"
	"fmt"
	"time"

	"warren/metadata/base/retry"
)

// The queue that a shovel or federation link declares at another broker is named after its own cluster. A cluster with the same name (see
// Site), or a restored copy of this one, therefore consumes from the same queue, and each gets only part of the messages. This file detects
// such rival consumers.

// leavingTime is how long a broker may still count a consumer whose connection has closed.
const leavingTime = time.Second

func sharedError(queue string) error {
	return fmt.Errorf("queue '%s' has another consumer, such as a cluster of the same name or a restored copy", queue)
}

// CheckExtraConsumers reports in the job's status if its queue has more consumers than this cluster's own. It needs two consecutive checks, because
// a job starts a new consumer before it cancels the old one.
func (r *Rebinder) CheckExtraConsumers(ctx context.Context, queue string, own int) {
	c, err := r.connection(ctx)
	if err != nil {
		return // Rebind reports it
	}
	switch q, err := c.Inspect(queue); {
	case err != nil:
	case int(q.Consumers) <= own:
		r.forgetRivals()
	default:
		r.rivalsSeen++
		if r.rivalsSeen == 2 {
			r.Progress.Warn("shovel or link gets only a part of its messages", sharedError(queue))
			r.Progress.change(func(*Status) { r.Progress.shared = sharedError(queue) })
		}
	}
}

// forgetRivals takes the warning about other consumers out of the job's status.
func (r *Rebinder) forgetRivals() {
	if r.rivalsSeen >= 2 {
		r.Progress.change(func(*Status) { r.Progress.shared = nil })
	}
	r.rivalsSeen = 0
}

// DeleteUnshared is DeleteQueue for a job that has ended. It fails while somebody else reads the queue at another broker.
func (c *Connection) DeleteUnshared(ctx context.Context, queue string) error {
	// A local URI means this cluster, whose own queue no other cluster shares by name.
	if !c.URI.IsLocal {
		if err := c.AwaitUnused(ctx, queue); err != nil {
			return err
		}
	}
	return c.DeleteQueue(queue)
}

// AwaitUnused gives the consumers of a queue a moment to leave, and fails if one stays. A queue that cannot be inspected, such as one that
// is down, counts as unused.
func (c *Connection) AwaitUnused(ctx context.Context, queue string) error {
	for end := time.Now().Add(leavingTime); ; {
		if q, err := c.Inspect(queue); err != nil || q.Consumers == 0 {
			return nil
		}
		if time.Now().After(end) || !retry.Sleep(ctx, leavingTime/10) {
			return sharedError(queue)
		}
	}
}
