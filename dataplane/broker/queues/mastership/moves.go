package mastership

import (
	"errors"
	"time"

	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// MoveTimeout is how long a planned move of a master may go without a commit before it is cancelled, and the interval at which the
// cancellation is retried (docs/design/mirroring.md, Planned moves). The round trips between the nodes are added to it.
const MoveTimeout = time.Second

// A failed move that a policy asks for is retried only after a growing pause, since each attempt stops the queue for up to MoveTimeout.
const (
	movePauseMin = time.Second
	movePauseMax = time.Minute
)

// ErrNoMirror means that the master cannot move to a node, because it moves only to synchronised mirrors.
var ErrNoMirror = errors.New("that node has no synchronised mirror of the queue")

// MovePacer paces the moves that a policy asks for. The zero value has made none.
type MovePacer struct {
	pause time.Duration // the pause after the newest attempt
	next  time.Time     // when another attempt may be made
}

// Due returns the node to which the policy wants the master of q moved, or "" if it may stay. wait is for how long the move is to be put
// off. If it is 0, the move is to be made now, and counts as an attempt. fit says whether a node may have masters.
func (m *MovePacer) Due(now time.Time, q *state.Queue, fit func(node string) bool) (to string, wait time.Duration) {
	to, wanted := q.MasterMoveTarget(fit)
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

// MoveTarget returns the member on a node to which the master of q may move, or ErrNoMirror.
func MoveTarget(q *state.Queue, node string) (state.Member, error) {
	m, ok := q.Member(node)
	if !ok || !canTakeOver(q, m) {
		return state.Member{}, ErrNoMirror
	}
	return m, nil
}

// MoveTargets returns the members that the master of q may move to, the oldest first. fit says whether a node takes masters.
func MoveTargets(q *state.Queue, fit func(node string) bool) (members []state.Member) {
	for _, m := range q.Members {
		if canTakeOver(q, m) && fit(m.Node) {
			members = append(members, m)
		}
	}
	return members
}

// canTakeOver reports whether the master of q may move to the member m: a synchronised mirror in the view.
func canTakeOver(q *state.Queue, m state.Member) bool {
	return m.Node != q.Master && m.State == state.MemberUp && m.Synchronised
}
