// Package receivebuffer bounds the memory in the kernel's receive buffers of many TCP sockets.
//
// Linux enlarges the buffer of a socket that is read quickly, up to net.ipv4.tcp_rmem, and never shrinks it. When the reading stops, as in
// an alarm, the senders fill all those buffers, and a container is charged for them. A small fixed size would slow distant senders, since a
// sender can send only one buffer in each round trip.
//
// So the kernel goes on choosing the sizes, and a [Budget] adds up their growth: the bytes beyond the size with which each socket began.
// Only when that sum exceeds the limit are sockets cut to their shares. A socket's share is proportional to its round trip, so that all
// shares allow the same rate. A socket that was cut gets its size back as its share grows.
package receivebuffer

import (
	"sync"
	"sync/atomic"
	"time"
)

// Socket is the receive buffer of a connection. Sizes are in bytes of the kernel's memory.
type Socket interface {
	// Size returns the present size, or 0 if it is unknown.
	Size() int64
	// RoundTrip returns the shortest round trip that was measured lately.
	RoundTrip() time.Duration
	// Shrink sets the size to at most bytes, and keeps the kernel from changing it. If the sender has already been allowed to send
	// more than would fit, Shrink keeps room for that, allows the sender less from now on, and returns false.
	Shrink(bytes int64) bool
	// Enlarge raises the size to about bytes. With free, the kernel may change the size again. Only the socket's reader may call Enlarge.
	Enlarge(bytes int64, free bool)
}

const (
	// Round trips count as at least nearest and at most farthest, so that no socket takes all shares.
	nearest  = 100 * time.Microsecond
	farthest = 300 * time.Millisecond
	// minCheckBytes is how much a socket is read at least between two checks of its size.
	minCheckBytes = 32 << 10
)

// Budget is the limit on the growth of a set of sockets. Its methods may be called from any goroutine.
type Budget struct {
	limit func() int64

	mu         sync.Mutex
	grown      map[*Account]struct{}
	growth     int64         // of all accounts in grown
	roundTrips time.Duration // their sum over all accounts in grown
}

// NewBudget makes a Budget. limit returns the bytes by which all buffers together may grow.
func NewBudget(limit func() int64) *Budget {
	return &Budget{limit: limit, grown: map[*Account]struct{}{}}
}

// Account is one socket's part of a Budget. A nil Account does nothing.
type Account struct {
	budget  *Budget
	socket  Socket
	initial int64 // the size with which the socket began

	shrinking atomic.Bool // the socket was cut but is not small enough yet, so its reader tries again

	// Only the reader uses these.
	untilCheck int64 // the bytes that are read before the next check
	settled    int64 // the size at the last check, if the socket was not cut then

	// Budget.mu guards the rest.
	growth    int64
	roundTrip time.Duration
	cutFrom   int64 // the size that the kernel had chosen when the socket was cut; 0 while the kernel chooses
	closed    bool
}

// Open returns the Account of a new socket, or nil if the size of its buffer is unknown.
func (b *Budget) Open(socket Socket) *Account {
	size := socket.Size()
	if size == 0 {
		return nil
	}
	return &Account{budget: b, socket: socket, initial: size, untilCheck: minCheckBytes, settled: size}
}

// NoteRead is called by the socket's reader after each read. The kernel enlarges a buffer only if a good part of it is read within one
// round trip, so a check after each eighth of the buffer notices any growth soon.
func (a *Account) NoteRead(bytes int) {
	if a == nil {
		return
	}
	a.untilCheck -= int64(bytes)
	if a.untilCheck > 0 {
		return
	}
	size := a.socket.Size()
	if size != a.settled || a.shrinking.Load() { // the usual check takes no lock
		a.check()
	}
	a.untilCheck = max(size/8, minCheckBytes)
}

// check brings the account and its socket in line with the budget.
func (a *Account) check() {
	b := a.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if a.closed {
		return
	}
	before := a.growth
	switch {
	case a.shrinking.Load():
		a.shrinking.Store(!a.socket.Shrink(min(a.share(), a.initial+a.growth)))
	case a.cutFrom > 0:
		a.restore()
	}
	a.measure()
	if a.growth > before && b.growth > b.limit() {
		for other := range b.grown {
			other.cut()
		}
	}
	a.settled = 0
	if a.cutFrom == 0 {
		a.settled = a.initial + a.growth
	}
}

// measure records the socket's present size. A socket joins the sharing when it first grows. Budget.mu is held.
func (a *Account) measure() {
	b := a.budget
	growth := max(a.socket.Size()-a.initial, 0)
	b.growth += growth - a.growth
	a.growth = growth
	if growth > 0 && a.roundTrip == 0 {
		a.roundTrip = min(max(a.socket.RoundTrip(), nearest), farthest)
		b.roundTrips += a.roundTrip
		b.grown[a] = struct{}{}
	}
}

// share returns the size to which the socket is entitled. The shares leave a quarter of the limit free, so that cuts are rare. Budget.mu is
// held.
func (a *Account) share() int64 {
	shared := float64(a.budget.limit()) * 3 / 4
	return a.initial + int64(shared*float64(a.roundTrip)/float64(a.budget.roundTrips))
}

// cut shrinks a socket that is larger than its share. Budget.mu is held.
func (a *Account) cut() {
	size, share := a.initial+a.growth, a.share()
	if size <= share || a.shrinking.Load() {
		return
	}
	a.cutFrom = max(a.cutFrom, size)
	a.shrinking.Store(!a.socket.Shrink(share))
	a.measure()
}

// restore enlarges a socket that was cut, if its share allows its former size, or clearly more than its present size. Budget.mu is held.
func (a *Account) restore() {
	switch size, share := a.initial+a.growth, a.share(); {
	case share >= a.cutFrom:
		a.socket.Enlarge(a.cutFrom, true)
		a.cutFrom = 0
	case share >= size*3/2:
		a.socket.Enlarge(share, false)
	}
}

// Close gives the socket's share to the other sockets. It may be called from any goroutine.
func (a *Account) Close() {
	if a == nil {
		return
	}
	b := a.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	b.growth -= a.growth
	b.roundTrips -= a.roundTrip
	a.growth, a.roundTrip, a.closed = 0, 0, true
	delete(b.grown, a)
}
