package machine

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// readBootClock reads the clock that also runs while the machine sleeps, which CLOCK_MONOTONIC does on this system.
func readBootClock(ts *unix.Timespec) error { return unix.ClockGettime(unix.CLOCK_MONOTONIC, ts) }

// MemoryUsed implements Machine. It counts only the memory that Go's runtime holds.
func (Real) MemoryUsed() (uint64, error) {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.Sys - m.HeapReleased, nil
}
