package locate

import "golang.org/x/sys/unix"

// zombie is the state of a process that has ended, and that its parent has not waited for (SZOMB in sys/proc.h).
const zombie = 5

// readProcStat asks the kernel for a process's start time, in microseconds since 1970, and whether the process has ended.
func readProcStat(pid int) (start uint64, ended bool, err error) {
	about, err := unix.SysctlKinfoProc("kern.proc.pid", pid)
	if err != nil {
		return 0, false, err
	}
	return uint64(about.Proc.P_starttime.Nano() / 1000), about.Proc.P_stat == zombie, nil
}
