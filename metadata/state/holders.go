package state

import "slices"

// This file keeps track of holders ([Member.Holder]; docs/design/recovery.md, Messages that return). For example, a master fails and an
// unsynchronised mirror is promoted, so that only the old master's disk has the older messages. Placement deletes no holder. A holder
// becomes an ordinary member when the master has fetched its messages, and says so with ReleaseHolder or MirrorSynchronised.

// Numbers of the commands; see command.go.
const (
	numReadmitCopy   = 251
	numReleaseHolder = 260
)

// ReadmitCopy (FeatureRelease8) makes a copy whose node is no longer a member of the queue a holder. The copy's node proposes it instead of
// deleting the copy, if the queue may lack messages. CodeStale if the node is a member, is not up with that incarnation, or if the queue
// keeps no holders.
type ReadmitCopy struct {
	Queue       uint64 `msgpack:"q"`
	Node        string `msgpack:"n"`
	Incarnation uint64 `msgpack:"i"`
}

func (*ReadmitCopy) number() uint16 { return numReadmitCopy }

// ReleaseHolder (FeatureRelease9) makes a holder an ordinary unsynchronised member, which placement may drop. The master of Epoch proposes
// it when the copy has nothing left to give. CodeStale if that master has gone, or if the member is no holder in the view.
type ReleaseHolder struct {
	Queue     uint64 `msgpack:"q"`
	Epoch     uint64 `msgpack:"e"`
	Node      string `msgpack:"n"`
	JoinIndex uint64 `msgpack:"j"`
}

func (*ReleaseHolder) number() uint16 { return numReleaseHolder }

// KeepsHolders reports whether the queue can have holders. The members of a quorum queue or stream are voters, so it can have no others.
func (q *Queue) KeepsHolders() bool { return q.Durable && !q.Exclusive && !q.Type.ByMajority() }

// Holders returns the nodes whose copies may hold confirmed messages that the queue lacks.
func (q *Queue) Holders() (nodes []string) {
	for _, m := range q.Members {
		if m.Holder {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}

// HasRing reports whether the queue's copies form a ring. A queue that no policy mirrors has one for as long as it has a holder.
func (q *Queue) HasRing() bool {
	return q.Mirrored() || slices.ContainsFunc(q.Members, func(m Member) bool { return m.Holder })
}

// noteHolders is called when q has got a master that may lack confirmed messages. Every other member that was ever in the view may have them.
func (s *State) noteHolders(q *Queue) {
	q.GivenBack = nil // the new master may lack those messages, too
	if !s.hasHolders() || !q.KeepsHolders() {
		return
	}
	for i, m := range q.Members {
		q.Members[i].Holder = m.Node != q.Master && m.JoinIndex > 0
	}
}

// readmitCopy makes the node a temporary member and a holder. Its copy may also revive a queue that is down and has no complete copy.
func (s *State) readmitCopy(index uint64, c *ReadmitCopy) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return r
	}
	n, known := tableGet(&s.nodes, c.Node)
	if !known || !n.Status.Up() || n.Incarnation != c.Incarnation || q.member(c.Node) != nil || !q.KeepsHolders() {
		return staleForQueue(q, "%s/%d cannot become a holder", c.Node, c.Incarnation)
	}
	// The copy's original JoinIndex is no longer known, so the index of the queue's creation, which is its ID, is used.
	q.Members = append(q.Members, Member{
		Node: c.Node, Incarnation: c.Incarnation, JoinIndex: q.ID, State: MemberJoining, Temporary: true, Holder: true,
	})
	s.reviveUnvouched(index, q)
	s.assign(q)
	s.publish(index, q)
	return r
}

func (s *State) releaseHolder(index uint64, c *ReleaseHolder) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return r
	}
	m := q.member(c.Node)
	if q.Epoch != c.Epoch || m == nil || m.State != MemberUp || m.JoinIndex != c.JoinIndex || !m.Holder {
		return staleForQueue(q, "%s, joined at %d, is no holder in the view of epoch %d", c.Node, c.JoinIndex, c.Epoch)
	}
	m.Holder, m.AutoSync = false, m.AutoSync || !m.Temporary // the master goes on filling the copy
	// The copy has quarantined its late end. If it still counted as late, it would ask to be readmitted when it loses its place.
	s.endLateCopy(q, c.Node)
	s.assign(q)
	s.publish(index, q)
	return r
}
