// Package receivebuffer bounds the memory in the kernel's receive buffers of many TCP sockets.
//
// Linux enlarges the buffer of a socket that is read quickly, up to net.ipv4.tcp_rmem. When the reading stops, as in an alarm, the senders
// fill all those buffers, and a container is charged for them. A small fixed size would slow distant senders, since a sender can send only
// one window in each round trip. Nor can a buffer be made smaller afterwards: the kernel would drop data that the sender was allowed to
// send, and the sender would back off for up to two minutes.
//
// So a [Budget] decides each growth before it happens. A socket begins locked: the kernel cannot change its size. When its traffic needs
// more, the socket is handed back to the kernel, as long as the growth of all buffers stays within the limit. Beyond the limit, a socket that
// grows is locked again, and the Budget enlarges a buffer only up to its share of a reserve. Shares are proportional to the round trips, so
// that all of them allow the same rate. Since nothing is taken back, the sum of the shares can exceed the reserve, but only by the logarithm
// of the number of sockets.
//
// Busy sockets stay unlocked where possible, because a full buffer that is locked drops a packet now and then.
package receivebuffer

import (
	"sync"
	"time"
)

// Socket is the receive buffer of a connection. A size is in bytes of the kernel's memory, and a window in bytes of payload.
type Socket interface {
	// TakeOver keeps the kernel from changing the size. It returns false if that is impossible, or if the size was fixed already.
	TakeOver() bool
	// HandBack lets the kernel change the size again.
	HandBack()
	// Size returns the present size.
	Size() int64
	// Traffic returns the most bytes that were read within one round trip, or the unread bytes if those are more. It also returns the shortest
	// round trip that was measured lately.
	Traffic() (perRoundTrip int64, roundTrip time.Duration)
	// Enlarge makes room for a window.
	Enlarge(window int64)
}

const (
	// sizePerWindow is how many bytes of a buffer one byte of its window is expected to take.
	sizePerWindow = 2
	// windowPerTraffic is how many times a window is larger than the traffic of a round trip. That leaves room for a sender in TCP's
	// slow start, which doubles its rate in each round trip.
	windowPerTraffic = 3
	// Round trips count as at least nearest and at most farthest, so that no socket takes all shares.
	nearest  = 100 * time.Microsecond
	farthest = 300 * time.Millisecond
	// minRoundTrips is the least by which the reserve is divided, so that the first near sockets leave enough for a distant one.
	minRoundTrips = 50 * time.Millisecond
	// firstStep is the growth that is counted at least for an unlocked socket, since the kernel may add so much before the next check.
	firstStep = 4 << 20
	// minCheckBytes is how much a socket is read at least between two checks of its traffic.
	minCheckBytes = 32 << 10
)

// Budget is the limit on the growth of a set of sockets. Its methods may be called from any goroutine.
type Budget struct {
	limit func() int64

	mu         sync.Mutex
	growth     int64         // the bytes beyond the sizes with which the sockets began
	roundTrips time.Duration // the sum over the sockets that have asked for a share
}

// NewBudget makes a Budget. limit returns the bytes by which all buffers together grow freely. The reserve is half as large.
func NewBudget(limit func() int64) *Budget { return &Budget{limit: limit} }

// Account is one socket's part of a Budget. A nil Account does nothing.
type Account struct {
	budget  *Budget
	socket  Socket
	initial int64 // the size with which the socket began

	// Only the reader uses these.
	untilCheck int64 // the bytes that are read before the next check
	window     int64 // the window for which the buffer has room
	size       int64 // the size at the last check

	// Budget.mu guards the rest.
	growth    int64
	roundTrip time.Duration // 0 until the socket asks for a share
	closed    bool
	unlocked  bool // the kernel chooses the size; only the reader changes this field
}

// Open returns the Account of a new socket, or nil if the socket's size cannot be controlled.
func (b *Budget) Open(socket Socket) *Account {
	if !socket.TakeOver() {
		return nil
	}
	size := socket.Size()
	return &Account{budget: b, socket: socket, initial: size, untilCheck: minCheckBytes, window: size / sizePerWindow, size: size}
}

// NoteRead is called by the socket's reader after each read. It enlarges the buffer if the traffic needs that, and the budget allows it.
func (a *Account) NoteRead(bytes int) {
	if a == nil {
		return
	}
	a.untilCheck -= int64(bytes)
	if a.untilCheck > 0 {
		return
	}
	if a.unlocked {
		a.followKernel()
	} else if traffic, roundTrip := a.socket.Traffic(); a.isClearlyMore(windowPerTraffic * traffic) {
		a.grow(windowPerTraffic*traffic, roundTrip)
	}
	a.untilCheck = max(a.window/8, minCheckBytes)
}

// followKernel counts the growth of an unlocked socket, and locks the socket if that growth has exceeded the limit.
func (a *Account) followKernel() {
	size := a.socket.Size()
	if size <= a.size {
		return
	}
	a.size, a.window = size, size/sizePerWindow
	b := a.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if a.count(size-a.initial) && b.growth > b.limit() {
		a.socket.TakeOver()
		a.unlocked = false
	}
}

// count raises the growth that is counted for the socket, and reports whether it was less before. Budget.mu is held.
func (a *Account) count(growth int64) bool {
	if a.closed || growth <= a.growth {
		return false
	}
	a.budget.growth += growth - a.growth
	a.growth = growth
	return true
}

// SetPaused says whether the socket's reader has stopped for long, as in an alarm. The kernel has the buffer meanwhile. Without reads it
// enlarges the buffer only if the window that it has granted takes more memory than expected, and with a locked size it would drop those
// data instead. SetPaused may be called from any goroutine.
func (a *Account) SetPaused(paused bool) {
	if a == nil {
		return
	}
	a.budget.mu.Lock()
	defer a.budget.mu.Unlock()
	if paused {
		a.socket.HandBack()
	} else if !a.unlocked {
		a.socket.TakeOver()
	}
}

// isClearlyMore reports whether a window is worth the system calls that enlarge the buffer.
func (a *Account) isClearlyMore(window int64) bool { return window >= a.window+a.window/4 }

// grow enlarges the buffer for the wanted window, or for as much of that window as the budget allows. It unlocks the socket if the limit
// leaves room for the kernel's next step.
func (a *Account) grow(wanted int64, roundTrip time.Duration) {
	b := a.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if a.closed {
		return
	}
	allowed := a.initial + a.growth + max(b.limit()-b.growth, 0)
	if wanted*sizePerWindow > allowed {
		allowed = max(allowed, a.initial+a.share(roundTrip))
	}
	if window := min(wanted, allowed/sizePerWindow); a.isClearlyMore(window) {
		a.socket.Enlarge(window)
		a.window, a.size = window, a.socket.Size()
		a.count(a.size - a.initial)
	}
	if b.growth+firstStep <= b.limit() {
		a.socket.HandBack()
		a.unlocked = true
		a.count(firstStep)
	}
}

// share returns the socket's part of the reserve. Budget.mu is held.
func (a *Account) share(roundTrip time.Duration) int64 {
	b := a.budget
	if a.roundTrip == 0 {
		a.roundTrip = min(max(roundTrip, nearest), farthest)
		b.roundTrips += a.roundTrip
	}
	reserve := float64(b.limit()) / 2
	return int64(reserve * float64(a.roundTrip) / float64(max(b.roundTrips, minRoundTrips)))
}

// Close gives the socket's memory to the other sockets. It may be called from any goroutine.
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
}
