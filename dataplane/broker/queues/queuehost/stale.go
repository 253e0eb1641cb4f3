package queuehost

import (
	"slices"
	"time"

	"warren/dataplane/mirror"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// The master of a stale copy's queue is asked so often, with such pauses, whether it has lost messages.
const (
	staleAttempts = 10
	stalePause    = time.Second
)

// dropStaleCopies removes the copies on disk that lost their places while the node was away. No change of a record concerns them any more.
// Such a copy may have the only whole form of a message that was lost since, so it is not deleted unless its queue is known to be whole (leave).
func (h *Host) dropStaleCopies() {
	var stale []*state.Queue
	for _, id := range h.cfg.Store.IDs() {
		if q, ok := h.queue(uint64(id)); ok && h.copy(id) == nil && !h.placed(q) {
			stale = append(stale, q)
		}
	}
	for range staleAttempts {
		stale = h.dropJudged(stale)
		if len(stale) == 0 {
			return
		}
		if !retry.Sleep(h.ctx, stalePause) {
			return
		}
	}
	for _, q := range stale {
		h.dropStale(q, true)
	}
}

// placed reports whether the record lists this node as a member of the queue.
func (h *Host) placed(q *state.Queue) bool {
	_, placed := q.Member(h.cfg.Self.Name)
	return placed
}

// dropJudged drops each stale copy for which the record or the master says whether the queue has lost messages. The copy is set
// aside if the queue has lost some or is down. It returns the queues of which that is not known yet.
func (h *Host) dropJudged(stale []*state.Queue) (unknown []*state.Queue) {
	byMaster := map[string][]*state.Queue{}
	for _, was := range stale {
		switch q, exists := h.queue(was.ID); {
		case !exists:
			h.dropStale(was, false)
		case h.placed(q): // it returns as any mirror does
		case q.Status == state.QueueDown || q.LastLossEpoch > 0:
			h.dropStale(q, true)
		default:
			byMaster[q.Master] = append(byMaster[q.Master], q)
		}
	}
	for master, all := range byMaster {
		for queues := range slices.Chunk(all, FiguresAtOnce) {
			unknown = append(unknown, h.dropAnswered(master, queues)...)
		}
	}
	return unknown
}

// dropAnswered asks one master's node about its queues, and drops their stale copies by the answers. It returns the queues without
// an answer.
func (h *Host) dropAnswered(master string, queues []*state.Queue) (unknown []*state.Queue) {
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

// dropStale removes a stale copy from the disk, after setting its messages aside if salvage is set. It does so through a queueCopy
// that leaves at once, so that a new place which this node is given meanwhile waits for the removal.
func (h *Host) dropStale(q *state.Queue, salvage bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	id := backingqueue.ID(q.ID)
	if h.ended || h.copies[id] != nil {
		return
	}
	c := newCopy(h, q)
	c.salvage = salvage
	h.copies[id] = c
	c.post(evNodes{up: h.up})
	h.assign(q)
}

// askForReadmission proposes ReadmitCopy for a copy without a place, unless the copy is empty.
func (c *queueCopy) askForReadmission() (asked bool, err error) {
	if err := c.closeStore(); err != nil {
		return false, err
	}
	if err := c.open(); err != nil || c.store.Stats().Messages == 0 {
		return false, err
	}
	c.proposeReadmission(c.q)
	return true, nil
}

// proposeReadmission proposes ReadmitCopy again and again while the queue's record is q.
func (c *queueCopy) proposeReadmission(q *state.Queue) {
	self := c.host.cfg.Self
	c.submit(&state.ReadmitCopy{Queue: q.ID, Node: self.Name, Incarnation: self.Incarnation}, func(err error) {
		if err == nil {
			c.log.Info("this node's old copy joins its queue once more, since the queue may lack some of its messages")
			return
		}
		time.AfterFunc(stalePause, func() {
			c.do(func() error {
				if c.q == q {
					c.proposeReadmission(q)
				}
				return nil
			})
		})
	})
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
		const why = "this copy lost its place while its node was away, and the queue has lost messages, is down or does not answer"
		if _, err := (env{c}).SetAside(mirror.Quarantine{Why: why}); err != nil {
			return err
		}
	}
	return c.store.Close()
}
