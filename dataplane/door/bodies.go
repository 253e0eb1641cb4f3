package door

import (
	"slices"
	"sync"
	"time"
)

// Bodies that have not come whole take memory before anyone has looked at their messages. A door counts them over all its
// connections. Beyond Config.UnfinishedBytes their connections are not read until others are complete; so that they cannot wait for each
// other for ever, one connection at a time goes on beyond the limit. The first part of a body never waits: ordinary messages pass
// whatever large ones do.
const (
	// defaultUnfinished is the limit where the configuration has none.
	defaultUnfinished = 128 << 20
	// FirstPart is how much of a body is taken without waiting.
	FirstPart = 256 << 10
	// standstill is how long no unfinished body may grow by at least leastGrowth while others wait, before the connection that holds
	// the most is closed.
	standstill  = 10 * time.Second
	leastGrowth = 64 << 10
)

// bodies is the memory of unfinished bodies.
type bodies struct {
	mu      sync.Mutex
	limit   int64
	largest int64 // message: what the exempt connection may have beyond the limit
	used    int64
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
	granted chan struct{}
}

func newBodies(limit, largest int64) bodies {
	return bodies{limit: limit, largest: largest, holders: map[*Client]*holder{}}
}

func (b *bodies) setLimit(limit int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.limit = limit
	b.pass()
}

// take counts n octets more that c holds.
func (b *bodies) take(c *Client, n int64) {
	h := b.holders[c]
	if h == nil {
		h = &holder{}
		b.holders[c] = h
	}
	h.bytes += n
	b.used += n
}

// add counts what need not wait.
func (b *bodies) add(c *Client, n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.take(c, n)
}

// free gives back what add and claim have counted.
func (b *bodies) free(c *Client, n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.holders[c]
	if h == nil {
		return
	}
	b.used -= n
	if h.bytes -= n; h.bytes == 0 {
		delete(b.holders, c)
		if b.exempt == c {
			b.exempt = nil
		}
	}
	b.pass()
}

// drop forgets a connection that has ended.
func (b *bodies) drop(c *Client) {
	b.mu.Lock()
	n := int64(0)
	if h := b.holders[c]; h != nil {
		n = h.bytes
	}
	b.line = slices.DeleteFunc(b.line, func(w *bodyWait) bool { return w.c == c })
	b.mu.Unlock()
	b.free(c, n)
}

// claim counts n octets more if there is room for them, or if c may exceed the limit; else it returns a wait whose channel is closed
// when they were counted.
func (b *bodies) claim(c *Client, n int64) *bodyWait {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.line) == 0 && b.fits(c, n) || b.exempt == c && b.fits(c, n) {
		b.take(c, n)
		return nil
	}
	w := &bodyWait{c: c, n: n, granted: make(chan struct{})}
	if len(b.line) == 0 {
		b.moved = time.Now()
	}
	b.line = append(b.line, w)
	b.pass()
	return w
}

func (b *bodies) fits(c *Client, n int64) bool {
	return b.used+n <= b.limit || b.exempt == c && b.used+n <= b.limit+b.largest
}

// pass lets those go on for whom there is room, in turn. If everybody who holds something waits, the first becomes exempt.
func (b *bodies) pass() {
	for len(b.line) > 0 {
		i := slices.IndexFunc(b.line, func(w *bodyWait) bool { return w.c == b.exempt })
		i = max(i, 0)
		w := b.line[i]
		if !b.fits(w.c, w.n) && b.exempt == nil && b.stuck() {
			b.exempt = w.c
		}
		if !b.fits(w.c, w.n) {
			return
		}
		b.line = slices.Delete(b.line, i, i+1)
		b.take(w.c, w.n)
		close(w.granted)
	}
}

// stuck tells whether all that hold something wait for room.
func (b *bodies) stuck() bool {
	for c := range b.holders {
		if !slices.ContainsFunc(b.line, func(w *bodyWait) bool { return w.c == c }) {
			return false
		}
	}
	return true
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
func (d *Door) Unfinished() int64 {
	d.bodies.mu.Lock()
	defer d.bodies.mu.Unlock()
	return d.bodies.used
}

// SetUnfinished changes Config.UnfinishedBytes.
func (d *Door) SetUnfinished(bytes int64) { d.bodies.setLimit(bytes) }
