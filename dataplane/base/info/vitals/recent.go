package vitals

import (
	"slices"
	"time"
)

const (
	// Period is the time over which one mean is taken.
	Period = 5 * time.Second
	// A Reading covers the last few periods. It justifies a warning only if at least lastingPeriods of them have measurements.
	periods        = 6
	lastingPeriods = 3
)

// Reading is how long something has recently taken. It is the median of several periods' means, so that one stall
// does not count.
type Reading struct {
	Took time.Duration `msgpack:"t"`
	// Periods is the number of periods with measurements. If it is 0, Took is unknown.
	Periods int `msgpack:"p"`
}

// IsSustained reports whether the reading covers enough periods to justify a warning.
func (r Reading) IsSustained() bool { return r.Periods >= lastingPeriods }

// RecentDurations collects durations and computes a Reading from them. The zero value is ready for use. It is not safe for concurrent use.
type RecentDurations struct {
	slots [periods]slot
}

type slot struct {
	period, count int64
	sum           time.Duration
}

func periodOf(now time.Time) int64 { return max(now.Unix(), 0) / int64(Period/time.Second) }

// Add records n operations that each lasted for took.
func (r *RecentDurations) Add(now time.Time, took time.Duration, n int) {
	period := periodOf(now)
	s := &r.slots[period%periods]
	if s.period != period {
		*s = slot{period: period}
	}
	s.count += int64(n)
	s.sum += took * time.Duration(n)
}

// Read returns the reading at a time.
func (r *RecentDurations) Read(now time.Time) Reading {
	means := make([]time.Duration, 0, periods)
	for _, s := range r.slots {
		if age := periodOf(now) - s.period; s.count > 0 && age >= 0 && age < periods {
			means = append(means, s.sum/time.Duration(s.count))
		}
	}
	if len(means) == 0 {
		return Reading{}
	}
	slices.Sort(means)
	return Reading{Took: means[(len(means)-1)/2], Periods: len(means)}
}
