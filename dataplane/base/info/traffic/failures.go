package traffic

import (
	"warren/dataplane/base/info"
	"warren/metadata/base/clock"
)

// Failures turns a queue's counts of rejected and dropped messages into rates. It is told the counts when somebody asks
// for the queue's figures, so it costs a message nothing. The zero value has not begun. It is not for several goroutines.
type Failures struct {
	from              clock.Even
	rejected, dropped uint64             // at from
	grown             bool               // a count has grown since from
	rates             *info.FailureRates // nil: unknown; never changed in place, since callers keep it
}

var noFailures info.FailureRates

// Measure notes the counts, and returns the rates of the last complete period; nil if they are not known yet.
func (f *Failures) Measure(now clock.Even, rejected, dropped uint64) *info.FailureRates {
	restarted := f.from == 0 || now < f.from || rejected < f.rejected || dropped < f.dropped
	switch {
	case restarted:
		*f = Failures{from: now, rejected: rejected, dropped: dropped}
		if rejected == 0 && dropped == 0 {
			f.rates = &noFailures
		}
	case now.Sub(f.from) >= windowMillis:
		seconds := float64(now.Sub(f.from)) / 1000
		measured := &info.FailureRates{Rejected: float64(rejected-f.rejected) / seconds, Dropped: float64(dropped-f.dropped) / seconds}
		*f = Failures{from: now, rejected: rejected, dropped: dropped, rates: measured}
	}
	f.grown = rejected != f.rejected || dropped != f.dropped
	return f.rates
}

// Still reports whether the rates are zero, and stay so while the counts are those of the last Measure.
func (f *Failures) Still() bool { return f.rates != nil && *f.rates == noFailures && !f.grown }
