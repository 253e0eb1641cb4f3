package queuehost

import (
	"warren/dataplane/backingqueue"
	"warren/metadata/state"
)

// dropStaleCopies removes the copies on disk that lost their places while the node was away. No change of a record concerns them any more.
func (h *Host) dropStaleCopies() {
	for _, id := range h.cfg.Store.IDs() {
		if h.copy(id) != nil {
			continue
		}
		if q, ok := h.queue(uint64(id)); ok {
			if _, placed := q.Member(h.cfg.Self.Name); !placed {
				h.dropStale(q)
			}
		}
	}
}

// dropStale makes a copy that leaves at once, so that a place which the node is given meanwhile waits for that.
func (h *Host) dropStale(q *state.Queue) {
	h.mu.Lock()
	defer h.mu.Unlock()
	id := backingqueue.ID(q.ID)
	if h.ended || h.copies[id] != nil {
		return
	}
	c := newCopy(h, q)
	c.salvage = q.Status == state.QueueDown || q.LastLossEpoch > 0
	h.copies[id] = c
	c.post(evNodes{up: h.up})
	h.assign(q)
}

// keepForSalvage sets the messages of a stale copy aside: the queue may have lost them.
func (c *queueCopy) keepForSalvage() error {
	if err := c.closeStore(); err != nil {
		return err
	}
	if _, err := c.openStore(); err != nil {
		return err
	}
	if c.store.Stats().Messages > 0 {
		if _, err := (env{c}).SetAside("this copy lost its place while its node was away, and the queue has lost messages or is down"); err != nil {
			return err
		}
	}
	return c.store.Close()
}
