package alarms

import (
	"slices"
	"sync"
	"time"
)

// trendPeriods are the periods over which a Trend looks for a filling disk. A disk counts as filling if its free space has fallen in each
// third of some period, so one large file raises no warning. A short period says little about the far future, so each period has its own
// horizon, the furthest time for which it forecasts.
var trendPeriods = []time.Duration{
	30 * time.Second, 90 * time.Second, 5 * time.Minute, 20 * time.Minute, 72 * time.Minute, 6 * time.Hour, 72 * time.Hour,
}

const (
	horizonFactor = 20 // the horizon is this many times the period
	maxHorizon    = 24 * time.Hour
	// Old samples are thinned out until the gap between two is about 1/sampleDensity of their age.
	sampleDensity = 16
)

// DiskSample is a measurement of a disk.
type DiskSample struct {
	At   time.Time
	Free int64
	// Own is the size of the node's own files at the time OwnAt, which is zero if they have never been measured.
	Own   int64
	OwnAt time.Time
}

// DiskForecast is the forecast for a disk that will soon raise the alarm.
type DiskForecast struct {
	Left   time.Duration // time until the alarm
	Period time.Duration // over which the rates were measured
	// Rate is how many bytes a second the free space falls, and OwnRate how many the node's own files grow.
	Rate, OwnRate float64
	OwnKnown      bool
}

// Trend predicts the disk alarm from samples of the free space. It reads no clock, and its methods may be called from any goroutine.
type Trend struct {
	mu      sync.Mutex
	samples []DiskSample // oldest first
}

// Add adds a sample, which must be newer than all others. It drops the samples that the longest period no longer needs, and those whose
// neighbours are close enough together for their age (sampleDensity).
func (t *Trend) Add(s DiskSample) {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := append(t.samples, s)
	kept := all[:0]
	for i, old := range all[:len(all)-1] {
		next := all[i+1].At
		tooOld := s.At.Sub(next) > trendPeriods[len(trendPeriods)-1]
		if !tooOld && (len(kept) == 0 || next.Sub(kept[len(kept)-1].At) > s.At.Sub(next)/sampleDensity) {
			kept = append(kept, old)
		}
	}
	t.samples = append(kept, s)
}

// Forecast predicts when the free space will fall to a limit. It returns false unless that is soon.
func (t *Trend) Forecast(limit int64) (DiskForecast, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, period := range trendPeriods {
		f, falls := t.ratesOver(period)
		if !falls {
			continue
		}
		seconds := float64(t.samples[len(t.samples)-1].Free-limit) / f.Rate
		if seconds > 0 && seconds < min(horizonFactor*period, maxHorizon).Seconds() {
			f.Left = time.Duration(seconds * float64(time.Second))
			return f, true
		}
	}
	return DiskForecast{}, false
}

// ratesOver measures the rates of the last period, if the free space has fallen throughout.
func (t *Trend) ratesOver(period time.Duration) (f DiskForecast, falls bool) {
	if len(t.samples) == 0 {
		return f, false
	}
	last := t.samples[len(t.samples)-1]
	first, slowest := last, 0.0
	// Go back through the thirds of the period, from the newest. first ends as the sample at the period's start.
	for third := range time.Duration(3) {
		at := last.At.Add(-(third + 1) * period / 3)
		i := slices.IndexFunc(t.samples, func(s DiskSample) bool { return s.At.After(at) }) - 1
		if i < 0 || t.samples[i].Free <= first.Free {
			return f, false
		}
		if rate := fallRate(t.samples[i], first); third == 0 || rate < slowest {
			slowest = rate
		}
		first = t.samples[i]
	}
	mean := fallRate(first, last)
	f = DiskForecast{Period: period, Rate: min(mean, 2*slowest)} // capped, so that a burst is not mistaken for the trend
	f.OwnKnown = !first.OwnAt.IsZero() && last.OwnAt.After(first.OwnAt)
	if f.OwnKnown {
		share := float64(last.Own-first.Own) / last.OwnAt.Sub(first.OwnAt).Seconds() / mean
		f.OwnRate = min(max(share, 0), 1) * f.Rate
	}
	return f, true
}

func fallRate(from, to DiskSample) float64 {
	return float64(from.Free-to.Free) / to.At.Sub(from.At).Seconds()
}
