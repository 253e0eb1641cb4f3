package state

import "slices"

// Before nodes are removed, an operator must know which messages exist only on them. This file answers that for deleted queues: for their
// kept copies, and for the outdated copies that a node quarantines if it was away during the deletion.

// maxFinished is how many queues the cluster remembers as finished.
const maxFinished = 100_000

// KeptOnlyOn returns the queues of a tombstone that may have messages, and whose best copies are all on the given nodes.
func (t *Tombstone) KeptOnlyOn(nodes []string) (sole []*DeletedQueue) {
	if t.Deletion.foundEmpty() {
		return nil
	}
	for _, d := range t.Queues {
		elsewhere := func(m Member) bool {
			isBest := d.Queue.Vouches(m.Node) || len(d.Queue.LastSynchronised) == 0
			return isBest && !slices.Contains(nodes, m.Node)
		}
		// A holder has messages that the other copies lack.
		holdsHere := slices.ContainsFunc(d.Queue.Holders(), func(node string) bool { return slices.Contains(nodes, node) })
		if holdsHere || !slices.ContainsFunc(d.Queue.Members, elsewhere) && d.hasMemberOn(nodes) {
			sole = append(sole, d)
		}
	}
	return sole
}

func (d *DeletedQueue) hasMemberOn(nodes []string) bool {
	return slices.ContainsFunc(nodes, func(node string) bool { return d.Queue.member(node) != nil })
}

// foundEmpty reports whether the deletion is known to have removed no persistent message.
func (d Deletion) foundEmpty() bool { return d.Counted && d.Messages == 0 }

// IsAccountedFor reports whether an outdated copy of a deleted queue has no message that anybody still needs: each one had left the queue
// before the deletion, or is in a complete copy that is kept.
func (s *State) IsAccountedFor(queue uint64) bool {
	if t, kept := s.TombstoneOf(queue); kept && t.Deletion.Counted {
		q := t.Queue(queue).Queue
		return q.LastLossEpoch == 0 && (t.Deletion.Messages == 0 || len(q.LastSynchronised) > 0)
	}
	return slices.Contains(s.finished, queue)
}

// noteFinished remembers a queue that is deleted without anything to keep, if other nodes may have outdated copies of it. keep is nil if
// the proposer has found the queue empty, or keeps no deletions at all. The list is only appended to, so an Image may share it.
func (s *State) noteFinished(q *Queue, keep *Deletion) {
	nothingToKeep := (keep == nil || keep.foundEmpty()) && q.Status == QueueRunning && q.LastLossEpoch == 0
	if nothingToKeep && q.CanBeUndeleted() && q.Mirrored() && s.keepsAutomaticDeletions() {
		s.finished = append(s.finished[max(0, len(s.finished)-maxFinished+1):], q.ID)
	}
}
