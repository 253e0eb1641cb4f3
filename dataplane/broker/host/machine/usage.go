package machine

import (
	"os"
	"runtime"
	"strings"
	"sync"
	"syscall"

	"github.com/prometheus/procfs"
)

// ownProcess finds this process in /proc. It does so once, because the alarms read the process's memory several times a second.
var ownProcess = sync.OnceValues(procfs.Self)

// Usage is the resources that a process uses on its computer.
type Usage struct {
	PID, Processors int
	Goroutines      uint64
	// Files counts the open descriptors, including the Sockets. FileLimit is ulimit -n.
	Files, Sockets, FileLimit uint64
	// The parts of the memory that Go's runtime holds, in bytes.
	HeapInUse, HeapIdle, Stacks, Runtime uint64
}

// Usage implements Machine.
func (Real) Usage() Usage {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	u := Usage{
		PID: os.Getpid(), Processors: runtime.GOMAXPROCS(0), Goroutines: uint64(runtime.NumGoroutine()),
		HeapInUse: m.HeapInuse, HeapIdle: m.HeapIdle - m.HeapReleased,
		Stacks: m.StackInuse, Runtime: m.Sys - m.HeapSys - m.StackInuse,
	}
	if process, err := ownProcess(); err == nil {
		u.Files, u.Sockets = openFiles(process)
	}
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err == nil {
		u.FileLimit = files.Cur
	}
	return u
}

// openFiles counts the descriptors of a process, and those of them that are sockets.
func openFiles(process procfs.Proc) (files, sockets uint64) {
	targets, _ := process.FileDescriptorTargets()
	for _, target := range targets {
		if strings.HasPrefix(target, "socket:") {
			sockets++
		}
	}
	return uint64(len(targets)), sockets
}
