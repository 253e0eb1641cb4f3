package traffic

import (
	"warren/dataplane/base/info"
	"warren/metadata/base/clock"
)

// Growth measures how fast a queue's length changes. The rates of publishes and acknowledgements do not show that, because messages also
// expire, or are rejected, dropped by a length limit, or purged. The zero value is ready for use. It is not safe for concurrent use.
type Growth struct {
	from           clock.Even
	ready, unacked int // the lengths at the time from
	rates          info.LengthRates
}

// Due reports whether it is time to call Measure.
func (g *Growth) Due(now clock.Even) bool {
	return now < g.from || now.Sub(g.from) >= windowMillis
}

// Measure notes the queue's lengths.
func (g *Growth) Measure(now clock.Even, ready, unacked int) {
	if g.from != 0 && now > g.from {
		seconds := float64(now.Sub(g.from)) / 1000
		g.rates = info.LengthRates{Ready: float64(ready-g.ready) / seconds, Unacknowledged: float64(unacked-g.unacked) / seconds}
	}
	g.from, g.ready, g.unacked = now, ready, unacked
}

// Rates returns the growth per second between the last two measurements.
func (g *Growth) Rates() info.LengthRates { return g.rates }

// IsIdle reports whether the rates are zero, and stay so while the queue has these lengths.
func (g *Growth) IsIdle(ready, unacked int) bool {
	return g.rates == info.LengthRates{} && (g.from == 0 || ready == g.ready && unacked == g.unacked)
}
