package amqp

import (
	"sync"
	"sync/atomic"
	"time"
)

// A prefetch count bounds how many deliveries an OutboundChannel holds, and says nothing of their size. A window bounds
// their bytes: the connection is not read while the window is full, so the rest waits at the broker.

const (
	// MaxWindow is the size of a window, unless that is more than a quarter of the Budget.
	MaxWindow = 32 << 20
	// minWindow is what a window may hold however much the others do, so that no stuck one stops them.
	minWindow = 256 << 10
	// longestTurn is for how long a message beyond the budget keeps the next such message waiting, if it is stuck.
	longestTurn = 5 * time.Second
	// lookAgain is how often a window that waits for other windows, or for memory, looks whether it may go on.
	lookAgain = 20 * time.Millisecond
)

// Budget is the memory that the windows of a node share.
type Budget struct {
	// Limit is its size in bytes.
	Limit func() int64
	// Short, if not nil, reports whether the node has a memory alarm. Windows then take nothing from other brokers.
	Short func() bool
	held  atomic.Int64

	mu        sync.Mutex
	turn      *Window // that has last taken a message beyond the limit, and still holds it
	turnBegan time.Time
}

// takeTurn reports whether an empty window may take a message for which the budget has no room. Such messages go one
// after the other, since each costs several times its size while it moves.
func (b *Budget) takeTurn(w *Window) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.turn != nil && time.Since(b.turnBegan) < longestTurn {
		return false
	}
	b.turn, b.turnBegan = w, time.Now()
	return true
}

func (b *Budget) endTurn(w *Window) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.turn == w {
		b.turn = nil
	}
}

// Held is how many bytes the windows hold.
func (b *Budget) Held() int64 { return b.held.Load() }

// Window counts the bytes of a channel's deliveries until its user releases them. An empty window takes one message of
// any size, when it is its turn.
//
// An answer comes behind the deliveries that the broker has sent before. So while one is awaited, the window takes
// twice its size, and beyond that overflows: this and all later deliveries are thrown away unacknowledged, and the
// broker gets them back when the channel is closed.
type Window struct {
	ch     *OutboundChannel
	budget *Budget
	size   int64

	// Guarded by ch.conn.mu.
	held       int64
	overflowed bool
	starved    bool // a delivery waits for the end of a memory alarm
}

// Size is what a message counts in a Window.
func (c *Content) Size() int64 { return int64(len(c.Properties) + len(c.Body)) }

// OpenWindow bounds what the channel's consumers are given from now on. The caller closes the window.
func (ch *OutboundChannel) OpenWindow() *Window {
	w := &Window{ch: ch, budget: ch.conn.budget}
	if w.budget == nil {
		w.budget = &Budget{Limit: func() int64 { return 4 * MaxWindow }}
	}
	w.size = max(minWindow, min(MaxWindow, w.budget.Limit()/4))
	ch.conn.mu.Lock()
	defer ch.conn.mu.Unlock()
	ch.window = w
	return w
}

// DiscardDeliveries is for a consumer that only keeps messages from others: the channel stores none of them.
func (ch *OutboundChannel) DiscardDeliveries() {
	ch.conn.mu.Lock()
	defer ch.conn.mu.Unlock()
	ch.window = &Window{ch: ch, overflowed: true}
}

// Size is how many bytes the window holds when it is full.
func (w *Window) Size() int64 { return w.size }

// Release says that deliveries of so many bytes are not needed any more.
func (w *Window) Release(bytes int64) {
	w.ch.conn.mu.Lock()
	defer w.ch.conn.mu.Unlock()
	w.add(-min(bytes, w.held))
	w.ch.conn.drained.Broadcast()
}

// Overflowed reports whether deliveries were thrown away.
func (w *Window) Overflowed() bool {
	w.ch.conn.mu.Lock()
	defer w.ch.conn.mu.Unlock()
	return w.overflowed
}

// Starved reports whether a delivery waits because the node has a memory alarm.
func (w *Window) Starved() bool {
	w.ch.conn.mu.Lock()
	defer w.ch.conn.mu.Unlock()
	return w.starved
}

// Close releases all that the window holds. Later deliveries are thrown away.
func (w *Window) Close() {
	w.ch.conn.mu.Lock()
	defer w.ch.conn.mu.Unlock()
	w.overflowed = true
	w.add(-w.held)
	w.ch.conn.drained.Broadcast()
}

func (w *Window) add(bytes int64) {
	w.held += bytes
	if w.budget.held.Add(bytes); w.held == 0 {
		w.budget.endTurn(w)
	}
}

// fits reports whether a delivery has room in a window that is enlarged by a factor.
func (w *Window) fits(bytes, factor int64) bool {
	after := w.held + bytes
	if w.held == 0 || after <= minWindow {
		return true
	}
	return after <= factor*w.size && w.budget.Held()+bytes <= factor*w.budget.Limit()
}

// admit waits until a delivery has room, and says whether to keep it. The connection's reader calls it with conn.mu held.
func (w *Window) admit(bytes int64) bool {
	c := w.ch.conn
	for !w.overflowed && w.ch.usable() == nil && c.awaited == 0 {
		if !w.fits(bytes, 1) {
			c.drained.Wait()
			continue
		}
		w.starved = !c.local && w.budget.Short != nil && w.budget.Short()
		within := w.held+bytes <= minWindow || w.budget.Held()+bytes <= w.budget.Limit()
		if !w.starved && (within || w.budget.takeTurn(w)) {
			break
		}
		c.mu.Unlock()
		time.Sleep(lookAgain)
		c.mu.Lock()
	}
	w.starved = false
	if w.overflowed || w.ch.usable() != nil || !w.fits(bytes, 2) {
		w.overflowed = true
		notify(w.ch.news)
		return false
	}
	w.add(bytes)
	return true
}

// expectAnswer keeps the connection read, however full its windows are, until the result is called.
func (c *Outbound) expectAnswer() (answered func()) {
	count := func(n int) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.awaited += n
		c.drained.Broadcast()
	}
	count(1)
	return func() { count(-1) }
}

// expectAnswer is that of the connection, but also ends when the reader takes the answer. Deliveries that follow it at
// once would otherwise overflow the window before the caller wakes.
func (ch *OutboundChannel) expectAnswer() (answered func()) {
	ch.conn.mu.Lock()
	defer ch.conn.mu.Unlock()
	ch.setAwaits(len(ch.answers) == 0)
	return func() {
		ch.conn.mu.Lock()
		defer ch.conn.mu.Unlock()
		ch.setAwaits(false)
	}
}

// setAwaits is called with conn.mu held.
func (ch *OutboundChannel) setAwaits(awaits bool) {
	switch {
	case awaits && !ch.awaits:
		ch.conn.awaited++
		ch.conn.drained.Broadcast()
	case !awaits && ch.awaits:
		ch.conn.awaited--
	}
	ch.awaits = awaits
}
