package mastership

import (
	"slices"
	"time"

	"warren/dataplane/mirror"
	"warren/metadata/state"
)

// This file chooses the copy that continues a queue which is down, for example after all its nodes have crashed. Several copies may have
// every confirmed message and still differ in their last operations. So these candidates compare their histories (mirror.History, how far
// each copy has followed the masters), and the candidate with the longest history proposes itself. A rival is another candidate.

// These timeouts say how long a copy waits to learn the history of another copy whose node runs or is starting.
const (
	// WaitAlone applies while the copy knows no history but its own.
	WaitAlone = 10 * time.Second
	// WaitCompared applies once the copy has compared its history with at least one other.
	WaitCompared = 3 * time.Second
)

// Candidacy is the message that a candidate sends to the other candidates. A candidate is a complete copy of a queue that is down.
type Candidacy struct {
	// Down is the epoch of the queue's record.
	Down    uint64         `msgpack:"d"`
	History mirror.History `msgpack:"h"`
	// NoPowerLoss is set if the candidate's node has had no power failure since it was synchronised, so its disk cannot have lost anything
	// unnoticed.
	NoPowerLoss bool `msgpack:"p,omitempty"`
}

// Recovery decides whether a candidate continues its queue (docs/design/recovery.md).
type Recovery struct {
	Queue *state.Queue
	Self  string
	Own   Candidacy
	// Wait is warren.recovery_wait: how long a candidate that has heard no rival waits for the last master, which may have more messages.
	Wait time.Duration
	// Since is when the candidate began to wait, by the clock that Decide is given.
	Since time.Duration

	outrankedAt time.Duration // when the candidate last heard of a better one
}

// OtherCandidates returns the other members that should hold all confirmed messages, whether they are up or away. The candidate's history is
// compared with theirs.
func (r *Recovery) OtherCandidates() (rivals []state.Member) {
	for _, m := range r.Queue.Members {
		if m.Node != r.Self && r.Queue.Vouches(m.Node) {
			rivals = append(rivals, m)
		}
	}
	return rivals
}

// Decide returns the command that continues the queue from this copy, or nil if it has to ask again later. heard is
// what the rivals have just answered, and linked says whether a node's process runs.
func (r *Recovery) Decide(now time.Duration, heard map[string]Candidacy, linked func(node string) bool) *state.RecoverQueue {
	q := r.Queue
	self, _ := q.Member(r.Self)
	cmd := &state.RecoverQueue{Queue: q.ID, Epoch: q.Epoch, Node: r.Self, Incarnation: self.Incarnation}
	cmd.Next, cmd.NoPowerLoss = r.Own.History.Next, r.Own.NoPowerLoss
	// expected says that a rival has not answered for this epoch but may still do so, because it is not away or its process runs.
	expected := false
	for _, m := range r.OtherCandidates() {
		other, answered := heard[m.Node]
		switch {
		case !answered || other.Down != q.Epoch:
			expected = expected || m.State != state.MemberAway || linked(m.Node)
		case r.yieldsTo(m.Node, other.History):
			r.outrankedAt = now
			return nil
		default:
			cmd.Compared, cmd.NoPowerLoss = append(cmd.Compared, m.Node), cmd.NoPowerLoss || other.NoPowerLoss
		}
	}
	alone, timeout := len(cmd.Compared) == 0, WaitCompared
	if alone {
		timeout = WaitAlone
	}
	// The wait for a missing rival restarts whenever a better candidate is heard.
	awaitsRival := expected && now < max(r.Since, r.outrankedAt)+timeout
	awaitsMaster := alone && r.AwaitsMaster() && now < r.Since+r.Wait
	if awaitsRival || awaitsMaster {
		return nil
	}
	return cmd
}

// yieldsTo reports whether the rival on a node goes before this candidate. The longer history wins. Of equal histories the last
// master's goes first, and then the order of LastSynchronised. A copy in the reserve is not in that list until the metadata
// append it there. Meanwhile it ranks like the master; if both propose, the first command wins.
func (r *Recovery) yieldsTo(node string, theirs mirror.History) bool {
	if order := theirs.Compare(r.Own.History); order != 0 {
		return order > 0
	}
	rank := func(node string) int {
		if node == r.Queue.Master {
			return -1
		}
		return slices.IndexFunc(r.Queue.LastSynchronised, func(p state.NodeIncarnation) bool { return p.Node == node })
	}
	return rank(node) < rank(r.Self)
}

// AwaitsMaster reports whether a candidate that has heard no rival waits for the last master. It does so if that master vouches
// for the queue, unless the master is away and the members that are up can confirm messages without it. Nor does an undeleted queue wait
// for a master that is away: its copies were closed in order, so none has lost writes in a crash.
func (r *Recovery) AwaitsMaster() bool {
	q := r.Queue
	if q.Master == r.Self || !q.Vouches(q.Master) || q.IsUnwritten(q.Master) { // a master that came back with an empty disk does not count
		return false
	}
	master, _ := q.Member(q.Master)
	if master.State == state.MemberAway && q.IsBeingUndeleted() {
		return false
	}
	// A copy in the reserve is not synchronised, but holds every message that was confirmed.
	confirmsWithout := (q.Type.ByMajority() || q.InReserve(r.Self)) && q.MembersUp() >= q.MinCopies()
	return master.State != state.MemberAway || !confirmsWithout
}
