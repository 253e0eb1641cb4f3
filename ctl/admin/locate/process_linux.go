package locate

import "github.com/prometheus/procfs"

// readProcStat reads a process's start time, in clock ticks since the boot, and whether it has ended (proc(5)). A killed process whose first
// thread is a zombie has not ended while it has other threads, because its files and ports are still open.
func readProcStat(pid int) (start uint64, ended bool, err error) {
	process, err := procfs.NewProc(pid)
	if err != nil {
		return 0, false, err
	}
	s, err := process.Stat()
	return s.Starttime, s.State == "X" || (s.State == "Z" && s.NumThreads <= 1), err
}
