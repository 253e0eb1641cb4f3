package memory

import (
	"container/list"
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Pool is a memory budget for one purpose. It counts the bytes in use, and grants waiting requests in the order of their arrival. It has
// room as long as less than its limit is in use. So it admits a message of any size, and only the last grant exceeds the limit. While it
// has room, no method locks or allocates.
//
// A nil Pool has no limit and counts nothing. The methods may be called from any goroutine.
type Pool struct {
	limit, used atomic.Int64
	waiting     atomic.Int64 // the length of waitList
	onFull      func()

	mu       sync.Mutex
	waitList list.List // the waiting requests, as *Ticket
}

// Ticket is a request that waits for room in a pool.
type Ticket struct {
	pool    *Pool
	bytes   int64
	who     string
	granted func()
	place   *list.Element // nil once it has left the line
}

// NewPool makes a pool with a limit in bytes.
func NewPool(limit int64) *Pool {
	p := &Pool{}
	p.SetLimit(limit)
	return p
}

// OnFull registers f, which is called whenever added bytes fill the pool or a request begins to wait. f must not block. Call OnFull before
// the pool is used.
func (p *Pool) OnFull(f func()) { p.onFull = f }

// SetLimit changes the limit. Bytes that were already granted stay granted.
func (p *Pool) SetLimit(bytes int64) {
	p.limit.Store(max(bytes, 1))
	p.grantWaiting()
}

// Limit is the pool's size in bytes.
func (p *Pool) Limit() int64 {
	if p == nil {
		return math.MaxInt64
	}
	return p.limit.Load()
}

// Used is how many bytes are held.
func (p *Pool) Used() int64 {
	if p == nil {
		return 0
	}
	return p.used.Load()
}

// Full reports whether a new request would have to wait.
func (p *Pool) Full() bool {
	return p != nil && (p.used.Load() >= p.limit.Load() || p.waiting.Load() > 0)
}

// TryTake reserves the bytes if that is possible without waiting, and reports whether it did.
func (p *Pool) TryTake(bytes int64) bool {
	return p == nil || p.waiting.Load() == 0 && p.tryReserve(bytes)
}

func (p *Pool) tryReserve(bytes int64) bool {
	for {
		used := p.used.Load()
		if used >= p.limit.Load() {
			return false
		}
		if p.used.CompareAndSwap(used, used+bytes) {
			p.notifyIfFull(used + bytes)
			return true
		}
	}
}

func (p *Pool) notifyIfFull(used int64) {
	if p.onFull != nil && used >= p.limit.Load() {
		p.onFull()
	}
}

// Add counts bytes that are in memory already, whether there is room or not.
func (p *Pool) Add(bytes int64) {
	if p != nil && bytes != 0 {
		p.notifyIfFull(p.used.Add(bytes))
	}
}

// Release releases bytes that were reserved or added.
func (p *Pool) Release(bytes int64) {
	if p != nil && bytes != 0 {
		p.used.Add(-bytes)
		p.grantWaiting()
	}
}

// grantWaiting grants waiting requests as long as the pool has room.
func (p *Pool) grantWaiting() {
	for p.waiting.Load() > 0 && p.used.Load() < p.limit.Load() {
		t := p.reserveForFirst()
		if t == nil {
			return
		}
		t.granted()
	}
}

// reserveForFirst reserves the bytes of the oldest waiting request, and removes it from the list. It returns nil if none waits, or the pool is full.
func (p *Pool) reserveForFirst() *Ticket {
	p.mu.Lock()
	defer p.mu.Unlock()
	first := p.waitList.Front()
	if first == nil {
		return nil
	}
	t := first.Value.(*Ticket)
	if !p.tryReserve(t.bytes) {
		return nil
	}
	t.leave()
	return t
}

// Enqueue requests room without blocking, and calls granted once the bytes are reserved. That may happen before Enqueue returns, or under
// the locks of a goroutine that releases room, so granted must not block. who names the requester to operators.
func (p *Pool) Enqueue(bytes int64, who string, granted func()) *Ticket {
	t := &Ticket{pool: p, bytes: bytes, who: who, granted: granted}
	p.mu.Lock()
	t.place = p.waitList.PushBack(t)
	p.waiting.Add(1)
	p.mu.Unlock()
	p.grantWaiting()
	p.notifyIfFull(p.used.Load())
	return t
}

// leave removes the ticket from the waiting line. The caller holds the pool's lock.
func (t *Ticket) leave() {
	t.pool.waitList.Remove(t.place)
	t.pool.waiting.Add(-1)
	t.place = nil
}

// Cancel withdraws the request. It reports false if the room was already granted.
func (t *Ticket) Cancel() bool {
	t.pool.mu.Lock()
	defer t.pool.mu.Unlock()
	if t.place == nil {
		return false
	}
	t.leave()
	return true
}

// Force grants the request at once, beyond the limit. It breaks a deadlock between holders that would otherwise wait for each other.
func (t *Ticket) Force() {
	if t.Cancel() {
		t.pool.Add(t.bytes)
		t.granted()
	}
}

// Take waits for room. It fails only when ctx ends.
func (p *Pool) Take(ctx context.Context, bytes int64, who string) error {
	if p.TryTake(bytes) {
		return nil
	}
	granted := make(chan struct{})
	t := p.Enqueue(bytes, who, func() { close(granted) })
	select {
	case <-granted:
		return nil
	case <-ctx.Done():
	}
	if !t.Cancel() {
		p.Release(bytes)
	}
	return context.Cause(ctx)
}

// Lease is like Take, for a caller that then waits for another node. The room is returned by release, or automatically after term, so that
// an unresponsive node cannot block the pool's other users.
func (p *Pool) Lease(ctx context.Context, bytes int64, who string, term time.Duration) (release func(), err error) {
	if err := p.Take(ctx, bytes, who); err != nil {
		return nil, err
	}
	expiry := time.AfterFunc(term, func() { p.Release(bytes) })
	return func() {
		if expiry.Stop() {
			p.Release(bytes)
		}
	}, nil
}

// namedWaiters is the maximum length of Usage.Waiters.
const namedWaiters = 5

// Usage is a snapshot of a pool's state.
type Usage struct {
	Used, Limit int64
	Waiting     int
	// Waiters lists the first few distinct names of the waiting requests.
	Waiters []string
}

// Usage returns the pool's current state.
func (p *Pool) Usage() Usage {
	p.mu.Lock()
	defer p.mu.Unlock()
	u := Usage{Used: max(p.used.Load(), 0), Limit: p.limit.Load(), Waiting: p.waitList.Len()}
	for e := p.waitList.Front(); e != nil && len(u.Waiters) < namedWaiters; e = e.Next() {
		if who := e.Value.(*Ticket).who; !slices.Contains(u.Waiters, who) {
			u.Waiters = append(u.Waiters, who)
		}
	}
	return u
}
