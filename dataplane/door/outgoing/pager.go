package outgoing

import (
	"container/list"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/files/spool"
	"warren/dataplane/base/memory"
	"warren/metadata/base/retry"
)

const (
	// checkInterval is how often the pager checks the connections while memory is short. idleInterval applies instead if it finds nothing to
	// move.
	checkInterval = 20 * time.Millisecond
	idleInterval  = 250 * time.Millisecond
	// stalledAfter is the value of Account.stalledChecks at which a connection counts as stalled. It has then released nothing between
	// two checks.
	stalledAfter = 2
	// warnInterval is how often the log warns that the spool cannot be written.
	warnInterval = time.Minute
)

// Config of a Pager.
type Config struct {
	Pools memory.Pools
	// Disk is the space for the spool. If it is nil, everything stays in memory.
	Disk spool.Disk
	// MemoryAlarm, if not nil, reports whether the node has a memory alarm. The owner must call Pager.Wake when an alarm begins.
	MemoryAlarm func() bool
	Log         *slog.Logger
}

// Pager frees memory while a pool of deliveries is full, by moving the messages that clients do not read to the spool on disk. It diverts
// the output of stalled connections (see Conn), and pages out parked messages. Its methods may be called from any goroutine.
type Pager struct {
	pools       [classes]*memory.Pool // one pool for each class of messages: small and large
	spool       *spool.Spool
	noDisk      bool // the pager has no disk, so Run has nothing to do
	memoryAlarm func() bool
	log         *slog.Logger
	wake        chan struct{}
	failed      atomic.Pointer[error] // the error of the last write to the spool, or nil
	warned      atomic.Int64          // when that refusal was last logged, in nanoseconds since 1970

	mu            sync.Mutex
	accounts      list.List                      // of *Account: includes all that hold messages
	places        map[*Account]*list.Element     // each account's element in accounts
	parked        [classes]list.List             // of *ParkedMessage that are in memory, the oldest first
	byFingerprint map[fingerprint]*ParkedMessage // the messages of ParkOnce
	seeds         seeds                          // for the hashes of a fingerprint
	unused        []spool.Extent                 // the extents of released messages, which Run frees
}

// NewPager makes a pager; Run does its work. The zero Config gives one that has no limits and need not run.
func NewPager(cfg Config) *Pager {
	p := &Pager{
		pools: [classes]*memory.Pool{small: cfg.Pools.Small, large: cfg.Pools.Large}, spool: spool.New(cfg.Disk),
		noDisk: cfg.Disk == nil, memoryAlarm: cfg.MemoryAlarm, log: cfg.Log, wake: make(chan struct{}, 1),
		places: map[*Account]*list.Element{}, byFingerprint: map[fingerprint]*ParkedMessage{}, seeds: newSeeds(),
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

// Wake makes Run check whether memory is short, and free unused disk space. It does not block.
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

// Fault returns the spool's write error if that lets slow clients keep a pool of deliveries full. It returns nil while the spool works or
// is not needed.
func (p *Pager) Fault() error {
	if err := p.failed.Load(); err != nil && p.Full() {
		return *err
	}
	return nil
}

// Run is the pager's goroutine, and returns when ctx ends. Once woken, it moves messages to the spool at short intervals for as
// long as memory is short.
func (p *Pager) Run(ctx context.Context) {
	if p.noDisk {
		return
	}
	defer p.freeUnused()
	for {
		select {
		case <-p.wake:
		case <-ctx.Done():
			return
		}
		for p.freeUnused(); p.underPressure(small) || p.underPressure(large); p.freeUnused() {
			pause := idleInterval
			if found := p.relievePressure(); found && p.failed.Load() == nil {
				pause = checkInterval
			}
			if !retry.Sleep(ctx, pause) {
				return
			}
		}
	}
}

// underPressure reports whether the pool of a class is full, or the node has a memory alarm.
func (p *Pager) underPressure(class int) bool {
	return p.pools[class].Full() || (p.memoryAlarm != nil && p.memoryAlarm())
}

// relievePressure makes one pass while memory is short. It diverts the stalled connections that hold messages of a class under pressure, and
// moves parked messages to the spool. It reports whether more may have to be moved soon.
func (p *Pager) relievePressure() (found bool) {
	underPressure := [classes]bool{p.underPressure(small), p.underPressure(large)}
	for _, a := range p.holders() {
		holdsScarceSmall := underPressure[small] && a.holds(small)
		holdsScarceLarge := underPressure[large] && a.holds(large)
		if !holdsScarceSmall && !holdsScarceLarge {
			continue
		}
		found = true
		if a.madeProgress.Swap(false) {
			a.stalledChecks = 0
		}
		a.stalledChecks++
		if a.stalledChecks >= stalledAfter {
			if park := a.park.Load(); park != nil { // the connection's callback from Account.OnStall
				(*park)()
			}
			a.conn.divert(p)
		}
	}
	for class := range classes {
		for p.underPressure(class) && p.pageOut(class) {
			found = true
		}
	}
	return found || p.Full()
}

// holders returns the accounts that hold messages, and takes the others off the list.
func (p *Pager) holders() (all []*Account) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for e := p.accounts.Front(); e != nil; {
		a := e.Value.(*Account)
		e = e.Next()
		a.listed.Store(false) // cleared first, so that a concurrent Hold is either seen here or lists the account again
		if a.holds(small) || a.holds(large) {
			a.listed.Store(true)
			all = append(all, a)
		} else {
			p.remove(a)
		}
	}
	return all
}

// list adds an account to those that the pager checks, unless the account is there or is closed.
func (p *Pager) list(a *Account) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.places[a] == nil && !a.closed.Load() {
		p.places[a] = p.accounts.PushBack(a)
	}
	a.listed.Store(true)
}

// unlist removes an account from those that the pager checks.
func (p *Pager) unlist(a *Account) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.remove(a)
}

// remove is unlist for a caller that holds mu.
func (p *Pager) remove(a *Account) {
	if e := p.places[a]; e != nil {
		p.accounts.Remove(e)
		delete(p.places, a)
	}
}

// put writes b to the spool. A failure is recorded for Fault, and logged at most once per warnInterval.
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

// Reserve waits for memory to read messages of the given size for a client, from this node or another. The caller counts or parks the
// messages, and then calls release.
func (p *Pager) Reserve(ctx context.Context, bytes int64, who string) (release func(), err error) {
	if err := p.pools[small].Take(ctx, 0, who); err != nil { // the bytes may turn out to be many small messages
		return nil, err
	}
	return p.pools[large].Lease(ctx, bytes, who, ReservationTimeout)
}

// ReservationTimeout is how long reserved memory is kept while another node's answer is awaited.
const ReservationTimeout = 5 * time.Second
