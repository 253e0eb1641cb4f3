package queuehost

import (
	"warren/metadata/state"
)

// reserveIsDismissible reports whether the queue has a reserve that must be ended before a purge, a deletion or a move of messages is
// answered. The copies in the reserve still have the removed messages, and could bring them back.
func (c *queueCopy) reserveIsDismissible() bool {
	return len(c.q.Reserve) > 0
}

// dismissReserve proposes to end the queue's reserve. It is called in each batch of events for as long as an answer waits for that, and has
// only one proposal in flight at a time.
func (c *queueCopy) dismissReserve() {
	if c.pending(taskDismissReserve) || !c.reserveIsDismissible() {
		return
	}
	c.propose(taskDismissReserve, &state.DismissReserve{Queue: c.q.ID, Epoch: c.q.Epoch}, func(err error) {
		if err == nil {
			c.log.Warn("messages were removed while copies were away; those cannot continue the queue until they are synchronised")
		}
		c.after(taskDismissReserve, retryPause, onlyWake)
	})
}
