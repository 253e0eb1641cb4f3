package broker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/broker/host/machine"
	"warren/metadata/raftstore"
)

// network connects computers in memory. What is sent to or from one that is cut off waits.
type network struct {
	mu        sync.Mutex
	listeners map[string]*listener
	cut       atomic.Value // the name of a computer
}

func (w *network) passes(from, to string) bool {
	cut := w.cut.Load()
	return from == to || cut != from && cut != to
}

type listener struct {
	arrived chan net.Conn
	closed  context.Context
	close   context.CancelFunc
}

func (l *listener) Addr() net.Addr { return &net.TCPAddr{} }
func (l *listener) Close() error   { l.close(); return nil }

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.arrived:
		return c, nil
	case <-l.closed.Done():
		return nil, net.ErrClosed
	}
}

// socket takes writes after the other end has closed, as TCP does at first. Otherwise a heartbeat could fail before the reason for the close is read.
type socket struct{ net.Conn }

func (s socket) Write(b []byte) (int, error) {
	n, err := s.Conn.Write(b)
	if errors.Is(err, io.ErrClosedPipe) {
		return len(b), nil
	}
	return n, err
}

// carry copies one direction of a connection. It has a buffer, as TCP has: both ends of the protocols may write before they read.
func carry(to, from net.Conn, passes func() bool) {
	packets := make(chan []byte, 256)
	go func() {
		defer close(packets)
		for buf := make([]byte, 4096); ; {
			n, err := from.Read(buf)
			if err != nil {
				return
			}
			if n > 0 {
				packets <- slices.Clone(buf[:n])
			}
		}
	}()
	defer to.Close()
	for {
		packet, open := <-packets
		for !passes() {
			time.Sleep(100 * time.Millisecond)
		}
		if !open {
			return
		}
		_, _ = to.Write(packet) // lost if nobody reads any more
	}
}

// computer is a machine.Machine in memory.
type computer struct {
	name     string
	net      *network
	disk     *memfs.FS
	metadata metadataDisk
	memory   atomic.Uint64
}

type metadataDisk struct {
	*raft.InmemStore
	*raft.InmemSnapshotStore
}

func (metadataDisk) Applied(uint64) error { return nil }
func (metadataDisk) Upgrade()             {}

func (metadataDisk) Close() error { return nil }

// format gives the computer an empty disk.
func (c *computer) format() {
	c.disk, c.metadata = memfs.New(), metadataDisk{raft.NewInmemStore(), raft.NewInmemSnapshotStore()}
}

func (c *computer) Files() vfs.FS                { return sparse{c.disk} }
func (c *computer) Now() time.Time               { return time.Now() }
func (c *computer) BootTime() time.Duration      { return time.Since(time.Unix(0, 0)) }
func (c *computer) MemoryUsed() (uint64, error)  { return c.memory.Load(), nil }
func (c *computer) Usage() machine.Usage         { return machine.Usage{} }
func (c *computer) ReturnMemory()                {}
func (c *computer) SetGCThreshold(int64, uint64) {}
func (c *computer) Uncollected() uint64          { return 0 }

func (c *computer) OpenMetadata(string, hclog.Logger) (raftstore.Disk, error) { return c.metadata, nil }

func (c *computer) Listen(_ context.Context, _ net.ListenConfig, _, address string) (net.Listener, error) {
	address = c.name + address[strings.LastIndex(address, ":"):]
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if l := c.net.listeners[address]; l != nil && l.closed.Err() == nil {
		return nil, fmt.Errorf("listen on %s: %w", address, syscall.EADDRINUSE)
	}
	l := &listener{arrived: make(chan net.Conn)}
	l.closed, l.close = context.WithCancel(context.Background())
	c.net.listeners[address] = l
	return l, nil
}

func (c *computer) Dial(ctx context.Context, _, address string) (net.Conn, error) {
	from := c.name
	to, _, _ := strings.Cut(address, ":")
	passes := func() bool { return c.net.passes(from, to) }
	c.net.mu.Lock()
	l := c.net.listeners[address]
	c.net.mu.Unlock()
	if !passes() {
		return nil, syscall.EHOSTUNREACH
	} else if l == nil {
		return nil, syscall.ECONNREFUSED
	}
	here, near := net.Pipe()
	far, there := net.Pipe()
	select {
	case l.arrived <- there:
		go carry(far, near, passes)
		go carry(near, far, passes)
		return here, nil
	case <-l.closed.Done():
		return nil, syscall.ECONNREFUSED
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// sparse is a disk that reserves no room ahead, which would take most of the tests' time and memory.
type sparse struct{ *memfs.FS }

type sparseFile struct{ vfs.File }

func (s sparse) Create(path string) (vfs.File, error) {
	f, err := s.FS.Create(path)
	return sparseFile{f}, err
}

func (sparseFile) Allocate(int64) error { return errors.ErrUnsupported }
