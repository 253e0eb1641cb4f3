package door

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/network/receivebuffer"
	"warren/dataplane/door/incoming"
	"warren/metadata/base/retry"
)

// Protocol serves the connections that come through a listener.
type Protocol interface {
	// Attach makes the protocol's side of a connection. It does not read or write yet.
	Attach(*Client) Conn
}

// Conn is a protocol's side of one connection.
type Conn interface {
	// Serve runs the connection until it ends. When Serve returns, the channels and the session that it has opened are closed.
	Serve()
	// Fail tells the client why the connection ends, and ends it within Config.CloseTimeout. Only the first call has an effect. It may be
	// called from any goroutine, and does not block.
	Fail(*Error)
	// Closing reports whether Fail was called.
	Closing() bool
	// Blocked is called on Serve's goroutine with the reason when the node stops reading from the client, and with "" when it resumes.
	Blocked(reason string)
}

// ErrClosed is what Serve returns after Shutdown.
var ErrClosed = errors.New("the server is closed")

// Acceptor accepts connections and serves a Backend over them. Its methods may be called from any goroutine.
type Acceptor struct {
	cfg            Config
	backend        Backend
	nextID         atomic.Uint64
	alarm          atomic.Pointer[alarm]             // nil unless the node blocks publishers
	vhostAlarms    atomic.Pointer[map[string]*alarm] // see BlockVHosts
	wg             sync.WaitGroup                    // connections and watchDeliveries
	over           chan struct{}                     // closed by Shutdown
	pendingLogins  pendingLogins
	intake         *incoming.Intake
	receiveBuffers *receivebuffer.Budget
	ended          atomic.Uint64 // counts the connections that have ended and freed a descriptor

	evicted          atomic.Int64 // silent connections that were closed since the last log line about them
	evictionLoggedAt atomic.Int64 // when that line was logged, in ns since 1970

	refusals refusalLog

	// logEndMu lets one connection at a time log its end. Waiting inside the logger would double each goroutine's stack, which the node
	// cannot afford when very many clients leave at once.
	logEndMu sync.Mutex

	mu        sync.Mutex
	closed    bool
	watching  bool // watchDeliveries has been started
	listeners map[net.Listener]struct{}
	clients   map[uint64]*Client // by ConnectionInfo.ID
}

// alarm is why publishers are blocked.
type alarm struct {
	reason      string
	over        chan struct{} // closed when the alarm ends, or is replaced by one that blocks other clients
	exemptsJobs bool          // the alarm exempts the node's own shovels, federation links and movers
}

// New makes a door; Serve gives it listeners.
func New(cfg Config, b Backend) *Acceptor {
	cfg = cfg.withDefaults()
	return &Acceptor{
		cfg: cfg, backend: b,
		over:           make(chan struct{}),
		pendingLogins:  newPendingLogins(),
		intake:         cfg.Memory.intake(cfg.MaxMessageSize),
		receiveBuffers: receivebuffer.NewBudget(cfg.Memory.receiveBufferLimit),
		listeners:      make(map[net.Listener]struct{}),
		clients:        make(map[uint64]*Client),
	}
}

// Limits returns the door's configuration with the defaults filled in. It must not be changed.
func (d *Acceptor) Limits() *Config { return &d.cfg }

// Serve accepts connections from l, which may also be a TLS listener, until Shutdown (ErrClosed) or until l fails for
// good. It closes l. Several Serves may run at once.
func (d *Acceptor) Serve(l net.Listener, p Protocol) error {
	defer func() { _ = l.Close() }() // nothing is written through a listener
	d.mu.Lock()
	if d.closed {
		d.mu.Unlock()
		return ErrClosed
	}
	d.listeners[l] = struct{}{}
	if (d.cfg.ConsumerTimeout > 0 || d.cfg.QueueTimeout != nil) && !d.watching {
		d.watching = true
		d.wg.Go(func() { d.watchDeliveries(d.over) })
	}
	d.mu.Unlock()
	defer func() {
		d.mu.Lock()
		delete(d.listeners, l)
		d.mu.Unlock()
	}()
	backoff := retry.Backoff{First: 5 * time.Millisecond, Max: time.Second}
	for {
		nc, err := l.Accept()
		if err == nil {
			backoff.Reset()
			d.ServeConn(nc, p, nil)
			continue
		}
		if d.isClosed() {
			return ErrClosed
		}
		if errors.Is(err, net.ErrClosed) {
			return fmt.Errorf("accept connections on %s: %w", l.Addr(), err)
		}
		// An error such as "too many open files" is temporary: it ends when connections close.
		d.cfg.Logger.Warn("cannot accept a connection", "address", l.Addr().String(), "error", err)
		time.Sleep(backoff.Next())
	}
}

func (d *Acceptor) isClosed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.closed
}

// ServeConn serves nc on a new goroutine as soon as the connection limits allow it. If local is not nil, the connection comes from within this
// process and acts for that user without a login. Such connections are not listed, and are logged only at the level debug.
func (d *Acceptor) ServeConn(nc net.Conn, p Protocol, local *User) {
	c := newClient(d, nc, local)
	c.conn = p.Attach(c)
	if err := d.admit(c); err != nil {
		_ = nc.Close() // nothing was written yet
		if !errors.Is(err, ErrClosed) {
			d.cfg.Logger.Warn("connection refused", "remote", nc.RemoteAddr().String(), "reason", err)
		}
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		_ = nc.Close() // nothing was written yet
		return
	}
	// With many connections, the kernel's send buffers would take too much memory.
	if len(d.clients) >= maxUnlimitedSockets {
		withDescriptor(nc, func(fd int) { limitUnsent(fd, maxUnsentBytes) })
	}
	d.pendingLogins.enter(c)
	d.clients[c.Info.ID] = c
	d.wg.Go(func() {
		c.conn.Serve()
		c.ReturnTicket() // tells an adoption or a seal that the client can affect no queue any more
		c.Cancel()
		c.cleanUp()
		d.mu.Lock()
		delete(d.clients, c.Info.ID)
		d.mu.Unlock()
		if !c.evicted.Load() { // an evicted connection's descriptor was already granted to a new one
			d.ended.Add(1)
		}
		d.pendingLogins.leave(c)
		c.Bodies.Close()
	})
}

// Shutdown stops accepting, closes every connection with 320 CONNECTION_FORCED and the text, and waits until all are gone
// and their sessions closed. When ctx ends, connections that are still there are cut off, and ctx's error is returned.
func (d *Acceptor) Shutdown(ctx context.Context, text string) error {
	d.mu.Lock()
	if !d.closed {
		d.closed = true
		close(d.over)
	}
	for l := range d.listeners {
		_ = l.Close() // Serve returns
	}
	d.mu.Unlock()
	clients := d.snapshot()
	for _, c := range clients {
		c.conn.Fail(Errorf(ConnectionForced, "%s", text))
	}
	done := make(chan struct{})
	go func() {
		d.wg.Wait()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
	}
	for _, c := range clients {
		c.Abort()
	}
	<-done
	return fmt.Errorf("close the clients' connections: %w", ctx.Err())
}

// snapshot returns all connections, including those that have not logged in.
func (d *Acceptor) snapshot() []*Client {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Values(d.clients))
}

// Block stops taking publishes until Unblock. A connection that publishes is not read any more, and is told the reason if its
// protocol allows that. Connections that only consume go on.
func (d *Acceptor) Block(reason string) { d.setAlarm(&alarm{reason: reason}) }

// BlockAllButJobs is like Block, for a node that is itself short of memory. Its own shovels, federation links and the movers of adoptions
// continue, because only their publishes free the memory of the messages that they hold.
func (d *Acceptor) BlockAllButJobs(reason string) {
	d.setAlarm(&alarm{reason: reason, exemptsJobs: true})
}

// setAlarm sets or replaces the node's alarm. It wakes blocked connections only if the new alarm exempts other clients than the old one, so
// that they check whether it still applies to them.
func (d *Acceptor) setAlarm(a *alarm) {
	d.mu.Lock()
	defer d.mu.Unlock()
	old := d.alarm.Load()
	a.over = make(chan struct{})
	if old != nil && old.exemptsJobs == a.exemptsJobs {
		a.over = old.over
	}
	d.alarm.Store(a)
	if old != nil && old.over != a.over {
		close(old.over)
	}
}

// Unblock ends what Block began; without Block it does nothing.
func (d *Acceptor) Unblock() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if old := d.alarm.Swap(nil); old != nil {
		close(old.over)
	}
}

// BlockVHosts is Block for the clients of the virtual hosts in reasons. Virtual hosts that an earlier call has blocked, and that
// reasons lacks, are unblocked.
func (d *Acceptor) BlockVHosts(reasons map[string]string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	before, now := d.blockedVHosts(), map[string]*alarm{}
	for vhost, reason := range reasons {
		now[vhost] = &alarm{reason: reason, over: make(chan struct{})}
		if old := before[vhost]; old != nil {
			now[vhost].over = old.over
		}
	}
	d.vhostAlarms.Store(&now)
	for vhost, old := range before {
		if now[vhost] == nil {
			close(old.over)
		}
	}
}

// blockedVHosts returns the alarms of BlockVHosts by virtual host. The map must not be changed.
func (d *Acceptor) blockedVHosts() map[string]*alarm {
	if all := d.vhostAlarms.Load(); all != nil {
		return *all
	}
	return nil
}

// Connections describes the connections that have opened a vhost, in no order.
func (d *Acceptor) Connections() []ConnectionInfo {
	clients := d.snapshot()
	infos := make([]ConnectionInfo, 0, len(clients))
	for _, c := range clients {
		if c.open.Load() {
			infos = append(infos, c.Info)
		}
	}
	return infos
}

// PendingConnections counts the connections that have not opened a vhost yet.
func (d *Acceptor) PendingConnections() int {
	n, _ := d.pendingLogins.count("")
	return n
}

// CloseProxied closes, with 320 and the text, the connections that are passed through to an old cluster and whose user the function of
// accepts. It returns their number. No listing shows such connections, so CloseConnection cannot be used for them.
func (d *Acceptor) CloseProxied(of func(User) bool, text string) (closed uint64) {
	for _, c := range d.snapshot() {
		if c.passedThrough.Load() && of(c.Info.User) {
			c.conn.Fail(Errorf(ConnectionForced, "%s", text))
			closed++
		}
	}
	return closed
}

// CloseConnection closes one connection with 320 CONNECTION_FORCED and the text; false if there is none with the id.
func (d *Acceptor) CloseConnection(id uint64, text string) bool {
	d.mu.Lock()
	c := d.clients[id]
	d.mu.Unlock()
	if c != nil {
		c.conn.Fail(Errorf(ConnectionForced, "%s", text))
	}
	return c != nil
}
