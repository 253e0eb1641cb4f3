package mastership

import "time"

// Lag measures for how long the slowest mirror is behind the master. The zero value is for a ring in which all have everything.
type Lag struct {
	mark           uint64 // an operation that some member lacked when it was noted
	since          time.Time
	waited, before time.Duration // for mark up to the last look; for the mark before
}

// Look is called from time to time while the ring is busy. It times how long the newest operation takes to reach all members, and
// then goes on with the operation that is newest by then.
func (l *Lag) Look(now time.Time, p Progress) {
	switch {
	case p.Received >= p.Last:
		l.Rest()
	case l.since.IsZero() || p.Received >= l.mark:
		*l = Lag{mark: p.Last, since: now, before: l.waited}
	default:
		l.waited = now.Sub(l.since)
	}
}

// Rest says that no member lacks anything.
func (l *Lag) Rest() { *l = Lag{} }

// Behind returns the lag: the longer of the present wait and the one before it. A lag that is shorter than the time between two
// looks counts as none.
func (l *Lag) Behind() time.Duration { return max(l.waited, l.before) }
