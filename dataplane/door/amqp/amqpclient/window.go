package amqpclient

import (
	"time"

	"warren/dataplane/base/memory"
)

// This file limits the memory of deliveries. A prefetch count limits how many deliveries a Channel holds, but not their size. A Window
// limits their bytes: the connection is not read while the window is full, so the rest waits at the broker. All windows of a node share a
// Budget. Bodies that exceed it go to the spool on disk, or wait for a turn, the permission to be in memory beyond the budget.

const (
	// MaxWindow is the size of a window, unless that is more than a quarter of the Budget.
	MaxWindow = 32 << 20
	// minWindow is what a window may always hold, so that stuck windows which fill the budget do not stop the others.
	minWindow = 256 << 10
	// localCredit is how many bytes this node may deliver beyond door.PrefetchBytes, apart from one message.
	localCredit = 4 << 20
	// WindowPollInterval is the polling interval of a window that waits for other windows or for memory.
	WindowPollInterval = 20 * time.Millisecond
)

// Window counts the bytes of a channel's deliveries until its user releases them. An empty window accepts one message of any size: into the
// spool, or else into memory when it gets a turn.
//
// The answer to a request arrives behind the deliveries that the broker has sent earlier. So while an answer is awaited, the window accepts
// twice its size. Beyond that it overflows: this and all later deliveries are discarded unacknowledged, and the broker requeues them when
// the channel is closed.
type Window struct {
	ch     *Channel
	budget *Budget
	size   int64

	// Guarded by ch.conn.mu.
	held       int64                     // bytes in memory
	onDisk     int64                     // bytes in the spool
	lent       int64                     // the part of onDisk that is also charged to memory; see Lend
	spooled    map[*SpooledBody]struct{} // nil: the window does not spool
	file       *spoolFile                // for the next body
	overflowed bool                      // all further deliveries are thrown away
	starved    bool                      // a delivery waits for the end of a memory alarm
}

// Size returns the bytes that a message occupies in a Window's memory. A spooled body does not count.
func (c *Content) Size() int64 { return int64(len(c.Properties) + len(c.Body)) }

// OpenWindow limits the bytes of the channel's future deliveries. The caller must close the window.
func (ch *Channel) OpenWindow() *Window {
	w := &Window{ch: ch, budget: ch.conn.budget}
	if w.budget == nil {
		w.budget = &Budget{Pool: memory.NewPool(4 * MaxWindow)}
	}
	w.size = max(minWindow, min(MaxWindow, w.budget.Limit()/4))
	ch.conn.mu.Lock()
	defer ch.conn.mu.Unlock()
	ch.window = w
	return w
}

// DiscardDeliveries makes the channel drop all deliveries without acknowledging them. It is for a consumer whose only purpose is to keep
// messages from other consumers.
func (ch *Channel) DiscardDeliveries() {
	ch.conn.mu.Lock()
	defer ch.conn.mu.Unlock()
	ch.window = &Window{ch: ch, overflowed: true}
}

// Size is how many bytes the window holds when it is full.
func (w *Window) Size() int64 { return w.size }

// Release frees the given bytes of deliveries that the user no longer needs.
func (w *Window) Release(bytes int64) {
	w.ch.conn.mu.Lock()
	defer w.ch.conn.mu.Unlock()
	w.add(-min(bytes, w.held))
	w.ch.conn.changed.Broadcast()
}

// Overflowed reports whether deliveries were thrown away.
func (w *Window) Overflowed() bool {
	w.ch.conn.mu.Lock()
	defer w.ch.conn.mu.Unlock()
	return w.overflowed
}

// IsBlockedByAlarm reports whether a delivery waits because the node has a memory alarm.
func (w *Window) IsBlockedByAlarm() bool {
	w.ch.conn.mu.Lock()
	defer w.ch.conn.mu.Unlock()
	return w.starved
}

// IsCongested reports whether the connection's reader waits for room in any of its windows. A call on the connection could then make
// that window overflow.
func (w *Window) IsCongested() bool {
	w.ch.conn.mu.Lock()
	defer w.ch.conn.mu.Unlock()
	return w.ch.conn.admitting
}

// Close releases all that the window holds. Later deliveries are thrown away.
func (w *Window) Close() {
	w.ch.conn.mu.Lock()
	defer w.ch.conn.mu.Unlock()
	w.overflowed = true
	w.add(-w.held)
	for s := range w.spooled {
		w.unspool(s)
	}
	w.ch.conn.changed.Broadcast()
}

// add changes the bytes that the window and the budget count in memory. A window that holds nothing any more ends its turn. It is
// called with conn.mu held.
func (w *Window) add(bytes int64) {
	w.held += bytes
	w.budget.Add(bytes)
	if w.held == 0 {
		w.budget.endTurn(w)
	}
}

// fits reports whether a delivery of so many bytes has room in memory, if the window's size and the budget's limit are multiplied
// by factor.
func (w *Window) fits(bytes, factor int64) bool {
	after := w.held + w.onDisk + bytes
	withinLimits := after <= factor*w.size && w.budget.Used()+bytes <= factor*w.budget.Limit()
	return after <= minWindow || withinLimits
}

// admit waits until a delivery with properties and a body of these sizes has room. s is the body's place in the spool, or nil if
// the body stays in memory. keep is false if the window has overflowed or the channel has ended. While an answer is awaited, the
// window doubles its size and overflows rather than wait. The connection's reader calls admit with conn.mu held.
func (w *Window) admit(properties, body int64) (s *SpooledBody, keep bool) {
	c := w.ch.conn
	c.admitting = true
	defer func() { w.starved, c.admitting = false, false }()
	for !w.overflowed && w.ch.closedErr() == nil {
		factor := int64(1)
		if c.awaited > 0 {
			factor = 2
		}
		used := w.held + w.onDisk
		full := used >= factor*w.size
		if c.local && w.spooled != nil { // a local source holds unread deliveries in this node's memory anyway
			full = used >= factor*w.size+localCredit
		}
		// Under a memory alarm (Short) a delivery from another broker waits, unless an answer is awaited behind it.
		w.starved = !full && c.awaited == 0 && !c.local && w.budget.Short != nil && w.budget.Short()
		if !full && !w.starved {
			s, keep = w.findRoom(properties, body, factor)
			if keep {
				return s, true
			}
		}
		switch {
		case c.awaited > 0:
			w.overflow()
		case used > 0 && !w.starved: // the window's user will release bytes, and signal that
			c.changed.Wait()
		default: // the wait is for other windows or for memory, so poll
			c.mu.Unlock()
			time.Sleep(WindowPollInterval)
			c.mu.Lock()
		}
	}
	w.overflow()
	return nil, false
}

// findRoom finds room for a delivery in a window that is not full, and counts the delivery. It prefers memory within the ordinary
// limits, then the spool, and then memory within the limits times factor. An empty window may also exceed its size.
func (w *Window) findRoom(properties, body, factor int64) (s *SpooledBody, found bool) {
	bytes := properties + body
	if !w.fits(bytes, 1) {
		s = w.spool(properties, body)
		if s != nil {
			return s, true
		}
	}
	// A pending answer cannot wait for a turn, and discarding the only message would use up one of its delivery attempts each time.
	alone, awaited := w.held+w.onDisk == 0, factor > 1
	mayExceed := func() bool {
		return awaited || w.budget.Used()+bytes <= w.budget.Limit() || w.budget.takeTurn(w, false)
	}
	if w.fits(bytes, factor) || (alone && mayExceed()) {
		w.add(bytes)
		return nil, true
	}
	return nil, false
}

// overflow makes the window throw all further deliveries away, and wakes the channel's user. It is called with conn.mu held.
func (w *Window) overflow() {
	w.overflowed = true
	notify(w.ch.notifications)
}

// expectAnswer keeps the reader going, however full the windows are, until answered is called. The answer would otherwise be stuck
// behind a delivery that waits for room.
func (c *Conn) expectAnswer() (answered func()) {
	count := func(n int) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.awaited += n
		c.changed.Broadcast()
	}
	count(1)
	return func() { count(-1) }
}

// expectAnswer is like Conn.expectAnswer, but its effect also ends as soon as the reader has received the answer. Otherwise deliveries that
// follow the answer could overflow the window before the caller wakes up.
func (ch *Channel) expectAnswer() (answered func()) {
	ch.conn.mu.Lock()
	defer ch.conn.mu.Unlock()
	ch.setAwaits(len(ch.answers) == 0)
	return func() {
		ch.conn.mu.Lock()
		defer ch.conn.mu.Unlock()
		ch.setAwaits(false)
	}
}

// setAwaits records whether the channel waits for an answer, and keeps the connection's count in step. It is called with conn.mu
// held.
func (ch *Channel) setAwaits(awaits bool) {
	switch {
	case awaits && !ch.awaits:
		ch.conn.awaited++
		ch.conn.changed.Broadcast()
	case !awaits && ch.awaits:
		ch.conn.awaited--
	}
	ch.awaits = awaits
}
