package mastership

import (
	"slices"
	"time"

	"warren/dataplane/queue/protocol"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// These constants say how long a mirror that held up the ring is kept out of the view. The time grows with each repetition, and starts
// again at keepOutMin once the mirror has stayed in the ring for longer than keepOutMax.
const (
	keepOutMin = 5 * time.Second
	keepOutMax = 5 * time.Minute
	// keepOutSlow is the least time for a slow mirror, because each return slows the queue until the mirror is judged again.
	keepOutSlow = 30 * time.Second
)

// Progress is how far the master's operations have come in its ring: the numbers of the last one, and of the last ones that all
// members have received and persisted.
type Progress struct{ Last, Received, Persisted uint64 }

// Idle reports whether every member has received and persisted every operation.
func (p Progress) Idle() bool { return p.Received >= p.Last && p.Persisted >= p.Last }

// Report says up to which of the master's operations a member of the view has received and persisted. Answered is false if the member did
// not answer.
type Report struct {
	Answered            bool
	Received, Persisted uint64
	Sending             bool  // it is still sending data to the next member
	Unsaved             int64 // bytes that it has received and not saved
}

// diskSpeed is how many bytes per second a disk is expected to save. A disk with much to save gets more time before it counts as slow.
const diskSpeed = 10 << 20

// mayStillBeSaving reports whether the member's disk may still be writing its unsaved bytes, at diskSpeed, when the standstill has lasted
// for extra beyond the timeout.
func (r *Report) mayStillBeSaving(extra time.Duration) bool {
	return extra.Seconds()*diskSpeed < float64(r.Unsaved)
}

// RingWatch notices when the ring of a master makes no progress, and finds the cause (docs/design/metadata.md, Promotion: a mirror
// that holds up the queue). The zero value watches a ring that is idle.
type RingWatch struct {
	seen    standstill
	since   time.Time   // when seen was first observed; zero if the ring is idle
	next    time.Time   // when the members are to be asked
	asked   *standstill // the standstill about which the members are being asked
	keptOut map[protocol.NodeID]keepOut
}

// standstill is the point at which a ring has stopped. Its Last is the value when the standstill was first seen.
type standstill struct {
	Progress
	view  uint64
	extra time.Duration // how much longer than the timeout it had lasted when the members were asked
}

// isUnchanged reports whether the ring still stands at the same point, in the same view.
func (s *standstill) isUnchanged(p Progress, view uint64) bool {
	return p.Received == s.Received && p.Persisted == s.Persisted && view == s.view
}

// CheckStalled is called from time to time. It returns true if operations are in flight, but the ring has made no progress for timeout. The caller
// then asks the members for their Report, and calls Decide.
func (w *RingWatch) CheckStalled(now time.Time, p Progress, view uint64, timeout time.Duration) (ask bool) {
	switch {
	case p.Idle():
		w.MarkIdle()
	case w.since.IsZero() || !w.seen.isUnchanged(p, view):
		w.seen, w.since, w.next = standstill{Progress: p, view: view}, now, now.Add(timeout)
	case w.asked == nil && !now.Before(w.next):
		asked := w.seen
		asked.extra = now.Sub(w.since) - timeout
		w.asked, w.next = &asked, now.Add(timeout)
		return true
	}
	return false
}

// MarkIdle says that nothing is in flight, so the next standstill is timed anew.
func (w *RingWatch) MarkIdle() { w.since = time.Time{} }

// Verdict is what is to be done about a ring that makes no progress.
type Verdict uint8

const (
	// Wait means that the ring makes progress, the missing data are on their way, or a link or a disk is busy with them.
	Wait Verdict = iota
	// Drop means that a member holds the ring up, and is to leave the view.
	Drop
	// MoveMaster means that the disk of the master's own node holds the ring up.
	MoveMaster
)

// Decide takes the reports of the other members, in the order in which the stream reaches them (Downstream), and this node's own.
// With Drop, member is the index of a report. After Wait the members are asked again if the standstill lasts for another timeout.
func (w *RingWatch) Decide(p Progress, view uint64, own Report, reports []Report) (v Verdict, member int) {
	asked := w.asked
	w.asked = nil
	if asked == nil || !asked.isUnchanged(p, view) {
		return Wait, 0
	}
	p.Last = min(p.Last, asked.Last) // operations that were sent during the standstill are not overdue yet
	v, member = culprit(p, asked.extra, own, reports)
	if v != Wait {
		w.MarkIdle()
	}
	return v, member
}

// culprit finds what holds up the ring. The first member that does not answer is dropped. So is the first that has received
// nothing new, unless the link to it is still busy. Otherwise the member with the slowest disk is dropped once it has had time to
// save, and if that disk is the master's own, the master moves. p.Last was sent at least a timeout ago.
func culprit(p Progress, extra time.Duration, own Report, reports []Report) (Verdict, int) {
	before := &own
	for i := range reports {
		r := &reports[i]
		switch {
		case !r.Answered:
			return Drop, i
		case p.Received < p.Last && r.Received <= p.Received: // the members after this one cannot have received more
			if before.Sending {
				return Wait, 0
			}
			return Drop, i
		}
		before = r
	}
	if progressLost(p, own, reports) {
		return Drop, len(reports) - 1
	}
	if p.Persisted >= p.Last {
		return Wait, 0
	}
	slowest := -1
	for i, r := range reports {
		if r.Persisted <= p.Persisted && (slowest < 0 || r.Persisted < reports[slowest].Persisted) {
			slowest = i
		}
	}
	switch {
	case slowest >= 0 && reports[slowest].mayStillBeSaving(extra):
		return Wait, 0
	case slowest >= 0:
		return Drop, slowest
	case own.Persisted <= p.Persisted && !own.mayStillBeSaving(extra):
		return MoveMaster, 0
	}
	return Wait, 0
}

// progressLost reports whether all members have everything, although the master has not heard so through the ring. The master
// reaches each of them, so a link between two mirrors is broken. Dropping the last member shortens the ring, until it no longer
// needs that link.
func progressLost(p Progress, own Report, reports []Report) bool {
	busy := func(r Report) bool { return r.Sending || r.Persisted < p.Last }
	return len(reports) > 1 && !busy(own) && !slices.ContainsFunc(reports, busy)
}

// Downstream returns the other members of the view in the order in which the master's stream reaches them (docs/design/gm.md).
func Downstream(q *state.Queue) []state.Member {
	var up []state.Member
	at := 0
	for _, m := range q.Members {
		if m.State == state.MemberUp {
			if m.Node == q.Master {
				at = len(up)
			}
			up = append(up, m)
		}
	}
	if len(up) == 0 {
		return nil
	}
	return append(append([]state.Member(nil), up[at+1:]...), up[:at]...)
}

// keepOut says for how long, and why, one mirror must stay out of the view.
type keepOut struct {
	pause  time.Duration
	until  time.Time
	joined uint64 // the join index of the membership that was ended
	spare  bool   // it was left out because the queue could spare it
	cause  Cause
}

// extended returns the next keepOut of a mirror that holds up the ring. The pause grows with each new membership that ends so, and
// starts again at keepOutMin after a long time without one.
func (k keepOut) extended(now time.Time, joined uint64) keepOut {
	pause := k.pause
	switch {
	case k.until.IsZero() || now.Sub(k.until) > keepOutMax:
		pause = keepOutMin
	case joined != k.joined:
		pause = retry.Backoff{First: keepOutMin, Max: keepOutMax}.After(pause)
	}
	return keepOut{pause: pause, until: now.Add(pause), joined: joined, cause: CauseStall}
}

// KeepOut keeps a dropped mirror out of the view, and returns for how long. joined is its join index, so that a repeated attempt to end the
// same membership does not lengthen the time.
func (w *RingWatch) KeepOut(now time.Time, n protocol.NodeID, joined uint64) time.Duration {
	if w.keptOut == nil {
		w.keptOut = map[protocol.NodeID]keepOut{}
	}
	k := w.keptOut[n].extended(now, joined)
	w.keptOut[n] = k
	return k.pause
}

// LeaveOut is KeepOut for a mirror that is silent or slow, and that the queue can spare.
func (w *RingWatch) LeaveOut(now time.Time, n protocol.NodeID, joined uint64, cause Cause) time.Duration {
	w.KeepOut(now, n, joined)
	k := w.keptOut[n]
	k.spare, k.cause = true, cause
	if cause != CauseSilent {
		k.pause = max(k.pause, keepOutSlow)
		k.until = now.Add(k.pause)
	}
	w.keptOut[n] = k
	return k.pause
}

// ReadmitNeeded ends the pause of the mirrors that LeaveOut keeps out and that q cannot spare any more. While q has too few copies to confirm, any
// mirror may return once keepOutMin of its pause has passed.
func (w *RingWatch) ReadmitNeeded(now time.Time, q *state.Queue) {
	for n, k := range w.keptOut {
		noLongerSpare := k.spare && !q.CanSpare(n.Name)
		blocksConfirms := !q.HasMinCopies() && k.pause-k.until.Sub(now) >= keepOutMin
		needed := noLongerSpare || blocksConfirms
		if needed && k.until.After(now) {
			k.until = now
			w.keptOut[n] = k
		}
	}
}

// IsKeptOut says whether a mirror must not come back into the view yet.
func (w *RingWatch) IsKeptOut(now time.Time, n protocol.NodeID) bool {
	k, ok := w.keptOut[n]
	return ok && now.Before(k.until)
}

// Cause is why a mirror was last taken out of the view; "" if it never was.
func (w *RingWatch) Cause(n protocol.NodeID) Cause { return w.keptOut[n].cause }

// Forget drops what is known of a node's incarnation that is over.
func (w *RingWatch) Forget(n protocol.NodeID) { delete(w.keptOut, n) }
