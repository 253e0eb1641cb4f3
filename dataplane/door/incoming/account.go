package incoming

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/files/spool"
	"warren/dataplane/base/memory"
)

const (
	// allowance is how much memory a connection may use even while the pool is full. allowanceWithoutDisk applies if the spool on disk
	// cannot be written either. So large messages never hold up ordinary ones.
	allowance            = 32 << 10
	allowanceWithoutDisk = 256 << 10
	// diskRetry is how often a connection that waits for room tries the spool again.
	diskRetry = time.Second
)

// Config of an Intake.
type Config struct {
	Pool  *memory.Pool
	Spool *spool.Spool
	// MaxMessageSize is the size of the largest message, in bytes.
	MaxMessageSize int64
	// Measure, if not nil, checks the node's memory at once, and raises the memory alarm if necessary.
	Measure func()
}

// Intake limits the memory of the unfinished message bodies of all publishers on a node.
type Intake struct {
	cfg Config
	// loading is held while a body is read from the spool.
	loading chan struct{}
	// exemption is a token that lets one connection exceed the pool while the spool cannot be written. Without it, unfinished bodies would
	// wait for each other for ever.
	exemption chan struct{}
}

// New makes an Intake.
func New(cfg Config) *Intake {
	return &Intake{cfg: cfg, loading: make(chan struct{}, 1), exemption: make(chan struct{}, 1)}
}

// Publisher is the connection that an Account belongs to.
type Publisher interface {
	// Name is shown to operators.
	Name() string
	// IsBlockedByAlarm reports whether an alarm blocks the connection. AwaitAlarm waits until the alarm or the connection has ended.
	IsBlockedByAlarm() bool
	AwaitAlarm()
	// SetWaiting is called with true when the connection starts to wait for memory, and with false when it stops.
	SetWaiting(bool)
	// Refuse closes the connection, and tells its client why.
	Refuse(why error)
}

// Account counts the unfinished bodies of one connection. Different goroutines may own those bodies.
type Account struct {
	intake *Intake
	ctx    context.Context
	from   Publisher

	txBytes atomic.Int64 // bytes that the connection's transactions hold in memory

	mu         sync.Mutex
	bodies     map[*Body]struct{}
	memory     int64 // bytes that the pool counts
	unfinished int64 // bytes, in memory and in the spool
	exempt     bool  // the connection holds the intake's exemption
}

// Open begins the account of a connection that ends with ctx.
func (in *Intake) Open(ctx context.Context, from Publisher) *Account {
	return &Account{intake: in, ctx: ctx, from: from}
}

// Close frees the bodies that are left. No other goroutine may use them any more.
func (a *Account) Close() {
	for _, b := range slices.Collect(maps.Keys(a.bodies)) {
		b.Free()
	}
}

// charge adds to the connection's unfinished bytes, or subtracts from them. It returns an error if they exceed the pool's limit plus the
// largest message; the bytes are counted all the same. An eighth of the largest message is added for protocol overhead.
func (a *Account) charge(bytes int64) error {
	cfg := &a.intake.cfg
	most := cfg.Pool.Limit() + cfg.MaxMessageSize + cfg.MaxMessageSize/8
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unfinished += bytes
	if a.unfinished > most {
		return fmt.Errorf("the unfinished messages of this connection exceed %d bytes; send fewer at a time", most)
	}
	return nil
}

// tryReserve reserves bytes in the pool without waiting, and reports success. It succeeds if the pool has room, if the connection has the
// exemption, or if the connection then holds at most allowed bytes.
func (a *Account) tryReserve(bytes, allowed int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if pool := a.intake.cfg.Pool; a.exempt || a.memory+bytes <= allowed {
		pool.Add(bytes)
	} else if !pool.TryTake(bytes) {
		return false
	}
	a.memory += bytes
	return true
}

// releaseMemory returns memory to the pool. A connection that is back within its allowance gives up the exemption.
func (a *Account) releaseMemory(bytes int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.memory -= bytes
	if a.exempt && a.memory <= allowance {
		a.exempt = false
		<-a.intake.exemption
	}
	a.intake.cfg.Pool.Release(bytes)
}

// awaitMemory waits until the pool has room for the bytes or the connection gets the exemption, and then reserves them. Meanwhile it calls
// spooled once per diskRetry, to try the disk again. It returns false, and reserves nothing, if spooled succeeds or the connection ends.
func (a *Account) awaitMemory(bytes int64, spooled func() bool) (taken bool) {
	granted := make(chan struct{})
	ticket := a.intake.cfg.Pool.Enqueue(bytes, "connection "+a.from.Name(), func() { close(granted) })
	exempt := false
	select {
	case a.intake.exemption <- struct{}{}:
		exempt, taken = true, true
	default:
		a.from.SetWaiting(true)
		defer a.from.SetWaiting(false)
	}
	for done := false; !taken && !done; {
		select {
		case <-granted:
			taken = true
		case a.intake.exemption <- struct{}{}:
			exempt, taken = true, true
		case <-time.After(diskRetry):
			done = spooled()
		case <-a.ctx.Done():
			done = true
		}
	}
	if !taken {
		if !ticket.Cancel() { // the pool has granted the bytes meanwhile
			a.intake.cfg.Pool.Release(bytes)
		}
		return false
	}
	ticket.Force() // with the exemption, the bytes may exceed the pool's limit
	a.mu.Lock()
	defer a.mu.Unlock()
	a.memory, a.exempt = a.memory+bytes, a.exempt || exempt
	return true
}
