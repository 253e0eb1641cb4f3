package machine

import (
	"os"
	"runtime"
	"time"

	"github.com/prometheus/procfs"

	"warren/dataplane/base/info/vitals"
	"warren/dataplane/base/memory/cgroup"
)

// ProcessorUse returns the processor time, scheduling delay and throttling that this computer has counted for the process. Only Linux
// provides them.
func ProcessorUse() vitals.ProcessorUse {
	limits := cgroup.Throttled(os.DirFS("/"))
	u := vitals.ProcessorUse{
		Processors: runtime.GOMAXPROCS(0), Throttled: limits.Stopped, ThrottledPeriods: limits.Periods, ThrottledQuota: limits.Quota,
	}
	for _, thread := range Threads() {
		if stat, err := thread.Schedstat(); err == nil { // the thread may have ended
			u.Run += time.Duration(stat.RunningNanoseconds)
			u.Waited += time.Duration(stat.WaitingNanoseconds)
			u.Turns += int64(stat.RunTimeslices)
		}
	}
	return u
}

// Threads returns the threads of this process, or none on a system without /proc.
func Threads() procfs.Procs {
	process, err := ownProcess()
	if err != nil {
		return nil
	}
	threads, _ := procfs.AllThreads(process.PID)
	return threads
}
