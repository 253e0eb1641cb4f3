package detector

import (
	"sync/atomic"
	"time"
)

// stalls detects that this process was suspended, as by SIGSTOP or a paused virtual machine, for so long that it may have been declared
// down. Such a process wakes with metadata that may be outdated. The type has nothing to do with stalled disks. lastTickAt is the time of
// the last tick, and ended the time at which the last such suspension ended.
type stalls struct{ lastTickAt, ended atomic.Int64 }

// suspendedAt reports whether the last tick is so long before now that this process must have been suspended.
func (d *Detector) suspendedAt(now time.Duration) bool {
	t := &d.cfg.Timing
	return now-time.Duration(d.stalls.lastTickAt.Load()) > max(t.Unreachable/2, t.Interval*3/2)
}

// noteTick records the time of a tick, and whether it ends a suspension.
func (d *Detector) noteTick(now time.Duration) {
	if d.suspendedAt(now) {
		d.stalls.ended.Store(int64(now))
	}
	d.stalls.lastTickAt.Store(int64(now))
}

// AwakeSince returns when, by Now, this process last woke from a suspension during which it may have been declared down, or 0 if it never
// has. It does not wait for the detector's own goroutine to wake, and takes no lock.
func (d *Detector) AwakeSince() time.Duration {
	if now := d.cfg.Clock(); d.suspendedAt(now) {
		return now
	}
	return time.Duration(d.stalls.ended.Load())
}
