package queuehost

import (
	"slices"
	"time"

	"warren/dataplane/mirror"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// A queue may replace a mirror whose node stays away. When that node returns, its disk has a stale copy that belongs to no member of the
// queue. This file frees that disk space, but first makes sure that the copy has no messages which the queue has lost meanwhile. If it may
// have some, the copy is salvaged: it rejoins the queue as a holder, or its messages are quarantined.

// The master of a stale copy's queue is asked up to staleAttempts times, with stalePause in between, whether the queue has lost messages.
const (
	staleAttempts = 10
	stalePause    = time.Second
)

// dropStaleCopies removes the copies on disk that were dropped from their queues while the node was away, and would otherwise stay until
// those queues are deleted. Such a copy may have the only intact form of a message that was lost since, so it is simply deleted only if its
// queue is known to have lost nothing (see mastership.Depart).
func (h *Host) dropStaleCopies() {
	var stale []*state.Queue
	for _, id := range h.cfg.Store.IDs() {
		if q, ok := h.queue(uint64(id)); ok && h.copy(id) == nil && !h.isMember(q) {
			stale = append(stale, q)
		}
	}
	for range staleAttempts {
		stale = h.dropWhereLossKnown(stale)
		if len(stale) == 0 {
			return
		}
		if !retry.Sleep(h.ctx, stalePause) {
			return
		}
	}
	for _, q := range stale {
		h.dropStale(q, true) // no answer has come, so the messages are quarantined
	}
}

// isMember reports whether the queue's metadata list this node as a member.
func (h *Host) isMember(q *state.Queue) bool {
	_, placed := q.Member(h.cfg.Self.Name)
	return placed
}

// dropWhereLossKnown drops each stale copy for which the metadata or the master say whether the queue has lost messages. The copy's messages are
// kept if the queue has lost some or is down. It returns the queues for which that is not known yet.
func (h *Host) dropWhereLossKnown(stale []*state.Queue) (unknown []*state.Queue) {
	byMaster := map[string][]*state.Queue{}
	for _, was := range stale {
		switch q, exists := h.queue(was.ID); {
		case !exists: // QueueDeleted takes care of the copy.
		case h.isMember(q): // The node is a member again, and its copy rejoins like any mirror.
		case q.Status == state.QueueDown || q.LastLossEpoch > 0: // LastLossEpoch: a promotion has counted a loss
			h.dropStale(q, true)
		default:
			byMaster[q.Master] = append(byMaster[q.Master], q)
		}
	}
	for master, all := range byMaster {
		for queues := range slices.Chunk(all, MaxFiguresPerCall) {
			unknown = append(unknown, h.dropByMasterAnswers(master, queues)...)
		}
	}
	return unknown
}

// dropByMasterAnswers asks one master's node about its queues, and drops their stale copies by the answers. It returns the queues without
// an answer.
func (h *Host) dropByMasterAnswers(master string, queues []*state.Queue) (unknown []*state.Queue) {
	ids := make([]uint64, len(queues))
	for i, q := range queues {
		ids[i] = q.ID
	}
	figures, err := Remote{Caller: h.cfg.Peers}.Figures(h.ctx, master, ids)
	if err != nil {
		h.cfg.Log.Debug("could not ask whether the queues of stale copies are whole", "peer", master, "error", err)
		return queues
	}
	for i, f := range figures {
		if f.Known {
			h.dropStale(queues[i], f.Lost > 0 || f.LostMore)
		} else {
			unknown = append(unknown, queues[i])
		}
	}
	return unknown
}

// dropStale removes a stale copy from the disk, after quarantining its messages if they are doubted. It does so through a queueCopy that
// leaves at once. If this node becomes a member of the queue again meanwhile, the new copy therefore waits for the removal.
func (h *Host) dropStale(q *state.Queue, doubted bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.makeStale(q, doubted)
}

// makeStale is dropStale for a caller that holds mu.
func (h *Host) makeStale(q *state.Queue, doubted bool) {
	id := backingqueue.ID(q.ID)
	if _, kept := h.kept[id]; kept || h.ended || h.copies[id] != nil {
		return
	}
	c := newCopy(h, q)
	c.doubted = doubted
	h.copies[id] = c
	c.post(evNodes{up: h.up})
	h.assign(q)
}

// askForReadmission proposes ReadmitCopy for a copy that is no longer a member of its queue, unless the copy is empty. That command makes
// the copy a holder.
func (c *queueCopy) askForReadmission() (asked bool, err error) {
	if err := c.closeStore(); err != nil {
		return false, err
	}
	if err := c.open(); err != nil || c.store.Stats().Messages == 0 {
		return false, err
	}
	c.log.Info("this node's old copy asks to join its queue once more, since the queue may lack some of its messages")
	self := c.host.cfg.Self
	cmd := &state.ReadmitCopy{Queue: c.q.ID, Node: self.Name, Incarnation: self.Incarnation}
	c.insist(taskReadmit, cmd, stalePause, func(err error) bool { return err != nil })
	return true, nil
}

// quarantineAll quarantines the messages of a stale copy, because the queue may have lost them.
func (c *queueCopy) quarantineAll() error {
	if err := c.closeStore(); err != nil {
		return err
	}
	if _, err := c.openStore(); err != nil {
		return err
	}
	if c.store.Stats().Messages > 0 {
		const why = "this copy lost its place while its node was away, and the queue has lost messages, is down or does not answer"
		if _, err := (env{c}).SetAside(mirror.Quarantine{Why: why}); err != nil {
			return err
		}
	}
	return c.store.Close()
}
