package traffic

import "warren/metadata/base/clock"

// Pace measures the rate of one kind of event. It is a small alternative to Window, and is not safe for concurrent use.
type Pace struct {
	window      int64
	count, last int32
}

// Add counts n events at the time now.
func (p *Pace) Add(now clock.Even, n int) {
	if window := int64(now) / windowMillis; window == p.window+1 {
		*p = Pace{window: window, last: p.count}
	} else if window != p.window {
		*p = Pace{window: window}
	}
	p.count += int32(n)
}

// Rate returns the events per second in the last complete window.
func (p *Pace) Rate(now clock.Even) float64 {
	p.Add(now, 0)
	return float64(p.last) * 1000 / windowMillis
}
