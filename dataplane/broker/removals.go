package broker

import (
	"context"
	"slices"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/cluster/removals"
	"warren/dataplane/broker/queues/contents"
	"warren/metadata/state"
)

// This file records what a deletion removes, and decides whether the deletion is kept. A kept deletion leaves a tombstone, from which an
// operator can undelete the queue or virtual host with its messages.

// countWait is how long a deletion waits for the masters to count the messages that it will remove, in addition to the round trip.
const countWait = time.Second

// countMessages asks the masters how many messages the queues hold. The count is incomplete if a master does not answer in time, or
// if messages may still return.
func (n *Node) countMessages(ctx context.Context, queues []*state.Queue) (total removals.Count) {
	n.countEach(ctx, queues, func(_ *state.Queue, count removals.Count) { total = total.Plus(count) })
	return total
}

// countEach is countMessages with one call of row for each queue.
func (n *Node) countEach(ctx context.Context, queues []*state.Queue, row func(*state.Queue, removals.Count)) {
	ctx, cancel := context.WithTimeout(ctx, n.links.Timeout(countWait))
	defer cancel()
	_, _ = n.Masters.Figures(ctx, queues, func(q *state.Queue, f info.Figures) error { // each queue gets a row, also without an answer
		count := removals.Count{Messages: f.Messages, Transient: f.Messages, Incomplete: !f.Known || contents.OfQueue(q, nil, f).MayGrow()}
		if q.CanBeUndeleted() {
			count.Transient -= min(f.MessagesPersistent, f.Messages)
		}
		row(q, count)
		return nil
	})
}

// DeletionRetention returns for how long a deletion that this node carries out can be undone, or 0 if it cannot.
func (n *Node) DeletionRetention() time.Duration { return n.cfg.KeepDeleted }

// keepsAutomaticDeletions reports whether the cluster keeps auto-delete queues, and the queues that the broker deletes by itself.
func (n *Node) keepsAutomaticDeletions() (enabled bool) {
	n.meta.View(func(s *state.State) { enabled = s.FeatureEnabled(state.FeatureRelease9) })
	return enabled
}

// keep returns the description with which a deletion is to be kept, and notes that in its record. It returns nil if nothing is kept. q is
// nil for a virtual host. A queue that is meant to vanish is kept only for the sake of its messages.
func (n *Node) keep(q *state.Queue, removal *removals.Removal) *state.Deletion {
	keep := n.DeletionRetention()
	if keep == 0 || q != nil && !q.CanBeUndeleted() {
		return nil
	}
	meantToVanish := removal.Cause != "" || q != nil && q.AutoDelete
	if meantToVanish && (!removal.MayReturn() || !n.keepsAutomaticDeletions()) {
		return nil
	}
	if removal.Detail != "" {
		removal.Detail += "; "
	}
	removal.Detail += "'rabbitmqctl list_deleted' shows until when it can be undeleted"
	now := n.detector.Time()
	d := &state.Deletion{
		User: removal.By.Name, Cause: removal.Cause, At: now, Until: now.Add(keep.Milliseconds()),
		Messages: removal.Persistent(), Counted: !removal.Incomplete,
	}
	if n.keepsAutomaticDeletions() {
		d.Transient = removal.Messages - d.Messages
	}
	return d
}

// DeleteVHost deletes a virtual host, and records the messages that go with it. It is kept unless the command says Permanent. The error is
// that of Propose.
func (n *Node) DeleteVHost(ctx context.Context, cmd *state.DeleteVhost, by removals.Actor) error {
	var queues []*state.Queue
	n.meta.View(func(s *state.State) { queues = s.VhostQueues(cmd.Name) })
	// The time precedes the deletion, so that the history does not show the entry to the users of a later virtual host of the same name.
	removal := removals.Removal{Kind: removals.VHostDeleted, VHost: cmd.Name, By: by, At: n.Now()}
	keepsAutoDelete := !cmd.Permanent && n.keepsAutomaticDeletions()
	n.countEach(ctx, queues, func(q *state.Queue, count removals.Count) {
		switch {
		case q.AutoDelete && !keepsAutoDelete:
			count.Transient = count.Messages
		case q.AutoDelete && q.CanBeUndeleted() && count.MayReturn():
			cmd.KeepAutoDelete = append(cmd.KeepAutoDelete, q.ID)
		}
		removal.Count = removal.Count.Plus(count)
	})
	slices.Sort(cmd.KeepAutoDelete)
	if !cmd.Permanent {
		cmd.Keep = n.keep(nil, &removal)
	}
	_, err := n.Propose(ctx, cmd)
	n.Removals.RecordOutcome(removal, err)
	return err
}
