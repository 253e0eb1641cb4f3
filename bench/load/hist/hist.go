package hist

import (
	"slices"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// longest is the greatest duration that has a bucket; longer ones count as this one. With it, a Hist takes 37 kB.
const longest = time.Hour

// Hist counts durations with a relative error below one percent. The zero Hist is empty and ready. It is not safe for concurrent use; merge
// several with Add.
type Hist struct {
	counts *hdrhistogram.Histogram // made at the first use
	max    time.Duration           // exact, unlike the histogram's
}

func (h *Hist) histogram() *hdrhistogram.Histogram {
	if h.counts == nil {
		const significantDigits = 2
		h.counts = hdrhistogram.New(1, int64(longest), significantDigits)
	}
	return h.counts
}

// Record counts d; a negative one counts as zero.
func (h *Hist) Record(d time.Duration) {
	_ = h.histogram().RecordValue(int64(min(max(d, 0), longest))) // only a value out of range is refused
	h.max = max(h.max, d)
}

// Add adds what other counted.
func (h *Hist) Add(other *Hist) {
	if other.counts != nil {
		h.histogram().Merge(other.counts)
		h.max = max(h.max, other.max)
	}
}

// Count is how many were recorded.
func (h *Hist) Count() uint64 { return uint64(h.histogram().TotalCount()) }

// Max is the longest one, exactly.
func (h *Hist) Max() time.Duration { return h.max }

// Quantile returns the duration that the share q (0 to 1) of the recorded values does not exceed, or 0 if nothing was recorded.
func (h *Hist) Quantile(q float64) time.Duration {
	return min(time.Duration(h.histogram().ValueAtPercentile(100*q)), h.max)
}

// Series keeps the worst value that was seen in each slice of time. It is not safe for concurrent use.
type Series struct {
	start time.Time
	slice time.Duration
	worst []time.Duration
}

// maxSlices bounds a Series: later values count into its last slice.
const maxSlices = 1 << 18

// NewSeries makes a series of slices of that length from start on.
func NewSeries(start time.Time, slice time.Duration) *Series {
	return &Series{start: start, slice: slice}
}

// Record adds the duration d, measured at that time.
func (s *Series) Record(at time.Time, d time.Duration) {
	i := min(max(int(at.Sub(s.start)/s.slice), 0), maxSlices-1)
	for len(s.worst) <= i {
		s.worst = append(s.worst, 0)
	}
	s.worst[i] = max(s.worst[i], d)
}

// Clone is a copy that shares nothing with s.
func (s *Series) Clone() *Series {
	return &Series{start: s.start, slice: s.slice, worst: slices.Clone(s.worst)}
}

// Point is one slice of a Series.
type Point struct {
	At    time.Duration // from the series' start
	Worst time.Duration
}

// Points are the slices in which something was recorded.
func (s *Series) Points() []Point {
	var out []Point
	for i, w := range s.worst {
		if w > 0 {
			out = append(out, Point{At: time.Duration(i) * s.slice, Worst: w})
		}
	}
	return out
}

// Add merges other, which has the same start and slice.
func (s *Series) Add(other *Series) {
	for i, w := range other.worst {
		if w > 0 {
			s.Record(s.start.Add(time.Duration(i)*s.slice), w)
		}
	}
}
