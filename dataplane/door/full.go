package door

import (
	"errors"
	"os"
	"syscall"
	"time"
)

// Shortage is what a door has run out of.
type Shortage int

// The shortages. With each of them, a client that connects waits or is turned away.
const (
	NoShortage Shortage = iota
	ShortOfDescriptors
	ShortOfHandshakes
	ShortOfConnections
	ShortOfMemory
)

// Shortage says why a client that connected now would find no place. It foretells what admit would decide.
func (d *Door) Shortage() Shortage {
	if afford := d.cfg.Memory.Afford; afford != nil && afford(0) != nil {
		return ShortOfMemory
	}
	next := 0
	if d.cfg.MaxDescriptor > 0 {
		next = nextDescriptor(d.cfg.MaxDescriptor)
	}
	switch why := d.crowdedFor(next); {
	case why == nil, d.lobby.canYield(d.cfg.EvictAfter):
		return NoShortage
	case errors.Is(why, errDescriptors):
		return ShortOfDescriptors
	case errors.Is(why, errManyHandshakes):
		return ShortOfHandshakes
	}
	return ShortOfConnections
}

// nextDescriptor is the number that the next socket would get, or one above limit if it would get none.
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

// canYield reports whether evict would find a connection to close.
func (l *lobby) canYield(evictAfter time.Duration) bool {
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
