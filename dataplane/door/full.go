package door

import (
	"errors"
	"os"
	"syscall"
	"time"
)

// Shortage names the resource whose lack keeps a door from accepting connections.
type Shortage int

// The shortages. With each of them, a client that connects waits or is turned away.
const (
	NoShortage Shortage = iota
	ShortOfDescriptors
	ShortOfHandshakes
	ShortOfConnections
	ShortOfMemory
)

// Shortage says which limit a client would meet if it connected now. A node's probe uses it to report that the node would turn clients
// away. It predicts the decisions of Acceptor.admit and of the memory check in Client.Open, and changes nothing.
func (d *Acceptor) Shortage() Shortage {
	if checkMemory := d.cfg.Memory.CheckHeadroom; checkMemory != nil && checkMemory(0) != nil {
		return ShortOfMemory
	}
	next := 0
	if d.cfg.MaxDescriptor > 0 {
		next = nextDescriptor(d.cfg.MaxDescriptor)
	}
	// A limit that is reached is no shortage if a silent connection can be closed to make room.
	switch why := d.limitReachedAt(next); {
	case why == nil, d.pendingLogins.canEvict(d.cfg.EvictAfter):
		return NoShortage
	case errors.Is(why, errDescriptors):
		return ShortOfDescriptors
	case errors.Is(why, errManyHandshakes):
		return ShortOfHandshakes
	}
	return ShortOfConnections
}

// nextDescriptor returns the number that the next socket would get, by opening and closing a file. It returns limit+1 if no
// descriptor is left, and 0 if it cannot tell.
func nextDescriptor(limit int) int {
	fd, err := syscall.Open(os.DevNull, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
		return limit + 1
	} else if err != nil {
		return 0
	}
	_ = syscall.Close(fd) // nothing was written
	return fd
}

// canEvict reports whether a host with the most pending connections has one that has been silent for evictAfter, and that evict
// could therefore close.
func (l *pendingLogins) canEvict(evictAfter time.Duration) bool {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	most := 0
	for _, n := range l.byHost {
		most = max(most, n)
	}
	for c, host := range l.conns {
		if l.byHost[host] == most && c.silent(now) >= evictAfter {
			return true
		}
	}
	return false
}
