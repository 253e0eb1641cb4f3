package queuehost

import (
	"context"
	"errors"

	"warren/dataplane/broker/cluster/removals"
	"warren/dataplane/broker/queues/contents"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// This file records the deletions of queues that no client or operator has asked for. Only the master knows how many messages they remove.

// MayHoldMessages returns false if the queue's master is on this node and was empty after its last batch of events. It wakes no queue.
func (h *Host) MayHoldMessages(q *state.Queue) bool {
	c := h.copy(backingqueue.ID(q.ID))
	return q.Master != h.cfg.Self.Name || (c != nil && c.counted.Load() > 0)
}

// removal describes the deletion of this master's queue by the broker, with the messages that the queue holds now.
func (c *queueCopy) removal(cause state.DeletionCause, reason string) removals.Removal {
	n := c.process.Counters()
	sources := contents.SourcesOf(c.q, nil)
	count := removals.Count{Messages: uint64(n.Ready + n.Delayed + n.Unacked + n.DeadLetters), Incomplete: sources.ExpectMessages()}
	if len(sources.Unsearched) > 0 && !count.Incomplete { // an absent copy may have messages that this one's disk has lost
		count.Incomplete = contents.Of(sources, contents.AccountOf(c.figures())).MayGrow()
	}
	if count.Messages > 0 {
		count.Transient = count.Messages - min(uint64(c.store.Stats().Persistent), count.Messages)
	}
	return removals.Removal{
		Kind: removals.QueueDeleted, VHost: c.q.Vhost, Queue: c.q.Name, By: removals.Broker, Cause: cause, Detail: reason, Count: count,
	}
}

// autoDelete deletes an auto-delete queue that has lost its last consumer.
func (c *queueCopy) autoDelete() {
	removal := c.removal(state.CauseAutoDelete, "it is auto-delete, and its last consumer has gone")
	end := &state.DeleteQueue{Vhost: c.q.Vhost, Name: c.q.Name, ID: c.q.ID, Expired: true, Keep: c.host.cfg.DeletionRecord(c.q, &removal)}
	c.proposeInBackground("delete an auto-delete queue", func(ctx context.Context) error {
		err := c.host.propose(ctx, end)
		if err == nil {
			c.host.cfg.Removals.Record(removal)
		}
		if errors.Is(err, state.ErrNotFound) {
			return nil
		}
		return err
	})
}

// recordEndWithExchange counts the messages that go when an auto-delete exchange takes its own queue with it. A delayed or history
// exchange keeps its messages in such a queue. Two other deletions are recorded by whoever asks for them, and are skipped here: that of the
// exchange by a client, which first freezes the queue to count its messages, and that of the whole virtual host.
func (c *queueCopy) recordEndWithExchange() {
	if !state.IsHoldingQueue(c.q.Name) || !c.isActingMaster() || c.process.IsFrozen() {
		return
	}
	h, vhostRemains := c.host, false
	var tombstone *state.Tombstone
	h.cfg.Metadata.View(func(s *state.State) {
		_, vhostRemains = s.Vhost(c.q.Vhost)
		tombstone, _ = s.TombstoneOf(c.q.ID)
	})
	if !vhostRemains {
		return
	}
	removal := c.removal(state.CauseExchange, "its exchange was deleted")
	if tombstone != nil {
		cmd := &state.DescribeDeletion{Tombstone: tombstone.ID, Keep: h.cfg.DeletionRecord(c.q, &removal)}
		h.tasks.Go(func() { h.describeDeletion(cmd) })
	}
	h.cfg.Removals.Record(removal)
}

// describeDeletion proposes the command once. If that fails, the leader dates the deletion, and its count stays unknown.
func (h *Host) describeDeletion(cmd *state.DescribeDeletion) {
	ctx, cancel := context.WithTimeout(h.ctx, proposeTimeout)
	defer cancel()
	if err := h.propose(ctx, cmd); err != nil && h.ctx.Err() == nil {
		h.cfg.Log.Warn("could not record the time and the count of an exchange's deleted queue", "error", err)
	}
}
