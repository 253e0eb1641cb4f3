package vitals

import (
	"slices"
	"time"
)

// Bounds are the upper bounds of a Histogram's buckets. One more bucket takes the rest.
var Bounds = [...]time.Duration{
	250 * time.Microsecond, 500 * time.Microsecond, time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond,
	10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond,
	500 * time.Millisecond, time.Second, 2500 * time.Millisecond, 5 * time.Second, 10 * time.Second,
}

// Histogram counts durations. The buckets are not cumulative: each duration counts in exactly one.
type Histogram struct {
	Buckets [len(Bounds) + 1]uint64 `msgpack:"b"`
	Count   uint64                  `msgpack:"n"`
	// Seconds is the sum of the durations. A time.Duration would overflow within days under heavy load.
	Seconds float64 `msgpack:"s"`
}

// Add counts a duration n times.
func (h *Histogram) Add(took time.Duration, n int) {
	bucket, _ := slices.BinarySearch(Bounds[:], took)
	h.Buckets[bucket] += uint64(n)
	h.Count += uint64(n)
	h.Seconds += took.Seconds() * float64(n)
}
