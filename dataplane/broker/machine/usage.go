package machine

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
)

// Usage is what a process takes of its computer.
type Usage struct {
	PID, Processors int
	Goroutines      uint64
	// Files are the open descriptors, of which Sockets are a part. FileLimit is ulimit -n.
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
	u.Files, u.Sockets = openFiles("/proc/self/fd")
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err == nil {
		u.FileLimit = files.Cur
	}
	return u
}

// openFiles counts the descriptors in a directory of /proc, and those of them that are sockets.
func openFiles(dir string) (files, sockets uint64) {
	open, err := os.ReadDir(dir)
	if err != nil {
		return 0, 0
	}
	for _, e := range open {
		if to, err := os.Readlink(filepath.Join(dir, e.Name())); err == nil && strings.HasPrefix(to, "socket:") {
			sockets++
		}
	}
	return uint64(len(open)), sockets
}
