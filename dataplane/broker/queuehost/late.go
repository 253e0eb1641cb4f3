package queuehost

import (
	"errors"
	"time"

	"warren/dataplane/mirror"
	"warren/metadata/state"
	"warren/retry"
)

// outdated says whether the node has run on another store since this copy was last in its queue's view.
func (c *queueCopy) outdated() bool {
	m, _ := c.q.Member(c.host.cfg.Self.Name)
	return c.host.cfg.OutdatedBefore != nil && m.JoinIndex < c.host.cfg.OutdatedBefore()
}

// countLateEnd records in the metadata how many messages this copy has brought back after its queue continued without them. They
// count as in doubt. The count is in the queue's record, because a copy that has lost its place has no master to tell. The
// proposal is repeated until it succeeds or the queue is gone.
func (c *queueCopy) countLateEnd(ev mirror.Event) {
	h := c.host
	if tell := h.cfg.Event; tell != nil {
		tell("queue.messages.doubted", "name", c.q.Name, "vhost", c.q.Vhost, "node", h.cfg.Self.Name, "messages", int64(ev.Messages))
	}
	cmd := &state.CountLateEnd{Queue: c.q.ID, End: state.LateEnd{Epoch: ev.Epoch, Messages: uint64(ev.Messages)}}
	h.chores.Go(func() {
		for {
			err := h.propose(h.ctx, cmd)
			if err == nil || errors.Is(err, state.ErrNotFound) || !retry.Sleep(h.ctx, time.Second) {
				return
			}
		}
	})
}
