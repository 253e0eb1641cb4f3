package state

import (
	"slices"

	"warren/metadata/placement"
)

// Under ha-mode exactly, another node stands in for a member that is missing (docs/design/metadata.md, Stand-ins). A temporary stand-in comes at
// once, so that confirms have a second disk. A permanent one comes after warren.mirror_replacement_delay, and is filled with the backlog.

// numAddStandIn is the number of AddStandIn; see command.go.
const numAddStandIn = 250

// AddStandIn (FeatureRelease8) gives a master that is alone in its view a temporary mirror. The master proposes it when a publisher waits for a
// confirm. CodeStale if the view has changed, or if the queue takes no stand-in; CodeNoNode if no node is free.
type AddStandIn struct {
	Queue uint64 `msgpack:"q"`
	View  uint64 `msgpack:"v"` // the queue's ViewVersion
}

func (*AddStandIn) number() uint16 { return numAddStandIn }

// ConfirmsOnTwoDisks reports whether the queue's master waits for a second copy of each persistent message, if a node can take one. Queues that
// need several synchronised copies for a confirm have that guarantee anyway.
func (q *Queue) ConfirmsOnTwoDisks() bool {
	return q.Durable && q.Mirrored() && !q.Type.ByMajority() && q.MinCopies() <= 1
}

// FreeNode returns the node that AddStandIn would choose. ok is false if there is none, or if the queue's policy allows no stand-in.
func (s *State) FreeNode(q *Queue) (node string, ok bool) {
	if rule := q.placementRule(); rule.Mode != placement.ModeExactly || rule.Count < 2 {
		return "", false
	}
	return placement.StandIn(q.copies(), s.placementNodes())
}

func (s *State) addStandIn(index uint64, c *AddStandIn) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return r
	}
	if q.Status != QueueRunning || q.ViewVersion != c.View || len(q.View()) != 1 || !q.ConfirmsOnTwoDisks() {
		return staleForQueue(q, "its master is not alone in view %d", c.View)
	}
	node, ok := s.FreeNode(q)
	if !ok {
		return noNodeRefusal(q, "no node is free for a second copy")
	}
	n, _ := tableGet(&s.nodes, node)
	q.Members = append(q.Members, Member{Node: node, Incarnation: n.Incarnation, State: MemberJoining, Temporary: true})
	s.publish(index, q)
	return r
}

// NeedsReplacement reports whether ReplaceMirror would give the member a permanent stand-in, provided that a node is free.
func (q *Queue) NeedsReplacement(m Member) bool {
	rule := q.placementRule()
	if q.Status != QueueRunning || rule.Mode != placement.ModeExactly || m.State != MemberAway || m.Leaving || m.Temporary {
		return false
	}
	return !slices.ContainsFunc(q.Members, func(o Member) bool { return o.Replaces == m.Node })
}

// HasAllCopiesUp reports whether the policy's copies are all on nodes that are up, without counting those that are about to leave. A member that
// is away is then surplus, and gets no stand-in.
func (q *Queue) HasAllCopiesUp() bool {
	up := 0
	for _, m := range q.Members {
		if m.State != MemberAway && !m.Leaving && !m.Temporary {
			up++
		}
	}
	return up >= q.placementRule().Count
}

// replaceMirror gives a member that is away a permanent stand-in. A temporary stand-in that is up becomes the permanent one; otherwise
// placement chooses a node.
func (s *State) replaceMirror(index uint64, c *ReplaceMirror) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return r
	}
	refills := s.refillsMirrors()
	away, _ := q.Member(c.Node)
	if !q.NeedsReplacement(away) || (refills && q.HasAllCopiesUp()) {
		return staleForQueue(q, "%s is not away without a stand-in", c.Node)
	}
	// If the absent member was to be filled with the backlog automatically (AutoSync), so is its stand-in.
	filled := away.AutoSync && refills
	if m := q.firstTemporaryMemberUp(); m != nil {
		m.Temporary, m.Replaces, m.AutoSync = false, c.Node, m.AutoSync || filled
		s.assign(q) // the stand-in may be synchronised already
		s.publish(index, q)
		return r
	}
	name, ok := placement.StandIn(q.copies(), s.placementNodes())
	if !ok {
		return noNodeRefusal(q, "no node is left for a replacement of "+c.Node)
	}
	n, _ := tableGet(&s.nodes, name)
	q.Members = append(q.Members, Member{Node: name, Incarnation: n.Incarnation, State: MemberJoining, Replaces: c.Node, AutoSync: filled})
	s.publish(index, q)
	return r
}

// noNodeRefusal refuses a command because no node can take a copy of the queue.
func noNodeRefusal(q *Queue, detail string) Result {
	return Result{Queue: q.ID, Err: &Error{Code: CodeNoNode, Kind: KindQueue, Vhost: q.Vhost, Name: q.Name, Detail: detail}}
}

// firstTemporaryMemberUp returns a temporary member whose node is up, or nil. q is an unpublished clone.
func (q *Queue) firstTemporaryMemberUp() *Member {
	for i, m := range q.Members {
		if m.Temporary && m.State != MemberAway {
			return &q.Members[i]
		}
	}
	return nil
}

// reviewStandIns decides which members of q, an unpublished clone, are temporary.
//
// A permanent stand-in that is not synchronised becomes temporary when its own node goes down, or when the member that it replaces is back. It is
// not deleted then, since it may have the only second copy of confirmed messages. A temporary member becomes an ordinary one when the policy has a
// place for it.
func (q *Queue) reviewStandIns() {
	for i, m := range q.Members {
		replaced := q.member(m.Replaces)
		if replaced == nil || m.Synchronised {
			continue
		}
		if m.State == MemberAway || replaced.State != MemberAway {
			q.Members[i].Replaces, q.Members[i].Temporary = "", true
		}
	}
	rule := q.placementRule()
	if rule.Mode != placement.ModeExactly {
		for i := range q.Members {
			q.Members[i].Temporary = false
		}
	}
	for m := q.firstTemporaryMemberUp(); m != nil && q.permanentMemberCount() < rule.Count; m = q.firstTemporaryMemberUp() {
		m.Temporary = false
	}
	// A member that is to be filled with the backlog automatically (AutoSync) takes a free place even while it is away. Otherwise placement
	// would give that place to a new mirror, which waits for sync_queue.
	for i, m := range q.Members {
		if m.Temporary && m.AutoSync && q.permanentMemberCount() < rule.Count {
			q.Members[i].Temporary = false
		}
	}
}
