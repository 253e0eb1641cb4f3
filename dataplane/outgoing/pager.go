package outgoing

import (
	"container/list"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/memory"
	"warren/dataplane/spool"
	"warren/retry"
)

const (
	// lookInterval is how often the pager looks at the connections while memory is short, and idleInterval how often
	// if it finds nothing that it could move.
	lookInterval = 20 * time.Millisecond
	idleInterval = 250 * time.Millisecond
	// stalledAfter is at how many looks in a row a connection must have released nothing to count as stalled.
	stalledAfter = 2
	// warnInterval is how often the log says that the spool takes nothing.
	warnInterval = time.Minute
)

// Config of a Pager.
type Config struct {
	Pools memory.Pools
	// Disk may be nil: then everything stays in memory.
	Disk spool.Disk
	// Short, if not nil, reports whether the node has a memory alarm. Pager.Wake has to follow when one begins.
	Short func() bool
	Log   *slog.Logger
}

// Pager moves what clients do not read from memory to the spool while a pool of deliveries is full. Its methods may be
// called from any goroutine.
type Pager struct {
	pools  [classes]*memory.Pool
	spool  *spool.Spool
	idle   bool // it has no disk
	short  func() bool
	log    *slog.Logger
	wake   chan struct{}
	failed atomic.Pointer[error] // why the spool has refused the last write, if it has
	warned atomic.Int64          // when, in nanoseconds since 1970

	mu       sync.Mutex
	accounts list.List // of *Account: at least those that hold something
	places   map[*Account]*list.Element
	parked   [classes]list.List // of *Parked that are in memory, the oldest first
	known    map[fingerprint]*Parked
	seeds    seeds
	unused   []spool.Extent // for Run to free
}

// NewPager makes a pager; Run does its work. The zero Config gives one that has no limits and need not run.
func NewPager(cfg Config) *Pager {
	p := &Pager{
		pools: [classes]*memory.Pool{small: cfg.Pools.Small, large: cfg.Pools.Large}, spool: spool.New(cfg.Disk),
		idle: cfg.Disk == nil, short: cfg.Short, log: cfg.Log, wake: make(chan struct{}, 1),
		places: map[*Account]*list.Element{}, known: map[fingerprint]*Parked{}, seeds: newSeeds(),
	}
	if p.log == nil {
		p.log = slog.New(slog.DiscardHandler)
	}
	for _, pool := range p.pools {
		if pool != nil {
			pool.OnFull(p.Wake)
		}
	}
	return p
}

// Wake has the pager look whether memory is short.
func (p *Pager) Wake() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// Spool is the node's spool.
func (p *Pager) Spool() *spool.Spool { return p.spool }

// Spooled is how many bytes wait on disk for their clients.
func (p *Pager) Spooled() int64 { return p.spool.Bytes() }

// Fault says why slow clients keep a pool of deliveries full; it is nil while the spool works or is not needed.
func (p *Pager) Fault() error {
	if err := p.failed.Load(); err != nil && p.Full() {
		return *err
	}
	return nil
}

// Run works until ctx ends.
func (p *Pager) Run(ctx context.Context) {
	if p.idle {
		return
	}
	defer p.freeUnused()
	for {
		select {
		case <-p.wake:
		case <-ctx.Done():
			return
		}
		for p.freeUnused(); p.pressed(small) || p.pressed(large); p.freeUnused() {
			pause := idleInterval
			if found := p.look(); found && p.failed.Load() == nil {
				pause = lookInterval
			}
			if !retry.Sleep(ctx, pause) {
				return
			}
		}
	}
}

func (p *Pager) pressed(class int) bool { return p.pools[class].Full() || p.short != nil && p.short() }

// look reports whether more may have to be moved soon.
func (p *Pager) look() (found bool) {
	pressed := [classes]bool{p.pressed(small), p.pressed(large)}
	for _, a := range p.holders() {
		if !(pressed[small] && a.holds(small) || pressed[large] && a.holds(large)) {
			continue
		}
		found = true
		if a.moved.Swap(false) {
			a.strikes = 0
		}
		a.strikes++
		if a.strikes >= stalledAfter {
			if park := a.park.Load(); park != nil {
				(*park)()
			}
			a.conn.divert(p)
		}
	}
	for class := range classes {
		for p.pressed(class) && p.pageOut(class) {
			found = true
		}
	}
	return found || p.Full()
}

// holders returns the accounts that hold something, and takes the others off the list.
func (p *Pager) holders() (all []*Account) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for e := p.accounts.Front(); e != nil; {
		a := e.Value.(*Account)
		e = e.Next()
		a.listed.Store(false) // first, so that Hold either is seen here or lists it again
		if a.holds(small) || a.holds(large) {
			a.listed.Store(true)
			all = append(all, a)
		} else {
			p.remove(a)
		}
	}
	return all
}

func (p *Pager) list(a *Account) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.places[a] == nil && !a.closed.Load() {
		p.places[a] = p.accounts.PushBack(a)
	}
	a.listed.Store(true)
}

func (p *Pager) unlist(a *Account) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.remove(a)
}

// remove needs the lock.
func (p *Pager) remove(a *Account) {
	if e := p.places[a]; e != nil {
		p.accounts.Remove(e)
		delete(p.places, a)
	}
}

// put is Spool.Put, and tells operators if that fails.
func (p *Pager) put(b []byte) (spool.Extent, error) {
	e, err := p.spool.Put(b)
	if err == nil {
		p.failed.Store(nil)
		return e, nil
	}
	p.failed.Store(&err)
	now := time.Now().UnixNano()
	if last := p.warned.Load(); now-last >= int64(warnInterval) && p.warned.CompareAndSwap(last, now) {
		p.log.Warn("messages for slow clients stay in memory, so other deliveries may wait; free disk space",
			"error", err)
	}
	return e, err
}

// Full reports whether Reserve would wait.
func (p *Pager) Full() bool { return p.pools[small].Full() || p.pools[large].Full() }

// Reserve waits until messages of so many bytes may be read for a client, from this node or another. The caller counts
// or parks them, and then calls release.
func (p *Pager) Reserve(ctx context.Context, bytes int64, who string) (release func(), err error) {
	if err := p.pools[small].Take(ctx, 0, who); err != nil { // they may be many small ones
		return nil, err
	}
	return p.pools[large].Lease(ctx, bytes, who, ReadTerm)
}

// ReadTerm is for how long room is kept for an answer of another node.
const ReadTerm = 5 * time.Second
