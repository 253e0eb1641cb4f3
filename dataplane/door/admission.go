package door

import (
	"errors"
	"net"
	"sync"
	"time"
)

// These limits apply to connections that have not logged in. Such a connection costs a descriptor and some memory before the client is
// known, so their number is limited. When the limit is reached, a silent connection is closed in favour of a new one.
const (
	// defaultHandshakes is how many connections may be in their handshake at once.
	defaultHandshakes = 1024
	// addressShare limits one address to a quarter of the handshakes. Beyond that, its silent connections are closed.
	addressShare = 4
	// defaultEvictAfter is how long a client may say nothing before its connection may be closed in favour of another.
	defaultEvictAfter = time.Second
	// defaultRefusalDelay is how long a connection stays open after a refused login (RabbitMQ's SILENT_CLOSE_DELAY). A client that guesses
	// passwords must either wait, or use up the handshakes allowed for its own address.
	defaultRefusalDelay = 3 * time.Second
)

// pendingLogins is the set of connections that have not opened a vhost yet.
type pendingLogins struct {
	mu     sync.Mutex
	conns  map[*Client]string // each connection's remote IP address
	byHost map[string]int     // how many connections each address has
	left   chan struct{}      // signalled when a connection logged in or ended
}

func newPendingLogins() pendingLogins {
	return pendingLogins{conns: map[*Client]string{}, byHost: map[string]int{}, left: make(chan struct{}, 1)}
}

// enter adds a connection that was just accepted.
func (l *pendingLogins) enter(c *Client) {
	host := hostOf(c.Info.Remote)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns[c] = host
	l.byHost[host]++
}

// leave removes a connection that has logged in or ended, if it is still there, and wakes Acceptor.admit, which may be waiting for a place.
func (l *pendingLogins) leave(c *Client) {
	l.mu.Lock()
	host, there := l.conns[c]
	if there {
		delete(l.conns, c)
		l.byHost[host]--
		if l.byHost[host] == 0 {
			delete(l.byHost, host)
		}
	}
	l.mu.Unlock()
	l.signal()
}

func (l *pendingLogins) signal() {
	select {
	case l.left <- struct{}{}:
	default:
	}
}

// count returns the number of all pending connections, and of those from host.
func (l *pendingLogins) count(host string) (all, ofHost int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.conns), l.byHost[host]
}

// evict closes the connection from host that has been silent for longest, provided that is at least evictAfter. An empty host means the
// address with the most pending connections. evict reports whether it has closed a connection.
func (l *pendingLogins) evict(host string, evictAfter time.Duration) bool {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if host == "" {
		most := 0
		for h, n := range l.byHost {
			if n > most {
				host, most = h, n
			}
		}
	}
	var oldest *Client
	var longest time.Duration
	for c, h := range l.conns {
		if silent := c.silent(now); h == host && silent >= evictAfter && silent > longest {
			oldest, longest = c, silent
		}
	}
	if oldest == nil {
		return false
	}
	delete(l.conns, oldest) // so that it is not chosen again while it is closing
	l.byHost[host]--
	if l.byHost[host] == 0 {
		delete(l.byHost, host)
	}
	oldest.evicted.Store(true)
	oldest.Abort()
	return true
}

// hostOf returns the IP address of a TCP peer, and "" for any other kind of connection.
func hostOf(a net.Addr) string {
	if tcp, ok := a.(*net.TCPAddr); ok {
		return tcp.IP.String()
	}
	return ""
}

// silent returns how long the node has been waiting for the client's input during the handshake. It is 0 while the node is the one
// that has to act.
func (c *Client) silent(now time.Time) time.Duration {
	since := c.waiting.Load()
	if since == 0 {
		return 0
	}
	return now.Sub(time.UnixMilli(since))
}

var (
	errManyHandshakes = errors.New("too many connections are logging in")
	errDescriptors    = errors.New("too few file descriptors are left (ulimit -n): the rest is kept for the disk and for other nodes")
	errConnectionMax  = errors.New("connection_max is reached")
)

// admit waits until the limits allow the new connection c, and makes room by closing a silent pending connection if it can. Otherwise it
// returns the limit that was reached: at once for connection_max, and after HandshakeTimeout for the others. The listener accepts nothing
// meanwhile, so further clients wait in the kernel's backlog instead of being turned away.
func (d *Acceptor) admit(c *Client) error {
	host := hostOf(c.Info.Remote)
	if _, n := d.pendingLogins.count(host); n >= max(1, d.cfg.MaxHandshakes/addressShare) {
		d.pendingLogins.evict(host, d.cfg.EvictAfter)
	}
	why := d.limitReached(c)
	if why == nil {
		return nil
	}
	ended := d.ended.Load()
	deadline := time.NewTimer(d.cfg.HandshakeTimeout)
	defer deadline.Stop()
	tick := time.NewTicker(d.cfg.EvictAfter / 10)
	defer tick.Stop()
	for {
		if d.pendingLogins.evict("", d.cfg.EvictAfter) {
			d.logEviction(why)
			return nil
		}
		if errors.Is(why, errConnectionMax) {
			return why
		}
		select {
		case <-d.pendingLogins.left:
		case <-tick.C: // somebody may have been silent for long enough
		case <-deadline.C:
			return why
		case <-d.over:
			return ErrClosed
		}
		if errors.Is(why, errDescriptors) && d.ended.Load() != ended {
			return nil // c keeps its high descriptor number, but another descriptor has become free
		}
		if !errors.Is(why, errDescriptors) && d.limitReached(c) == nil {
			return nil
		}
	}
}

// limitReached returns the limit that leaves no place for c, or nil. c itself is not counted yet.
func (d *Acceptor) limitReached(c *Client) error { return d.limitReachedAt(descriptor(c.Socket.Conn)) }

// limitReachedAt is limitReached for a connection whose descriptor has the number fd.
func (d *Acceptor) limitReachedAt(fd int) error {
	// The system assigns the lowest free number, so all descriptors below fd are in use: by clients, by other nodes, or by files.
	if d.cfg.MaxDescriptor > 0 && fd > d.cfg.MaxDescriptor {
		return errDescriptors
	}
	if n, _ := d.pendingLogins.count(""); n >= d.cfg.MaxHandshakes {
		return errManyHandshakes
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.cfg.MaxConnections != 0 && len(d.clients) >= d.cfg.MaxConnections {
		return errConnectionMax
	}
	return nil
}

// logEviction counts a silent connection that was closed for the reason why, and logs the count at most once per logInterval.
func (d *Acceptor) logEviction(why error) {
	d.evicted.Add(1)
	now := time.Now().UnixNano()
	last := d.evictionLoggedAt.Load()
	loggedRecently := last != 0 && now-last < int64(logInterval)
	if loggedRecently || !d.evictionLoggedAt.CompareAndSwap(last, now) {
		return
	}
	d.cfg.Logger.Warn("too many pending logins; closing idle connections", "reason", why,
		"closed", d.evicted.Swap(0))
}

const logInterval = 10 * time.Second
