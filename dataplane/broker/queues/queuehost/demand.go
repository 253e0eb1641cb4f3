package queuehost

import (
	"context"

	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
)

// Demand returns the queue.Demand of a queue whose master is on this node, and the zero value for any other queue.
func (h *Host) Demand(ctx context.Context, id uint64) (queue.Demand, error) {
	c := h.copy(backingqueue.ID(id))
	if c == nil || !c.master.Load() {
		return queue.Demand{}, nil
	}
	return ask(ctx, c, func() (queue.Demand, error) {
		if c.replica == nil || !c.master.Load() {
			return queue.Demand{}, nil
		}
		return c.process.Demand(), nil
	})
}
