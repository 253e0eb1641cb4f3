package queuehost

import (
	"context"
	"slices"
	"time"

	"warren/dataplane/broker/cluster/removals"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// This file looks after the copies of deleted queues that can still be undeleted (docs/design/recovery.md, Deleted queues). Such a copy is
// closed, and has no actor. The store deletes it when space is short, and the host reports that to the metadata afterwards.

// keptCheckPause is the time between two checks for copies that the store has given up, and for tombstones whose time is over.
const keptCheckPause = time.Second

// keptAs names the tombstone of a kept copy, and says whether the broker has deleted the queue by itself.
type keptAs struct {
	tombstone uint64
	byBroker  bool
}

// QueueKept closes this node's copy of a queue that was deleted into a tombstone. The copy of a node that the tombstone does not list is
// deleted.
func (h *Host) QueueKept(t *state.Tombstone, queue uint64) {
	id := backingqueue.ID(queue)
	if !h.isMember(t.Queue(queue).Queue) {
		h.QueueDeleted(id)
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.kept[id] = keptAs{t.ID, t.Deletion.ByBroker()}
	if c := h.copies[id]; c != nil {
		c.newest, c.closedAsKept = nil, true
		c.post(evKept{})
	} else {
		h.settleClosed(id)
	}
}

// DeletedQueueForgotten deletes this node's kept copy of a queue, if it has one.
func (h *Host) DeletedQueueForgotten(id backingqueue.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, kept := h.kept[id]; !kept {
		return
	}
	delete(h.kept, id)
	if h.copies[id] == nil { // otherwise the copy is still closing, and forget deletes it
		h.settleClosed(id)
	}
}

// unkeep takes a queue off the list of kept ones, because it has been undeleted. The caller holds mu.
func (h *Host) unkeep(id backingqueue.ID) {
	if _, kept := h.kept[id]; kept {
		delete(h.kept, id)
		h.cfg.Store.Unkeep(id)
	}
}

// settleClosed hands the closed copy of a deleted queue to the store: as a kept queue while it has a tombstone, and otherwise for
// deletion. The caller holds mu.
func (h *Host) settleClosed(id backingqueue.ID) {
	as, kept := h.kept[id]
	switch {
	case h.ended: // the next incarnation finds the copy on disk
	case !kept:
		h.cfg.Rings.Forget(uint64(id))
		if err := h.cfg.Store.Discard(id); err != nil {
			h.cfg.Log.Error("could not delete the kept copy of a deleted queue", "queue", id, "error", err)
		}
	case !h.cfg.Store.Keep(id, as.tombstone, as.byBroker):
		h.unreported = append(h.unreported, state.KeptCopy{Tombstone: as.tombstone, Queue: uint64(id)})
	}
}

// keep ends this copy because its queue was deleted, and leaves its messages on disk. Closing a store waits for the disk, so that is done
// outside the actor. The host makes no new copy of the queue until then.
func (c *queueCopy) keep() {
	c.entry.stop()
	if c.replica == nil { // the copy is closed already
		c.release()
		c.host.forget(c)
		return
	}
	c.recordEndWithExchange()
	c.store.NoteDeletion()
	c.replica.End()
	c.release()
	h, log, store := c.host, c.log, c.store
	h.closings.Go(func() {
		if err := store.Close(); err != nil {
			log.Warn("could not close the copy of a deleted queue", "error", err)
		}
		h.forget(c)
	})
}

// tendKept reports the kept copies that this node has lost. On the leader of the metadata, it also ends the tombstones whose time is over.
func (h *Host) tendKept() {
	tick := time.NewTicker(keptCheckPause)
	defer tick.Stop()
	for {
		select {
		case <-h.ctx.Done():
			return
		case <-tick.C:
		}
		ctx, cancel := context.WithTimeout(h.ctx, proposeTimeout)
		h.reportLostKept(ctx)
		if h.cfg.Metadata.IsLeader() {
			h.forgetOverdue(ctx)
		}
		cancel()
	}
}

// reportLostKept tells the metadata of the kept copies that the store has given up or never had. After a failure, the next call tries again.
func (h *Host) reportLostKept(ctx context.Context) {
	givenUp := h.cfg.Store.TakeEvictedQueues()
	h.mu.Lock()
	for _, k := range givenUp {
		h.unreported = append(h.unreported, state.KeptCopy{Tombstone: k.Rank, Queue: uint64(k.ID)})
	}
	lost := h.unreported
	h.unreported = nil
	h.mu.Unlock()
	h.cfg.Metadata.View(func(s *state.State) {
		for _, k := range givenUp {
			if t, ok := s.TombstoneOf(uint64(k.ID)); ok {
				h.cfg.Log.Warn("this node's copy of a deleted queue is given up, because disk space or memory is short",
					"queue", t.Queue(uint64(k.ID)).Queue.Name, "vhost", t.Vhost, "bytes", k.Stored)
			}
		}
	})
	if len(lost) == 0 {
		return
	}
	if err := h.propose(ctx, &state.DropKeptCopies{Node: h.cfg.Self.Name, Copies: lost}); err != nil {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.unreported = slices.Concat(lost, h.unreported)
	}
}

// forgetOverdue ends the tombstones whose time is over, and dates those that have no time yet. After a failure, the next call tries again.
func (h *Host) forgetOverdue(ctx context.Context) {
	now, overdue := h.cfg.Clock.Time(), &state.ForgetDeleted{}
	var undated []*state.Tombstone
	h.cfg.Metadata.View(func(s *state.State) {
		for _, t := range s.Tombstones() {
			if t.Deletion.IsUndated() {
				undated = append(undated, t)
			} else if t.Deletion.Until <= now {
				overdue.Tombstones = append(overdue.Tombstones, t.ID)
			}
		}
	})
	for _, t := range undated {
		uncounted := removals.Removal{By: removals.Broker, Cause: t.Deletion.Cause, Count: removals.Count{Incomplete: true}}
		h.describeDeletion(&state.DescribeDeletion{Tombstone: t.ID, Keep: h.cfg.DeletionRecord(t.Queues[0].Queue, &uncounted)})
	}
	if len(overdue.Tombstones) == 0 {
		return
	}
	if err := h.propose(ctx, overdue); err != nil && h.ctx.Err() == nil {
		h.cfg.Log.Warn("could not forget the deleted queues whose time is over", "error", err)
	}
}
