package machine

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// readBootClock reads the clock that also runs while the machine sleeps. It makes a raw system call, because an ordinary one would wake the
// Go runtime's monitor thread.
func readBootClock(ts *unix.Timespec) error {
	if _, _, errno := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(ts)), 0); errno != 0 {
		return errno
	}
	return nil
}

// MemoryUsed implements Machine.
func (Real) MemoryUsed() (uint64, error) {
	process, err := ownProcess()
	if err != nil {
		return 0, err
	}
	memory, err := process.Statm()
	return memory.ResidentBytes(), err
}
