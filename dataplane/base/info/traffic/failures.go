package traffic

import (
	"warren/dataplane/base/info"
	"warren/metadata/base/clock"
)

// Failures turns a queue's counts of rejected and dropped messages into rates. It samples the counts only when the queue's figures are
// requested, so it adds no cost per message. The zero value is ready for use. It is not safe for concurrent use.
type Failures struct {
	from              clock.Even
	rejected, dropped uint64             // the counts at the time from
	countsGrew        bool               // a count has grown since the time from
	rates             *info.FailureRates // nil while unknown; never changed in place, because callers keep the pointer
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
	f.countsGrew = rejected != f.rejected || dropped != f.dropped
	return f.rates
}

// IsIdle reports whether the rates are zero, and will stay zero as long as the counts do not change.
func (f *Failures) IsIdle() bool { return f.rates != nil && *f.rates == noFailures && !f.countsGrew }
