package simulation

import (
	"net"
	"slices"
)

// The simulated nodes share one heap, so a node's memory cannot be measured. A history says instead what a node holds.

// idleMemory is how many bytes a node uses without messages.
const idleMemory = 64 << 20

// memoryHolder tells how many bytes a node holds for one purpose.
type memoryHolder struct{ bytes func() int64 }

// holdMemory counts the result of bytes as memory of the machine's processes, until release is called.
func (m *Machine) holdMemory(bytes func() int64) (release func()) {
	holder := &memoryHolder{bytes}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.holders = append(m.holders, holder)
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.holders = slices.DeleteFunc(slices.Clone(m.holders), func(h *memoryHolder) bool { return h == holder })
	}
}

func (m *Machine) memoryUsed() uint64 {
	m.mu.Lock()
	holders := m.holders
	m.mu.Unlock()
	used := idleMemory + m.ballast.Load()
	for _, h := range holders {
		used += uint64(max(0, h.bytes()))
	}
	return used
}

// bytesSentFrom divides the bytes that the process has sent on its connection with this local address into those that the peer has read,
// and the others. Both are 0 once the connection is closed.
func (p *process) bytesSentFrom(local net.Addr) (read, unread int64) {
	var out *pipe
	p.mu.Lock()
	for c := range p.conns {
		if c.LocalAddr() == local {
			out = c.out
		}
	}
	p.mu.Unlock()
	if out == nil {
		return 0, 0
	}
	out.net.mu.Lock()
	defer out.net.mu.Unlock()
	for _, q := range out.packets {
		unread += int64(len(q.data))
	}
	return int64(out.bytes) - unread, unread
}
