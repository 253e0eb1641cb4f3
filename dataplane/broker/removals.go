package broker

import (
	"context"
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
func (n *Node) countMessages(ctx context.Context, queues []*state.Queue) (count removals.Count) {
	ctx, cancel := context.WithTimeout(ctx, n.links.Timeout(countWait))
	defer cancel()
	_, _ = n.Masters.Figures(ctx, queues, func(q *state.Queue, f info.Figures) error { // each queue gets a row, also without an answer
		count = count.Plus(removals.Count{Messages: f.Messages, Incomplete: !f.Known || contents.OfQueue(q, nil, f).MayGrow()})
		return nil
	})
	return count
}

// DeletionRetention returns for how long a deletion that this node carries out can be undone, or 0 if it cannot.
func (n *Node) DeletionRetention() time.Duration { return n.cfg.KeepDeleted }

// keep returns the description with which a deletion is to be kept, and notes that in its record. It returns nil if nothing is kept.
func (n *Node) keep(removal *removals.Removal) *state.Deletion {
	keep, now := n.DeletionRetention(), n.detector.Time()
	if keep == 0 {
		return nil
	}
	removal.Detail = "'rabbitmqctl list_deleted' shows until when it can be undeleted"
	return &state.Deletion{
		User: removal.By.Name, At: now, Until: now.Add(keep.Milliseconds()), Messages: removal.Messages, Counted: !removal.Incomplete,
	}
}

// DeleteVHost deletes a virtual host, and records the messages that go with it. It is kept unless the command says Permanent. The error is
// that of Propose.
func (n *Node) DeleteVHost(ctx context.Context, cmd *state.DeleteVhost, by removals.Actor) error {
	var queues []*state.Queue
	n.meta.View(func(s *state.State) { queues = s.VhostQueues(cmd.Name) })
	// The time precedes the deletion, so that the history does not show the entry to the users of a later virtual host of the same name.
	removal := removals.Removal{Kind: removals.VHostDeleted, VHost: cmd.Name, By: by, At: n.Now()}
	removal.Count = n.countMessages(ctx, queues)
	if !cmd.Permanent {
		cmd.Keep = n.keep(&removal)
	}
	_, err := n.Propose(ctx, cmd)
	n.Removals.RecordOutcome(removal, err)
	return err
}
