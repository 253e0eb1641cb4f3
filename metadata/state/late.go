package state

import "slices"

// When a queue that is down is revived from one member's disk, the copies of absent nodes cannot be compared with it, and may hold further
// messages. For example, after a power failure A and B return, and the queue continues from A at position 100. C returns later with
// messages up to 105. This file records these late copies in the queue's record, and counts the extra messages that they turn out to have
// (docs/design/recovery.md). Those extra messages are a copy's late end. The copy quarantines them when it returns, and if they may have
// been confirmed, its node gives them back: it publishes them to the queue again.
//
// FeatureRelease8 is the feature flag of version 0.8. It turns LateCopy.Again on, and ends the updates of Queue.Missed.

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
	// NoPowerLoss is copied from RecoverQueue. It means that the copy which continued the queue, or one compared with it, has had no power
	// failure since it was synchronised, and so has lost no writes. Alone means that only one copy was available. If NoPowerLoss is set and
	// Alone is not, the late end was never confirmed, because the copy without a power failure would have had those messages too.
	NoPowerLoss bool `msgpack:"p,omitempty"`
	Alone       bool `msgpack:"a,omitempty"`
	// Behind means that the late copy was not synchronised.
	Behind bool `msgpack:"b,omitempty"`
	// Again (FeatureRelease8) is set if the queue was revived once more without this copy while the entry existed. It is the epoch in which
	// the queue continued after the newest such recovery, or 0. Epoch stays that of the first one. The copy may have followed the queue in
	// between, without becoming synchronised.
	Again uint64 `msgpack:"g,omitempty"`
}

// Concerns reports whether the late copy, whose last stored epoch is epoch, may hold confirmed messages beyond the point from which the
// queue has continued. An unsynchronised copy that was behind by more than one epoch has only the leftovers of an ordinary failover.
func (l LateCopy) Concerns(epoch uint64) bool {
	// The copy has followed the queue since the first recovery, so only a later recovery can have left its messages out.
	if epoch >= l.Epoch {
		return epoch < l.Again
	}
	return !l.Behind || epoch+1 == l.Epoch
}

// LateEnd is the size of a late end: the number of messages that a late copy had beyond the position from which its queue continued. Epoch
// is the epoch in which the queue continued, and so identifies the recovery.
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

// ClaimSalvage reduces Queue.Missed to the given node. Missed lists the members that had returned without any message (Queue.Empty) when
// the queue last continued with a loss. Only nodes of 0.7.0 and older use that list and propose this command, but their logs must still
// replay. The command is refused with CodeStale if the node is not in Queue.Missed.
type ClaimSalvage struct {
	Queue uint64 `msgpack:"q"`
	Node  string `msgpack:"n"`
}

func (*CountLateEnd) number() uint16 { return numCountLateEnd }
func (*ClaimSalvage) number() uint16 { return numClaimSalvage }

// AwaitsRecovery says whether a queue is down and will continue by itself: either from a complete copy, or with a loss from the
// unsynchronised copy that Fallback names, which takes over unless a complete one returns in time.
func (q *Queue) AwaitsRecovery() bool { return q.hasCandidate() || q.Fallback() != "" }

// hasCandidate says whether a queue is down, and a node is up whose copy vouches for it.
func (q *Queue) hasCandidate() bool {
	return q.Status == QueueDown && slices.ContainsFunc(q.Members, func(m Member) bool {
		return m.State == MemberJoining && q.Vouches(m.Node)
	})
}

// LateCopy finds the node's entry in LateCopies.
func (q *Queue) LateCopy(node string) (late LateCopy, ok bool) {
	for _, l := range q.LateCopies {
		if l.Node == node {
			return l, true
		}
	}
	return LateCopy{}, false
}

// LateCopyAt returns the entry that applies to the node's copy if the copy's last stored epoch is epoch. That is the entry in LateCopies,
// unless the copy is older than the recovery of its former entry. Its disk has then forgotten that the copy quarantined its late end, and
// the former entry applies again, together with any newer one.
func (q *Queue) LateCopyAt(node string, epoch uint64) (late LateCopy, ok bool) {
	late, ok = q.LateCopy(node)
	for _, former := range q.FormerLateCopies {
		if former.Node == node && epoch < max(former.Epoch, former.Again) {
			if ok {
				former.include(late)
				former.Behind = former.Behind && late.Behind
			}
			return former, true
		}
	}
	return late, ok
}

// include makes the entry stand for a later recovery, too. It takes the more cautious value of each field.
func (l *LateCopy) include(later LateCopy) {
	l.Again, l.Next = max(later.Epoch, later.Again), min(l.Next, later.Next)
	l.NoPowerLoss = l.NoPowerLoss && later.NoPowerLoss
	l.Alone = l.Alone || later.Alone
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

// continueFromDisk revives a queue that is down: the member c.Node, which vouches for it, enters the view and becomes master without a
// loss. The copies that were not compared are recorded as late.
func (s *State) continueFromDisk(index uint64, q *Queue, c *RecoverQueue) {
	if s.notesLateCopies() {
		q.recordLateCopies(c, s.hasHolders())
	}
	m := q.member(c.Node)
	m.State, m.JoinIndex = MemberUp, index
	q.promote(c.Node, false) // false: without a loss
	// GivenBack records which quarantined messages have returned to the queue already. It is cleared because the disk may have lost or
	// damaged those messages, and another node may still have them.
	q.GivenBack = nil
}

// continueWithLoss revives a queue that is down with a member that does not vouch for it, and records the loss.
func (s *State) continueWithLoss(index uint64, q *Queue, node string) {
	if s.notesLateCopies() && !s.hasHolders() {
		q.Missed = q.Empty // read only by nodes of 0.7.0 and older; see ClaimSalvage
	}
	m := q.member(node)
	m.State, m.JoinIndex = MemberUp, index
	s.promoteWithLoss(q, node)
}

// recordLateCopies adds to q.LateCopies the members whose copies were not compared when c revived the queue, since they may hold more
// messages. Unsynchronised copies are added only if c says where the queue continues. A copy that has missed an earlier recovery keeps its
// entry.
func (q *Queue) recordLateCopies(c *RecoverQueue, hasHolders bool) {
	for _, m := range q.Members {
		// vouched means that the copy was synchronised when the queue went down. That includes a torn copy, which has left LastSynchronised
		// because its disk has lost messages, but knows exactly which ones.
		vouched := hasPlace(q.LastSynchronised, m.Node) || slices.Contains(q.Torn, m.Node)
		compared := m.Node == c.Node || slices.Contains(c.Compared, m.Node)
		if compared || (!vouched && c.Next == 0) {
			continue
		}
		i := slices.IndexFunc(q.LateCopies, func(l LateCopy) bool { return l.Node == m.Node })
		// The promotion has yet to raise the epoch.
		late := LateCopy{Node: m.Node, Epoch: q.Epoch + 1, Next: c.Next, NoPowerLoss: c.NoPowerLoss, Alone: len(c.Compared) == 0, Behind: !vouched}
		if i < 0 {
			q.LateCopies = append(q.LateCopies, late)
			continue
		}
		// Without FeatureRelease8 only NoPowerLoss is updated, since nodes of older versions must reach the same state from the same command.
		if earlier := &q.LateCopies[i]; hasHolders {
			earlier.include(late)
		} else {
			earlier.NoPowerLoss = earlier.NoPowerLoss && c.NoPowerLoss
		}
	}
}

// pruneLateCopies ends the entries of the late copies that are synchronised again, and drops those of nodes that were removed from the
// cluster. A copy whose node is merely no member any more stays, because it is still on that node's disk.
func (s *State) pruneLateCopies(q *Queue) {
	for _, m := range q.Members {
		if m.Synchronised {
			s.endLateCopy(q, m.Node)
		}
	}
	isRemoved := func(l LateCopy) bool {
		_, known := s.Node(l.Node)
		return !known
	}
	q.LateCopies, q.FormerLateCopies = slices.DeleteFunc(q.LateCopies, isRemoved), slices.DeleteFunc(q.FormerLateCopies, isRemoved)
}

// endLateCopy moves the node's entry, if it has one, from LateCopies to FormerLateCopies. The copy has quarantined its late end by then.
func (s *State) endLateCopy(q *Queue, node string) {
	late, ok := q.LateCopy(node)
	if !ok {
		return
	}
	isOfNode := func(l LateCopy) bool { return l.Node == node }
	q.LateCopies = slices.DeleteFunc(q.LateCopies, isOfNode)
	if s.FeatureEnabled(FeatureRelease9) {
		q.FormerLateCopies = append(slices.DeleteFunc(q.FormerLateCopies, isOfNode), late)
	}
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
