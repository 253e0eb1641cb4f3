package machine

import (
	"os"
	"slices"
	"testing"

	"github.com/prometheus/procfs"
)

func TestThreadsOfThisProcessAreCounted(t *testing.T) {
	threads := Threads()
	if !slices.ContainsFunc(threads, func(thread procfs.Proc) bool { return thread.PID == os.Getpid() }) {
		t.Errorf("the first thread, %d, is not among %v", os.Getpid(), threads)
	}
	if use := ProcessorUse(); use.Run <= 0 || use.Turns <= 0 {
		t.Errorf("the threads have not run: %+v", use)
	}
}
