package machine

import (
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// The boot-time clock, which keeps running while the computer sleeps, costs a system call, and every batch of every queue reads it. Go's
// own clocks cost none. The boot-time clock gains on the monotonic clock only during a sleep, and then the wall clock gains as much. So the
// boot time is derived from the monotonic clock, and read anew only when the wall clock's lead has changed.

// clockSlack is by how much two readings of the wall clock's lead may differ without a sleep between them.
const clockSlack = 100 * time.Microsecond

// bootClock derives the boot-time clock from the monotonic one.
type bootClock struct {
	read    func() time.Duration
	offsets atomic.Pointer[offsets]
}

// offsets holds how far the wall clock and the boot-time clock are ahead of the monotonic clock.
type offsets struct{ wall, boot time.Duration }

// at returns the boot time. now reads the wall clock and the monotonic one.
func (c *bootClock) at(now func() (wall, monotonic time.Duration)) time.Duration {
	for {
		known := c.offsets.Load()
		wall, monotonic := now()
		if known != nil && (wall-monotonic-known.wall).Abs() < clockSlack {
			return monotonic + known.boot
		}
		boot := c.read()
		wallAfter, after := now()
		// The offsets are stored only if the readings before and after the system call are close in time, and show the same lead of the
		// wall clock.
		if after-monotonic >= clockSlack || (wallAfter-after-wall+monotonic).Abs() >= clockSlack {
			return boot // the readings lie too far apart to be compared
		}
		next := &offsets{wall - monotonic, boot - after}
		if known != nil {
			next.boot = max(next.boot, known.boot) // the clock never goes back
		}
		c.offsets.CompareAndSwap(known, next)
	}
}

var (
	processBegan  = time.Now()
	realBootClock = bootClock{read: func() time.Duration {
		var ts unix.Timespec
		if err := readBootClock(&ts); err != nil {
			// The clock has existed since Linux 2.6.39, and no lease can be timed without it.
			panic("read the boot-time clock: " + err.Error())
		}
		return time.Duration(ts.Nano())
	}}
)

// BootTime implements Machine.
func (Real) BootTime() time.Duration {
	return realBootClock.at(func() (wall, monotonic time.Duration) {
		now := time.Now()
		return time.Duration(now.UnixNano()), now.Sub(processBegan)
	})
}
