package proc

import (
	"errors"
	"fmt"
	"os"

	"github.com/prometheus/procfs"
)

// Activity counts the write and read system calls of processes, and the context switches of their threads.
type Activity struct{ Writes, Reads, Switches uint64 }

// ActivityOf sums up the Activity of some processes. Threads that have ended are missing from Switches. It fails if a process is gone, or
// if the kernel does not keep these counters.
func ActivityOf(pids []int) (sum Activity, err error) {
	for _, pid := range pids {
		calls, err := read(pid, procfs.Proc.IO)
		if err != nil {
			return sum, err
		}
		sum.Writes += calls.SyscW
		sum.Reads += calls.SyscR
		threads, err := procfs.AllThreads(pid)
		if err != nil {
			return sum, fmt.Errorf("list the threads of process %d: %w", pid, err)
		}
		for _, thread := range threads {
			status, err := thread.NewStatus()
			if err != nil && !errors.Is(err, os.ErrNotExist) {
				return sum, fmt.Errorf("read the counters of thread %d: %w", thread.PID, err)
			}
			sum.Switches += status.TotalCtxtSwitches()
		}
	}
	return sum, nil
}
