package state

import "slices"

// A copy that was never written is whole if its queue never confirmed anything, and useless if its disk is an old snapshot. It cannot tell
// which. So it stands back behind every other copy that vouches, without giving up its place: all of those may turn out to be lost.

// Vouches says whether the node's copy holds all that the queue, which is down, has confirmed. One that was never written does if all
// the others in LastSynchronised have said the same of theirs.
func (q *Queue) Vouches(node string) bool {
	return hasPlace(q.LastSynchronised, node) && (!slices.Contains(q.Unwritten, node) || q.OthersUnwritten(node))
}

// OthersUnwritten says whether no copy in LastSynchronised but the node's can have a message.
func (q *Queue) OthersUnwritten(node string) bool {
	return !slices.ContainsFunc(q.LastSynchronised, func(p Place) bool { return p.Node != node && !slices.Contains(q.Unwritten, p.Node) })
}

func (s *State) noteUnwritten(index uint64, q *Queue, node string) Result {
	if q.Status != QueueDown || !hasPlace(q.LastSynchronised, node) || slices.Contains(q.Unwritten, node) {
		return unfit(q, "it does not wait for %s", node)
	}
	q.Unwritten = append(slices.Clip(q.Unwritten), node)
	s.publish(index, q)
	return Result{Queue: q.ID}
}
