package mastership

import (
	"errors"
	"math"
	"time"

	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// These errors say why a mirror may not enter the view yet. The mirror asks again later.
var (
	ErrNotJoining = errors.New("the metadata do not list that mirror as joining")
	ErrKeptOut    = errors.New("the mirror held up the ring and is kept out for a while")
	ErrNoLease    = errors.New("the joining node has not granted a lease yet")
)

// Leases tracks which nodes' leases the master of a queue needs in order to act. The master needs the leases of the other members of its
// view, and of mirrors that it has admitted. An admitted mirror may be in the view already, whether or not this node has heard of it.
type Leases struct {
	self     string
	view     []protocol.NodeID
	admitted map[protocol.NodeID]bool // false if the mirror's proposal got no answer
}

// NewLeases returns the leases that a master on node self needs by the queue's record.
func NewLeases(self string, q *state.Queue) *Leases {
	l := &Leases{self: self}
	l.Assign(q)
	return l
}

// Assign takes the queue's next record. The master then needs the leases of that record's view. An admitted mirror is no longer
// tracked separately once it is in the view or has lost its place.
func (l *Leases) Assign(q *state.Queue) {
	l.view = l.view[:0]
	for _, m := range q.Members {
		if m.State == state.MemberUp && m.Node != l.self {
			l.view = append(l.view, idOf(m))
		}
	}
	for n := range l.admitted {
		m, ok := q.Member(n.Name)
		entered := m.State == state.MemberUp && m.Incarnation == n.Incarnation
		if !ok || entered {
			delete(l.admitted, n)
		}
	}
}

// Until returns when the first of the needed leases ends. heldUntil returns when the lease of a node ends, on the same clock. A master that
// needs no lease may act for ever.
func (l *Leases) Until(heldUntil func(node string, incarnation uint64) time.Duration) time.Duration {
	until := time.Duration(math.MaxInt64)
	for _, n := range l.view {
		until = min(until, heldUntil(n.Name, n.Incarnation))
	}
	for n := range l.admitted {
		until = min(until, heldUntil(n.Name, n.Incarnation))
	}
	return until
}

// Candidate is a mirror that has opened its copy, and asks to enter the view.
type Candidate struct {
	Node    protocol.NodeID
	KeptOut bool // a RingWatch keeps it out, because it held the queue up
	Leased  bool // this node holds a lease from the mirror's node
}

// Admit decides whether a mirror may enter the view of the queue with record q. If err is nil, the master needs the mirror's lease from now
// on, and the caller proposes MirrorReady if propose is true. The errors are ErrNotJoining, ErrKeptOut and ErrNoLease.
func (l *Leases) Admit(q *state.Queue, c Candidate) (propose bool, err error) {
	m, ok := q.Member(c.Node.Name)
	switch {
	case !ok || m.State != state.MemberJoining || idOf(m) != c.Node:
		return false, ErrNotJoining
	case l.admitted[c.Node]:
		return false, nil
	case c.KeptOut:
		return false, ErrKeptOut
	case !c.Leased:
		return false, ErrNoLease // the master would have to pause
	}
	if l.admitted == nil {
		l.admitted = map[protocol.NodeID]bool{}
	}
	l.admitted[c.Node] = true
	return true, nil
}

// CancelAdmission says that an admitted mirror will not enter: its MirrorReady was refused, or the node is down. A proposal without an answer
// may still be committed; that is no reason to call CancelAdmission.
func (l *Leases) CancelAdmission(n protocol.NodeID) { delete(l.admitted, n) }

// Unanswered says that the outcome of a mirror's MirrorReady is unknown. Its lease stays needed, and the next Admit proposes it again.
func (l *Leases) Unanswered(n protocol.NodeID) {
	if l.admitted[n] {
		l.admitted[n] = false
	}
}

func idOf(m state.Member) protocol.NodeID {
	return protocol.NodeID{Name: m.Node, Incarnation: m.Incarnation}
}
