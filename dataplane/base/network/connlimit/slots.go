package connlimit

import (
	"context"
	"net"
	"sync"
	"syscall"
	"time"
)

const (
	// minHold is how long a connection is safe from eviction after it became idle. It is short because a full Set admits at most as many
	// new connections in this time as it has places.
	minHold = 250 * time.Millisecond
	// A listener gets 1/share of the file descriptors, so that all listeners together stay within the quarter that messaging clients may
	// not use. It gets at least minPlaces.
	share     = 32
	minPlaces = 16
)

// CapToFileLimit returns wanted, or a smaller number of places if the process may open only few files (ulimit -n).
func CapToFileLimit(wanted int) int {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return wanted
	}
	return int(min(uint64(wanted), max(files.Cur/share, minPlaces)))
}

// Set limits the connections of one listener. Each connection occupies a place, its Slot. A connection is busy while it is being served,
// and idle while the node waits for its client. An idle connection may be evicted: closed in favour of a new one. The methods of Set and
// Slot may be called from any goroutine.
type Set struct {
	size       int
	placeFreed chan struct{} // signalled when a place becomes free

	mu    sync.Mutex
	taken map[*Slot]struct{}
}

// Slot is the place of one connection in a Set.
type Slot struct {
	set     *Set
	conn    net.Conn
	host    string
	offered time.Time // since when the connection may be evicted; zero while it is busy
}

// New returns a Set with size places.
func New(size int) *Set {
	return &Set{size: size, placeFreed: make(chan struct{}, 1), taken: map[*Slot]struct{}{}}
}

// Take waits for a place for a newly accepted connection. The connection starts as idle. If no place is free, Take closes the longest idle
// connection of the address that has the most idle ones. If ctx ends first, it closes conn and returns net.ErrClosed.
func (s *Set) Take(ctx context.Context, conn net.Conn) (*Slot, error) {
	p := &Slot{set: s, conn: conn}
	if tcp, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
		p.host = tcp.IP.String()
	}
	for {
		yielded, wait := s.tryPlace(p)
		if yielded != nil {
			_ = yielded.conn.Close() // the goroutine that reads it gets an error
		}
		if wait == 0 {
			return p, nil
		}
		select {
		case <-s.placeFreed:
		case <-time.After(wait):
		case <-ctx.Done():
			_ = conn.Close() // nothing was written to it
			return nil, net.ErrClosed
		}
	}
}

// tryPlace gives p a place, and returns the connection that it has evicted for p, if any. If it cannot, it returns how long to wait before the
// next attempt.
func (s *Set) tryPlace(p *Slot) (yielded *Slot, wait time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.taken) >= s.size {
		yielded = s.nextToEvict()
		if yielded == nil {
			return nil, minHold
		}
		wait = minHold - time.Since(yielded.offered)
		if wait > 0 {
			return nil, wait
		}
		delete(s.taken, yielded)
	}
	p.offered, s.taken[p] = time.Now(), struct{}{}
	return yielded, 0
}

// nextToEvict chooses the place to evict, or returns nil if all connections are busy. The caller holds mu.
func (s *Set) nextToEvict() (next *Slot) {
	offers, most := map[string]int{}, 0
	for p := range s.taken {
		if !p.offered.IsZero() {
			offers[p.host]++
			most = max(most, offers[p.host])
		}
	}
	for p := range s.taken {
		if !p.offered.IsZero() && offers[p.host] == most && (next == nil || p.offered.Before(next.offered)) {
			next = p
		}
	}
	return next
}

// MarkBusy marks the connection as being served, so that it is not evicted.
func (p *Slot) MarkBusy() { p.setOffered(time.Time{}) }

// MarkIdle marks the connection as waiting for its client, so that it may be closed in favour of another.
func (p *Slot) MarkIdle() { p.setOffered(time.Now()) }

func (p *Slot) setOffered(since time.Time) {
	p.set.mu.Lock()
	defer p.set.mu.Unlock()
	p.offered = since
}

// Release frees the place without closing the connection. It may be called more than once.
func (p *Slot) Release() {
	p.set.mu.Lock()
	defer p.set.mu.Unlock()
	delete(p.set.taken, p)
	select {
	case p.set.placeFreed <- struct{}{}:
	default:
	}
}
