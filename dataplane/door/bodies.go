package door

import (
	"math"
	"slices"
	"sync"
	"time"

	"warren/dataplane/memory"
)

// Bodies that have not come whole take memory before anyone has looked at their messages. A door counts them over all its
// connections. While MemoryPlan.Incoming is full, their connections are not read until others are complete; so that they cannot wait for each
// other for ever, one connection at a time goes on beyond the limit. The first part of a body never waits: ordinary messages pass
// whatever large ones do.
const (
	// FirstPart is how much of a body is taken without waiting.
	FirstPart = 256 << 10
	// standstill is how long no unfinished body may grow by at least leastGrowth while others wait, before the connection that holds
	// the most is closed.
	standstill  = 10 * time.Second
	leastGrowth = 64 << 10
)

// bodies says who holds the pool of unfinished bodies.
type bodies struct {
	pool *memory.Pool
	// beyond is how far the exempt connection may exceed the limit: by the largest message, after another one has
	// passed the limit with its last buffer but one (large.Room).
	beyond int64

	mu      sync.Mutex
	holders map[*Client]*holder
	exempt  *Client // goes on beyond the limit
	line    []*bodyWait
	moved   time.Time // when a holder had grown last, as far as anyone has looked
}

// holder is what one connection has unfinished.
type holder struct {
	bytes    int64
	received uint64 // by the connection, when somebody looked last
}

// bodyWait is a connection that is not read because its next part has no room.
type bodyWait struct {
	c       *Client
	n       int64
	ticket  *memory.Ticket
	granted chan struct{}
}

func newBodies(pool *memory.Pool, largest int64) bodies {
	return bodies{pool: pool, beyond: largest + largest/8, holders: map[*Client]*holder{}}
}

// note counts n octets more that c has taken from the pool.
func (b *bodies) note(c *Client, n int64) {
	h := b.holders[c]
	if h == nil {
		h = &holder{}
		b.holders[c] = h
	}
	h.bytes += n
}

// add counts what need not wait.
func (b *bodies) add(c *Client, n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pool.Add(n)
	b.note(c, n)
}

// free gives back what add and claim have counted, but no more than c holds.
func (b *bodies) free(c *Client, n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.holders[c]
	if h == nil {
		return
	}
	n = min(n, h.bytes)
	if h.bytes -= n; h.bytes == 0 {
		delete(b.holders, c)
		if b.exempt == c {
			b.exempt = nil
		}
	}
	b.pool.Give(n)
	b.breakDeadlock()
}

// drop forgets a connection that has ended.
func (b *bodies) drop(c *Client) { b.free(c, math.MaxInt64) }

// claim counts n octets more if there is room for them, or if c may exceed the limit. Otherwise it returns a wait, which
// the caller ends with leave.
func (b *bodies) claim(c *Client, n int64) *bodyWait {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.pool.TryTake(n):
	case b.mayExceed(c, n):
		b.pool.Add(n)
	default:
		w := &bodyWait{c: c, n: n, granted: make(chan struct{})}
		if len(b.line) == 0 {
			b.moved = time.Now()
		}
		b.line = append(b.line, w)
		w.ticket = b.pool.Enqueue(n, "connection "+c.Info.Name(), func() { close(w.granted) })
		b.breakDeadlock()
		return w
	}
	b.note(c, n)
	return nil
}

// leave ends a wait. The connection holds the room if it was granted.
func (b *bodies) leave(w *bodyWait) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !w.ticket.Cancel() {
		b.note(w.c, w.n)
	}
	b.line = slices.DeleteFunc(b.line, func(other *bodyWait) bool { return other == w })
	if b.exempt == w.c && b.holders[w.c] == nil {
		b.exempt = nil
	}
	b.breakDeadlock()
}

func (b *bodies) mayExceed(c *Client, n int64) bool {
	return b.exempt == c && b.pool.Used()+n-b.pool.Limit() <= b.beyond
}

// breakDeadlock makes the first in line exempt if everybody who holds something waits, and lets the exempt one go on.
func (b *bodies) breakDeadlock() {
	if len(b.line) > 0 && b.exempt == nil && b.stuck() {
		b.exempt = b.line[0].c
	}
	for _, w := range b.line {
		if b.mayExceed(w.c, w.n) {
			w.ticket.Force()
		}
	}
}

// stuck tells whether all that hold something wait for room.
func (b *bodies) stuck() bool {
	waiting := 0
	for _, w := range b.line {
		select {
		case <-w.granted:
			return false
		default:
		}
		if b.holders[w.c] != nil {
			waiting++
		}
	}
	return waiting == len(b.holders)
}

// victim is called by those that wait, now and then. It returns the connection that has to end, where no unfinished body has grown for
// too long: one that sends nothing before one that waits, and of those the one that holds the most.
func (b *bodies) victim(now time.Time) (victim *Client, holds int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for c, h := range b.holders {
		if received := c.Socket.received.Load(); received >= h.received+leastGrowth {
			h.received, b.moved = received, now
		}
	}
	if len(b.line) == 0 || now.Sub(b.moved) < standstill {
		return nil, 0
	}
	silent := false
	for c, h := range b.holders {
		s := !slices.ContainsFunc(b.line, func(w *bodyWait) bool { return w.c == c })
		if victim == nil || s && !silent || s == silent && h.bytes > holds {
			victim, holds, silent = c, h.bytes, s
		}
	}
	b.moved = now
	return victim, holds
}

// CountBody counts n octets more of an unfinished body that is within its FirstPart.
func (c *Client) CountBody(n int64) { c.door.bodies.add(c, n) }

// ClaimBody has the connection wait until n octets more of an unfinished body have room. It reports false if the
// connection ends.
func (c *Client) ClaimBody(n int64) bool {
	w := c.door.bodies.claim(c, n)
	return w == nil || c.awaitBody(w)
}

func (c *Client) awaitBody(w *bodyWait) bool {
	defer c.door.bodies.leave(w)
	c.block("low on memory")
	defer c.block("")
	tick := time.NewTicker(standstill / 10)
	defer tick.Stop()
	for {
		select {
		case <-w.granted:
			return true
		case <-c.Context.Done():
			return false
		case <-tick.C:
		}
		if v, holds := c.door.bodies.victim(time.Now()); v != nil {
			v.conn.Fail(Errorf(ResourceError,
				"publish stalled: unfinished messages of this connection hold %d bytes that other publishers need", holds))
		}
	}
}

// FreeBody gives back what CountBody and ClaimBody have counted: the message is complete or given up.
func (c *Client) FreeBody(n int64) { c.door.bodies.free(c, n) }

// Unfinished is how many octets unfinished bodies hold.
func (d *Door) Unfinished() int64 { return d.bodies.pool.Used() }
