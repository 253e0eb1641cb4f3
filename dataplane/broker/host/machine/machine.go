// Package machine is the interface to the computer on which a node runs, so that tests can simulate its files, connections, clock and
// memory.
//
// Real is the computer itself. Tests that run a whole cluster in one process give each node a machine of its own, whose disk
// fails and whose network breaks when the test wants it.
package machine

import (
	"context"
	"net"
	"runtime/debug"
	"time"

	"github.com/hashicorp/go-hclog"

	"warren/dataplane/base/files/vfs"
	"warren/metadata/raftstore"
)

// Machine is a computer. Its methods may be called from any goroutine.
type Machine interface {
	// Files is the file system that holds the data directory.
	Files() vfs.FS
	// OpenMetadata opens the node's part of the Raft group, which lies in dir.
	OpenMetadata(dir string, log hclog.Logger) (raftstore.Disk, error)
	Listen(ctx context.Context, options net.ListenConfig, network, address string) (net.Listener, error)
	Dial(ctx context.Context, network, address string) (net.Conn, error)
	// Now is what the computer's clock shows. It may be wrong, and be set at any time.
	Now() time.Time
	// BootTime is the time since the computer was started. It goes on while the process is stopped and while the computer
	// sleeps, which time.Now's monotonic reading does not (metadata.md, never two masters).
	BootTime() time.Duration
	// MemoryUsed returns the resident memory of the process, in bytes.
	MemoryUsed() (uint64, error)
	// Usage measures the process for its status. It costs much more than MemoryUsed.
	Usage() Usage
	// ReturnMemory returns free memory to the operating system.
	ReturnMemory()
	// SetGCThreshold sets the memory, in bytes, above which the garbage collector works harder. Where collections are expensive, it may still
	// let up to slack bytes of garbage accumulate. Uncollected returns how many of those bytes MemoryUsed includes.
	SetGCThreshold(bytes int64, slack uint64)
	Uncollected() uint64
}

// OrReal returns m, or this computer if m is nil.
func OrReal(m Machine) Machine {
	if m == nil {
		return Real{}
	}
	return m
}

// IsReal reports whether m is this computer. Only then may a node look at things that Machine does not offer, such as the process's threads
// and environment, because a simulated run must depend on nothing but its seed.
func IsReal(m Machine) bool { return m == Real{} }

// Real is this computer.
type Real struct{}

// Files implements Machine.
func (Real) Files() vfs.FS { return vfs.OS{} }

// OpenMetadata implements Machine.
func (Real) OpenMetadata(dir string, log hclog.Logger) (raftstore.Disk, error) {
	return raftstore.OpenFiles(dir, log)
}

// Listen implements Machine.
func (Real) Listen(ctx context.Context, options net.ListenConfig, network, address string) (net.Listener, error) {
	return options.Listen(ctx, network, address)
}

// Dial implements Machine.
func (Real) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, network, address)
}

// Now implements Machine.
func (Real) Now() time.Time { return time.Now() }

// ReturnMemory implements Machine.
func (Real) ReturnMemory() { debug.FreeOSMemory() }
