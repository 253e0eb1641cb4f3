package mastership

import "time"

// Lag measures by how much time the slowest mirror is behind the master. The zero value means that all members have received everything.
type Lag struct {
	timedSeq       uint64 // the operation that is being timed, which some member lacked at the time since
	since          time.Time
	waited, before time.Duration // the wait for timedSeq so far, and the wait for the previous one
}

// Sample is called from time to time while the ring is busy. It times how long the newest operation takes to reach all members, and
// then goes on with the operation that is newest by then.
func (l *Lag) Sample(now time.Time, p Progress) {
	switch {
	case p.Received >= p.Last:
		l.Reset()
	case l.since.IsZero() || p.Received >= l.timedSeq:
		*l = Lag{timedSeq: p.Last, since: now, before: l.waited}
	default:
		l.waited = now.Sub(l.since)
	}
}

// Reset resets the lag, because all members have received everything.
func (l *Lag) Reset() { *l = Lag{} }

// Behind returns the lag: the longer of the present wait and the one before it. A lag that is shorter than the time between two calls of
// Sample counts as none.
func (l *Lag) Behind() time.Duration { return max(l.waited, l.before) }
