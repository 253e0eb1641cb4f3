package queuehost

import (
	"context"

	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
)

// Demand tells a federation link whether the queue that it feeds has consumers that could take more messages. It returns the zero value
// unless the queue's master is on this node.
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
