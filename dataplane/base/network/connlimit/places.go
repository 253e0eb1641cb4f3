package connlimit

import (
	"context"
	"net"
	"sync"
	"syscall"
	"time"
)

const (
	// minHold is how long a connection has its place at least. It is short because the line moves by one Set in this time.
	minHold = 250 * time.Millisecond
	// A listener gets one of share descriptors, so that all of them together stay within the quarter that clients leave.
	share = 32
	least = 16
)

// Afford is how many places a listener gets that wants so many: fewer if the process may open few files (ulimit -n).
func Afford(wanted int) int {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return wanted
	}
	return int(min(uint64(wanted), max(files.Cur/share, least)))
}

// Set is the places of one listener. Its methods and those of its places may be called from any goroutine.
type Set struct {
	size int
	left chan struct{} // signalled when a place becomes free

	mu    sync.Mutex
	taken map[*Place]struct{}
}

// Place is that of one connection.
type Place struct {
	set     *Set
	conn    net.Conn
	host    string
	offered time.Time // since when another may have it; zero: it is kept
}

// New makes a Set of so many places.
func New(size int) *Set {
	return &Set{size: size, left: make(chan struct{}, 1), taken: map[*Place]struct{}{}}
}

// Take waits for a place for a connection that was just accepted; the place begins as offered. If none is free, the oldest offered
// connection of the address with the most of them is closed. If ctx ends first, conn is closed and the error is net.ErrClosed.
func (s *Set) Take(ctx context.Context, conn net.Conn) (*Place, error) {
	p := &Place{set: s, conn: conn}
	if tcp, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
		p.host = tcp.IP.String()
	}
	for {
		yielded, wait := s.try(p)
		if yielded != nil {
			_ = yielded.conn.Close() // its reader finds out
		}
		if wait == 0 {
			return p, nil
		}
		select {
		case <-s.left:
		case <-time.After(wait):
		case <-ctx.Done():
			_ = conn.Close() // nothing was said to it
			return nil, net.ErrClosed
		}
	}
}

// try gives p a place, perhaps that of another, or says when to try again.
func (s *Set) try(p *Place) (yielded *Place, wait time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.taken) >= s.size {
		yielded = s.nextToYield()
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

// nextToYield is nil if all places are kept. mu is held.
func (s *Set) nextToYield() (next *Place) {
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

// Keep says that the connection is being served: it does not yield.
func (p *Place) Keep() { p.offer(time.Time{}) }

// Offer says that the node waits for the other end again: the connection may be closed in favour of another.
func (p *Place) Offer() { p.offer(time.Now()) }

func (p *Place) offer(since time.Time) {
	p.set.mu.Lock()
	defer p.set.mu.Unlock()
	p.offered = since
}

// Leave frees the place and leaves the connection as it is. It may be called more than once.
func (p *Place) Leave() {
	p.set.mu.Lock()
	defer p.set.mu.Unlock()
	delete(p.set.taken, p)
	select {
	case p.set.left <- struct{}{}:
	default:
	}
}
