package detector

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren/metadata/base/clock"
)

// This file translates [clock.Even] into the cluster's real time, which is the median of the members' wall clocks (docs/design/time.md).
// The leader records each new [clock.Era] in the metadata (NextEra), so that all nodes show the same timestamp for a message, even if one
// machine's clock is wrong.

// eraStep is how far the median of the clocks must move before a new era begins. The nodes' even times can differ by timeTolerance.
const eraStep = 250 * time.Millisecond

// realTime holds the calendar that translates the cluster's even time into real time. An offset is real time minus even time, in
// milliseconds. Readers of the calendar need no lock.
type realTime struct {
	calendar atomic.Pointer[clock.Calendar]

	mu sync.Mutex
	// recorded means that the calendar comes from the metadata. Until then it has one era, which follows the clocks.
	recorded bool
	// median is the median of the members' offsets. measured means that a majority has reported its offsets at the last measurement, and
	// agreed that a majority has done so at least once.
	median           int64
	measured, agreed bool
}

// measure updates the median from told, the offsets that some of the members have reported. A member that has reported none counts as
// unchanged, so that a minority cannot set the time. Until a majority has been heard once, this node's own offset is used. A change below
// eraStep is ignored.
func (r *realTime) measure(told []int64, members int, own int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var before int64 // the offset in force; 0 if there is none yet
	if r.recorded || r.agreed {
		before = r.calendar.Load().Offset()
	}
	r.measured = len(told) > members/2
	switch {
	case r.measured:
		unheard := slices.Repeat([]int64{before}, members-len(told))
		r.median, r.agreed = clock.Median(slices.Concat(told, unheard), before), true
	case !r.agreed:
		r.median = own
	}
	if max(r.median-before, before-r.median) < eraStep.Milliseconds() {
		r.median = before
	}
	if !r.recorded {
		r.calendar.Store(&clock.Calendar{{Offset: r.median}})
	}
}

// compareClocks collects the offsets of the members' clocks from their fresh heartbeats, and updates the median. They count only once this node has
// the cluster's time.
func (d *Detector) compareClocks(members []string) {
	now := d.cfg.Clock()
	own := clock.Reading{Even: d.time.at(now), Real: d.cfg.Wall()}.Offset()
	var told []int64
	d.mu.RLock()
	for _, member := range members {
		if member == d.cfg.Self {
			told = append(told, own)
		} else if p := d.core.peers[member]; d.core.heardRecently(now, member) && p.last.Time != 0 && p.last.Wall != 0 {
			told = append(told, clock.Reading{Even: p.last.Time, Real: p.last.Wall}.Offset())
		}
	}
	d.mu.RUnlock()
	if !d.time.has.Load() {
		told = nil
	}
	d.real.measure(told, len(members), own)
}

// SetCalendar takes the calendar of the metadata.
func (d *Detector) SetCalendar(c clock.Calendar) {
	d.real.mu.Lock()
	defer d.real.mu.Unlock()
	d.real.recorded = len(c) > 0
	if d.real.recorded {
		d.real.calendar.Store(&c)
	}
}

// Calendar translates between Time and real time.
func (d *Detector) Calendar() clock.Calendar { return *d.real.calendar.Load() }

// NextEra says whether the metadata's calendar needs another era, and with which offset.
func (d *Detector) NextEra() (offset int64, due bool) {
	d.compareClocks(d.cfg.Members())
	r := &d.real
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.median, r.measured && (!r.recorded || r.median != d.Calendar().Offset())
}

// ClockAhead returns how far this machine's clock is ahead of the median, or nil while no majority reports its clocks.
func (d *Detector) ClockAhead() *time.Duration {
	d.compareClocks(d.cfg.Members())
	own := clock.Reading{Even: d.Time(), Real: d.cfg.Wall()}.Offset()
	d.real.mu.Lock()
	defer d.real.mu.Unlock()
	if !d.real.measured {
		return nil
	}
	return new(time.Duration(own-d.real.median) * time.Millisecond)
}

// RealTime converts t, which this process got from time.Now, into the cluster's real time. The correction is rounded to whole seconds, so a clock
// that was about right is not corrected, and the answer is the same each time.
func (d *Detector) RealTime(t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	then := d.Calendar().Real(d.Time().Add(-time.Since(t).Milliseconds()))
	wrong := then.Time().Sub(t.Round(0))
	return t.Round(0).Add(wrong.Round(time.Second))
}
