package state

import "slices"

// When a queue that is down is revived from one member's disk, the copies of absent nodes cannot be compared with it, and may hold further
// messages. This file records these late copies in the queue's record, and counts the extra messages that they turn out to have
// (docs/design/recovery.md).

// Numbers of the commands; see command.go.
const (
	numCountLateEnd = 160
	numClaimSalvage = 161
)

// LateCopy is a copy that was not compared when its queue was revived from disk. It may have messages beyond the position at which the
// queue continued.
type LateCopy struct {
	Node string `msgpack:"n"`
	// Epoch is the epoch in which the queue continued. Next is the first position of that epoch, or 0 if it is not known.
	Epoch uint64 `msgpack:"e"`
	Next  uint64 `msgpack:"x,omitempty"`
	// Proven is copied from RecoverQueue, and means that a compared copy has had no power failure. Alone means that only one copy was
	// available.
	Proven bool `msgpack:"p,omitempty"`
	Alone  bool `msgpack:"a,omitempty"`
	// Behind means that the late copy was not synchronised.
	Behind bool `msgpack:"b,omitempty"`
	// Again (FeatureRelease8) is the epoch of the newest further recovery that the copy has missed, or 0. The copy may have followed
	// the queue in between, without becoming synchronised.
	Again uint64 `msgpack:"g,omitempty"`
}

// Concerns reports whether a copy whose last epoch is epoch may hold confirmed messages beyond the point from which the queue has continued. An
// unsynchronised copy that was behind by more than one epoch has only the leftovers of an ordinary failover.
func (l LateCopy) Concerns(epoch uint64) bool {
	if epoch >= l.Epoch {
		return epoch < l.Again
	}
	return !l.Behind || epoch+1 == l.Epoch
}

// LateEnd counts the messages that a late copy had beyond the position at which its queue continued in Epoch.
type LateEnd struct {
	Epoch    uint64 `msgpack:"e"`
	Messages uint64 `msgpack:"m"`
}

// CountLateEnd records how many messages a late copy has quarantined as in doubt. Several copies can have the same extra messages, so only
// the highest count of each epoch is kept.
type CountLateEnd struct {
	Queue uint64  `msgpack:"q"`
	End   LateEnd `msgpack:"e"`
	// Salvaged, if it is not 0, is the number of such messages that were published again. End is then ignored.
	Salvaged uint64 `msgpack:"s"`
}

// ClaimSalvage reduces Queue.Missed to the given node. Only nodes of 0.7.0 and older propose it, but their logs must still replay. It is
// refused with CodeStale if the node is not in Queue.Missed.
type ClaimSalvage struct {
	Queue uint64 `msgpack:"q"`
	Node  string `msgpack:"n"`
}

func (*CountLateEnd) number() uint16 { return numCountLateEnd }
func (*ClaimSalvage) number() uint16 { return numClaimSalvage }

// AwaitsRecovery says whether a queue is down and will continue by itself.
func (q *Queue) AwaitsRecovery() bool { return q.hasCandidate() || q.Fallback() != "" }

// hasCandidate says whether a queue is down, and a node is up whose copy vouches for it.
func (q *Queue) hasCandidate() bool {
	return q.Status == QueueDown && slices.ContainsFunc(q.Members, func(m Member) bool {
		return m.State == MemberJoining && q.Vouches(m.Node)
	})
}

// LateCopy finds the node's entry in Late.
func (q *Queue) LateCopy(node string) (late LateCopy, ok bool) {
	for _, l := range q.Late {
		if l.Node == node {
			return l, true
		}
	}
	return LateCopy{}, false
}

// LateMessages returns how many extra messages late copies have reported during the queue's life, less those that were published again.
func (q *Queue) LateMessages() (n uint64) {
	for _, end := range q.LateEnds {
		n += end.Messages
	}
	return n - q.LateSalvaged
}

// HasCounted reports whether CountLateEnd would add nothing for that end.
func (q *Queue) HasCounted(end LateEnd) bool {
	return slices.ContainsFunc(q.LateEnds, func(e LateEnd) bool { return e.Epoch == end.Epoch && e.Messages >= end.Messages })
}

// continueFromDisk revives a queue that is down: the member c.Node, which vouches for it, enters the view and becomes master without a loss. The
// copies that were not compared are recorded as late.
func (s *State) continueFromDisk(index uint64, q *Queue, c *RecoverQueue) {
	if s.notesLateCopies() {
		q.recordLateCopies(c, s.FeatureEnabled(FeatureRelease8))
	}
	m := q.member(c.Node)
	m.State, m.JoinIndex = MemberUp, index
	q.promote(c.Node, false) // false: without a loss
	q.GivenBack = nil        // the disk may have lost or damaged the messages that were given back, and another node may still have them
}

// continueWithLoss revives a queue that is down with a member that does not vouch for it, and records the loss.
func (s *State) continueWithLoss(index uint64, q *Queue, node string) {
	if s.notesLateCopies() && !s.FeatureEnabled(FeatureRelease8) {
		q.Missed = q.Empty // read only by nodes of 0.7.0 and older
	}
	m := q.member(node)
	m.State, m.JoinIndex = MemberUp, index
	q.promote(node, true)
	s.noteHolders(q)
}

// recordLateCopies adds to q.Late the members whose copies were not compared when c revived the queue, since they may hold more messages. Unsynchronised
// copies are added only if c says where the queue continues. A copy that has missed an earlier recovery keeps its entry.
func (q *Queue) recordLateCopies(c *RecoverQueue, release8 bool) {
	for _, m := range q.Members {
		// A torn copy has left LastSynchronised, but knows exactly which messages it has lost.
		vouched := hasPlace(q.LastSynchronised, m.Node) || slices.Contains(q.Torn, m.Node)
		compared := m.Node == c.Node || slices.Contains(c.Compared, m.Node)
		if compared || (!vouched && c.Next == 0) {
			continue
		}
		i := slices.IndexFunc(q.Late, func(l LateCopy) bool { return l.Node == m.Node })
		// The promotion has yet to raise the epoch.
		late := LateCopy{Node: m.Node, Epoch: q.Epoch + 1, Next: c.Next, Proven: c.Proven, Alone: len(c.Compared) == 0, Behind: !vouched}
		if i < 0 {
			q.Late = append(q.Late, late)
			continue
		}
		earlier := &q.Late[i]
		earlier.Proven = earlier.Proven && c.Proven
		if release8 {
			earlier.Again, earlier.Next, earlier.Alone = late.Epoch, min(earlier.Next, late.Next), earlier.Alone || late.Alone
		}
	}
}

// pruneLateCopies drops the late copies that are synchronised again, or whose nodes were removed from the cluster. A copy whose node is merely no member
// any more stays, because it is still on that node's disk.
func (s *State) pruneLateCopies(q *Queue) {
	q.Late = slices.DeleteFunc(q.Late, func(l LateCopy) bool {
		_, known := s.Node(l.Node)
		m := q.member(l.Node)
		return !known || (m != nil && m.Synchronised)
	})
}

func (s *State) countLateEnd(c *CountLateEnd) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return r
	}
	q.LateEnds = slices.Clone(q.LateEnds)
	if c.Salvaged > 0 {
		q.LateSalvaged += min(c.Salvaged, q.LateMessages())
	} else if i := slices.IndexFunc(q.LateEnds, func(e LateEnd) bool { return e.Epoch == c.End.Epoch }); i >= 0 {
		q.LateEnds[i].Messages = max(q.LateEnds[i].Messages, c.End.Messages)
	} else {
		q.LateEnds = append(q.LateEnds, c.End)
	}
	s.putQueue(q)
	return r
}

func (s *State) claimSalvage(c *ClaimSalvage) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return r
	}
	if !slices.Contains(q.Missed, c.Node) {
		return staleForQueue(q, "it does not miss the store of %s", c.Node)
	}
	q.Missed = []string{c.Node}
	s.putQueue(q)
	return r
}
