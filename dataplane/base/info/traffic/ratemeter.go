package traffic

import "warren/metadata/base/clock"

// RateMeter measures the rate of one kind of event. Time is divided into windows of windowMillis: window is the number of the current one,
// count its events, and last those of the window before. A RateMeter is a small alternative to Window, and is not safe for concurrent use.
type RateMeter struct {
	window      int64
	count, last int32
}

// Add counts n events at the time now.
func (p *RateMeter) Add(now clock.Even, n int) {
	if window := int64(now) / windowMillis; window == p.window+1 {
		*p = RateMeter{window: window, last: p.count}
	} else if window != p.window {
		*p = RateMeter{window: window}
	}
	p.count += int32(n)
}

// Rate returns the events per second in the last complete window.
func (p *RateMeter) Rate(now clock.Even) float64 {
	p.Add(now, 0)
	return float64(p.last) * 1000 / windowMillis
}
