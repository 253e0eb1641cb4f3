package simulation

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/broker/host/machine"
	"warren/metadata/raftstore"
)

// errKilled answers everything that a killed process still asks for.
var errKilled = errors.New("the process was killed")

// Machine is a computer: it has a name, a disk and a clock, and runs processes one after the other or at the same time.
type Machine struct {
	Name string
	net  *network
	disk *Disk

	on      bool          // guarded by network.mu
	sent    int64         // bytes that it has sent; guarded by network.mu
	ballast atomic.Uint64 // memory that its processes use beyond the usual
	ahead   atomic.Int64  // by how many nanoseconds its clock is wrong

	mu        sync.Mutex
	listeners map[string]*listener
	running   map[*process]struct{}
	holders   []*memoryHolder
	port      int
	clock     func() time.Duration
}

// machine adds a computer that is on.
func (n *network) machine(name string, disk *Disk) *Machine {
	start := time.Now()
	m := &Machine{
		Name: name, net: n, disk: disk, on: true, listeners: map[string]*listener{}, running: map[*process]struct{}{}, port: 32768,
		clock: func() time.Duration { return time.Since(start) + time.Hour },
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hosts[name] = m
	return m
}

func (m *Machine) nextPort() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.port++
	if m.port > 60999 {
		m.port = 32769
	}
	return m.port
}

func (m *Machine) listener(addr string) *listener {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.listeners[addr]
}

func (m *Machine) unlisten(l *listener) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.listeners[string(l.addr)] == l {
		delete(m.listeners, string(l.addr))
	}
}

// start makes a process.
func (m *Machine) start() *process {
	p := &process{on: m, conns: map[*conn]struct{}{}, end: make(chan struct{})}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.running[p] = struct{}{}
	return p
}

// powerOff ends all processes without a word to anybody; what was not synced is lost as the disk picks.
func (m *Machine) powerOff() {
	m.net.mu.Lock()
	m.on = false
	m.net.mu.Unlock()
	m.mu.Lock()
	running := make([]*process, 0, len(m.running))
	for p := range m.running {
		running = append(running, p)
	}
	m.mu.Unlock()
	for _, p := range running {
		p.kill(false)
	}
	m.disk.powerFailure()
}

// powerOn makes the machine answer again.
func (m *Machine) powerOn() {
	m.net.mu.Lock()
	defer m.net.mu.Unlock()
	m.on = true
	for other := range m.net.hosts {
		m.net.resume(time.Second, m.net.path(other, m.Name))
	}
}

// process is what a node runs in: a machine.Machine for the time of one process. Killed, it changes nothing any more: what its goroutines
// still ask for fails.
type process struct {
	on  *Machine
	end chan struct{} // closed when it is killed

	mu    sync.Mutex
	dead  bool
	conns map[*conn]struct{}
	owned []*listener
}

func (p *process) alive() bool { return !isDone(p.end) }

// kill ends the process at once. The system closes its connections, so that the others hear of it, unless the machine is off.
func (p *process) kill(told bool) {
	p.mu.Lock()
	if p.dead {
		p.mu.Unlock()
		return
	}
	p.dead = true
	close(p.end)
	conns, owned := p.conns, p.owned
	p.conns = nil
	p.mu.Unlock()
	for _, l := range owned {
		_ = l.Close()
	}
	for c := range conns {
		if told {
			c.once.Do(func() { c.end(c.closeReason()) })
		} else {
			c.drop()
		}
	}
	p.on.disk.release(p)
	p.on.mu.Lock()
	delete(p.on.running, p)
	p.on.mu.Unlock()
}

func (p *process) adopt(c *conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dead {
		return false
	}
	p.conns[c] = struct{}{}
	return true
}

func (p *process) forget(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns, c)
}

// Files implements machine.Machine.
func (p *process) Files() vfs.FS { return files{p.on.disk.mem, p.on.disk, p} }

// OpenMetadata implements machine.Machine.
func (p *process) OpenMetadata(dir string, _ hclog.Logger) (raftstore.Disk, error) {
	return openMetadata(p, dir)
}

// Listen implements machine.Machine.
func (p *process) Listen(_ context.Context, _ net.ListenConfig, _, at string) (net.Listener, error) {
	_, port, err := net.SplitHostPort(at)
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", at, err)
	}
	l := &listener{of: p, addr: address(net.JoinHostPort(p.on.Name, port)), queue: make(chan *conn, 128), done: make(chan struct{})}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dead {
		return nil, errKilled
	}
	p.on.mu.Lock()
	defer p.on.mu.Unlock()
	if p.on.listeners[string(l.addr)] != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: l.addr, Err: syscall.EADDRINUSE}
	}
	p.on.listeners[string(l.addr)] = l
	p.owned = append(p.owned, l)
	return l, nil
}

// Dial implements machine.Machine.
func (p *process) Dial(ctx context.Context, _, addr string) (net.Conn, error) {
	return p.on.net.dial(ctx, p, addr)
}

// Now implements machine.Machine.
func (p *process) Now() time.Time { return time.Now().Add(time.Duration(p.on.ahead.Load())) }

// BootTime implements machine.Machine.
func (p *process) BootTime() time.Duration { return p.on.clock() }

// MemoryUsed implements machine.Machine.
func (p *process) MemoryUsed() (uint64, error) { return p.on.memoryUsed(), nil }

// Usage implements machine.Machine.
func (p *process) Usage() machine.Usage {
	return machine.Usage{PID: 1, Processors: 1, FileLimit: 1 << 20, HeapInUse: p.on.memoryUsed()}
}

// ReturnMemory implements machine.Machine.
func (p *process) ReturnMemory() {}

// SetGCThreshold implements machine.Machine.
func (p *process) SetGCThreshold(int64, uint64) {}

// Uncollected implements machine.Machine.
func (p *process) Uncollected() uint64 { return 0 }
