package door

import (
	"errors"
	"net"
	"sync"
	"time"
)

// Limits of connections before they log in. A client costs its node a descriptor and some memory before anyone knows who it is, so
// those that say nothing yield to others as soon as places are short.
const (
	// defaultHandshakes is how many connections may be in their handshake at once.
	defaultHandshakes = 1024
	// addressShare: one address may have a quarter of these places; its silent connections yield beyond that.
	addressShare = 4
	// defaultEvictAfter is how long a client may say nothing before its connection may be closed in favour of another.
	defaultEvictAfter = time.Second
	// defaultRefusalDelay is how long a connection is kept after a refused login (RabbitMQ's SILENT_CLOSE_DELAY): whoever tries passwords
	// waits, or uses up the places of their own address.
	defaultRefusalDelay = 3 * time.Second
)

// lobby holds the connections that have not opened a vhost yet.
type lobby struct {
	mu     sync.Mutex
	conns  map[*Client]string // by address, without the port
	byHost map[string]int
	left   chan struct{} // signalled when a connection logged in or ended
}

func newLobby() lobby {
	return lobby{conns: map[*Client]string{}, byHost: map[string]int{}, left: make(chan struct{}, 1)}
}

func (l *lobby) enter(c *Client) {
	host := hostOf(c.Info.Remote)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns[c] = host
	l.byHost[host]++
}

func (l *lobby) leave(c *Client) {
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

func (l *lobby) signal() {
	select {
	case l.left <- struct{}{}:
	default:
	}
}

func (l *lobby) count(host string) (all, ofHost int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.conns), l.byHost[host]
}

// evict closes the connection that has been silent for longest, of the host, or ("") of the host with the most connections here; none
// that has been silent for less than evictAfter. It reports whether there was one.
func (l *lobby) evict(host string, evictAfter time.Duration) bool {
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
	delete(l.conns, oldest) // it is not chosen again while it ends
	l.byHost[host]--
	if l.byHost[host] == 0 {
		delete(l.byHost, host)
	}
	oldest.crowdedOut.Store(true)
	oldest.Cut()
	return true
}

func hostOf(a net.Addr) string {
	if tcp, ok := a.(*net.TCPAddr); ok {
		return tcp.IP.String()
	}
	return ""
}

// silent is how long the node has waited for the client to say something, during the handshake.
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

// admit waits until there is a place for c, which was just accepted: connections that have not logged in and say nothing yield to it.
// It returns why there is no place, nil if there is one. Meanwhile no other connection is accepted, so that clients wait in the
// system's line instead of being turned away.
func (d *Door) admit(c *Client) error {
	host := hostOf(c.Info.Remote)
	if _, n := d.lobby.count(host); n >= max(1, d.cfg.MaxHandshakes/addressShare) {
		d.lobby.evict(host, d.cfg.EvictAfter)
	}
	why := d.crowded(c)
	if why == nil {
		return nil
	}
	ended := d.ended.Load()
	deadline := time.NewTimer(d.cfg.HandshakeTimeout)
	defer deadline.Stop()
	tick := time.NewTicker(d.cfg.EvictAfter / 10)
	defer tick.Stop()
	for {
		if d.lobby.evict("", d.cfg.EvictAfter) {
			d.logCrowded(why)
			return nil
		}
		if errors.Is(why, errConnectionMax) {
			return why
		}
		select {
		case <-d.lobby.left:
		case <-tick.C: // somebody may have been silent for long enough
		case <-deadline.C:
			return why
		case <-d.over:
			return ErrClosed
		}
		if errors.Is(why, errDescriptors) && d.ended.Load() != ended {
			return nil // c keeps its high number, and the one that became free is the next to be given
		}
		if !errors.Is(why, errDescriptors) && d.crowded(c) == nil {
			return nil
		}
	}
}

// crowded says why there is no place for c, which is not counted yet.
func (d *Door) crowded(c *Client) error { return d.crowdedFor(descriptor(c.Socket.Conn)) }

// crowdedFor is crowded for a connection whose descriptor has the number fd.
func (d *Door) crowdedFor(fd int) error {
	// The system gives the lowest free number, so all below it are in use: by clients, by other nodes, or by files.
	if d.cfg.MaxDescriptor > 0 && fd > d.cfg.MaxDescriptor {
		return errDescriptors
	}
	if n, _ := d.lobby.count(""); n >= d.cfg.MaxHandshakes {
		return errManyHandshakes
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.cfg.MaxConnections != 0 && len(d.clients) >= d.cfg.MaxConnections {
		return errConnectionMax
	}
	return nil
}

// logCrowded tells operators that silent connections are being closed, at most every logInterval.
func (d *Door) logCrowded(why error) {
	d.crowdedOut.Add(1)
	now := time.Now().UnixNano()
	last := d.crowdedLog.Load()
	if now-last < int64(logInterval) && last != 0 || !d.crowdedLog.CompareAndSwap(last, now) {
		return
	}
	d.cfg.Logger.Warn("too many pending logins; closing idle connections", "reason", why,
		"closed", d.crowdedOut.Swap(0))
}

const logInterval = 10 * time.Second
