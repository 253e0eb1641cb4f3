package mastership

import (
	"errors"
	"time"

	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// MoveTimeout is after how long without a commit a planned move is taken back, and how often that is tried again
// (docs/design/mirroring.md, Planned moves). The round trips between the nodes come on top.
const MoveTimeout = time.Second

// A move that a policy asks for and that comes to nothing is tried again after a pause, since each attempt stops the queue for
// up to MoveTimeout.
const (
	movePauseMin = time.Second
	movePauseMax = time.Minute
)

// ErrNoMirror: a master moves to synchronised mirrors only.
var ErrNoMirror = errors.New("that node has no synchronised mirror of the queue")

// Moves paces the moves that a policy asks for. The zero value has made none.
type Moves struct {
	pause time.Duration // after the newest attempt
	next  time.Time     // when another may be made
}

// Due returns where the policy wants the master of q, "" if it may stay. wait is for how long the move is to be put off; 0: it is
// made now, and counts as an attempt. fit says whether a node takes masters.
func (m *Moves) Due(now time.Time, q *state.Queue, fit func(node string) bool) (to string, wait time.Duration) {
	to, wanted := q.MoveTo(fit)
	if !wanted {
		return "", 0
	}
	wait = m.next.Sub(now)
	if wait > 0 {
		return to, wait
	}
	m.pause = retry.Backoff{First: movePauseMin, Max: movePauseMax}.After(m.pause)
	m.next = now.Add(m.pause)
	return to, 0
}

// MoveTarget finds the member on a node that the master of q may move to. Error: ErrNoMirror.
func MoveTarget(q *state.Queue, node string) (state.Member, error) {
	m, ok := q.Member(node)
	if !ok || !takesOver(q, m) {
		return state.Member{}, ErrNoMirror
	}
	return m, nil
}

// MoveTargets returns the members that the master of q may move to, the oldest first. fit says whether a node takes masters.
func MoveTargets(q *state.Queue, fit func(node string) bool) (members []state.Member) {
	for _, m := range q.Members {
		if takesOver(q, m) && fit(m.Node) {
			members = append(members, m)
		}
	}
	return members
}

// takesOver reports whether the master of q may move to the member m: a synchronised mirror in the view.
func takesOver(q *state.Queue, m state.Member) bool {
	return m.Node != q.Master && m.State == state.MemberUp && m.Synchronised
}
