package detector

import (
	"sync/atomic"
	"time"
)

// stalls remembers when this process last stood still for so long that it may have been declared down.
type stalls struct{ ticked, ended atomic.Int64 }

func (d *Detector) stalledAt(now time.Duration) bool {
	t := &d.cfg.Timing
	return now-time.Duration(d.stalls.ticked.Load()) > max(t.Unreachable/2, t.Interval*3/2)
}

func (d *Detector) noteTick(now time.Duration) {
	if d.stalledAt(now) {
		d.stalls.ended.Store(int64(now))
	}
	d.stalls.ticked.Store(int64(now))
}

// AwakeSince is when, by Now, this process last woke from a stall in which the others may have declared it down; 0: never.
// It does not wait for the detector's own goroutine to wake, and takes no lock.
func (d *Detector) AwakeSince() time.Duration {
	if now := d.cfg.Clock(); d.stalledAt(now) {
		return now
	}
	return time.Duration(d.stalls.ended.Load())
}
