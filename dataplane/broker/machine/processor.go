package machine

import (
	"fmt"
	"os"
	"runtime"
	"time"

	"warren/dataplane/cgroup"
	"warren/dataplane/vitals"
)

// ProcessorUse is what this computer has counted for the process. Only Linux tells.
func ProcessorUse() vitals.ProcessorUse {
	limits := cgroup.Throttled(os.DirFS("/"))
	u := vitals.ProcessorUse{
		Processors: runtime.GOMAXPROCS(0), Throttled: limits.Stopped, ThrottledPeriods: limits.Periods, ThrottledQuota: limits.Quota,
	}
	threads, _ := os.ReadDir("/proc/self/task")
	for _, thread := range threads {
		text, _ := os.ReadFile("/proc/self/task/" + thread.Name() + "/schedstat") // it may have ended
		var run, waited, turns int64
		if _, err := fmt.Sscan(string(text), &run, &waited, &turns); err == nil {
			u.Run += time.Duration(run)
			u.Waited += time.Duration(waited)
			u.Turns += turns
		}
	}
	return u
}
