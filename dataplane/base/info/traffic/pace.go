package traffic

import "warren/metadata/base/clock"

// Pace is the rate of one deed, for where a Window would be too large. It is not for several goroutines.
type Pace struct {
	window      int64
	count, last int32
}

// Add counts deeds at a time.
func (p *Pace) Add(now clock.Even, n int) {
	if window := int64(now) / windowMillis; window == p.window+1 {
		*p = Pace{window: window, last: p.count}
	} else if window != p.window {
		*p = Pace{window: window}
	}
	p.count += int32(n)
}

// Rate is how many there were in a second of the last complete window.
func (p *Pace) Rate(now clock.Even) float64 {
	p.Add(now, 0)
	return float64(p.last) * 1000 / windowMillis
}
