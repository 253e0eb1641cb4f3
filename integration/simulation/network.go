package simulation

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// Path is how one machine reaches another. Each direction has its own.
type Path struct {
	Latency   time.Duration // of every packet
	Jitter    time.Duration // at most this is added
	Bandwidth float64       // bytes per second, 0: no limit
	Loss      float64       // probability that a packet is lost, and sent again by TCP
	MaxLosses uint32        // how often Loss may hit the same packet, 0: no limit
	Cut       bool          // nothing arrives
	Refuse    bool          // a firewall answers: it resets connections and refuses new ones
	RefuseNew bool          // a firewall refuses new connections only
	Held      bool          // what arrives is not read: one of the two processes is suspended
	Policer   *Policer      // a rate limit that drops packets; nil: there is none
	SmallOnly bool          // the MTU is wrong: a full packet never arrives, nor what follows it on its connection
	Uneven    time.Duration // every other connection takes so much longer, so that Raft's heartbeats overtake its entries
}

// network connects machines with TCP. What it loses is sent again, later and later, as TCP does it; so a cut delays bytes, and a
// connection ends only by a timeout of its users, or when one end is gone.
type network struct {
	clocks wrongClocks

	mu    sync.Mutex
	rng   *rand.Rand
	hosts map[string]*Machine
	paths map[[2]string]*path
	usual Path
	made  int // pipes so far
	// agreement, if not nil, sees each entry that a node applies.
	agreement *agreement
	// tap, if not nil, sees each packet that is sent.
	tap func(data []byte)
}

// path is the present state of one direction between two machines; guarded by network.mu.
type path struct {
	Path
	busy  time.Time // the line is taken until then
	cutAt time.Time
	pipes map[*pipe]struct{}
}

func newNetwork(rng *rand.Rand, usual Path) *network {
	return &network{rng: rng, hosts: map[string]*Machine{}, paths: map[[2]string]*path{}, usual: usual}
}

// path is called with mu held.
func (n *network) path(from, to string) *path {
	key := [2]string{from, to}
	p := n.paths[key]
	if p == nil {
		p = &path{Path: n.usual, pipes: map[*pipe]struct{}{}}
		if from == to {
			p.Path = Path{}
		}
		n.paths[key] = p
	}
	return p
}

// set changes the path in one direction.
func (n *network) set(from, to string, change func(*Path)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.path(from, to)
	was, held, smallOnly := p.Cut, p.Held, p.SmallOnly
	change(&p.Path)
	if held && !p.Held || smallOnly && !p.SmallOnly {
		for c := range p.pipes {
			wake(c.ready)
		}
	}
	if p.Refuse {
		for c := range p.pipes {
			c.reset()
		}
	}
	switch now := time.Now(); {
	case p.Cut && !was:
		p.cutAt = now
	case !p.Cut && was:
		n.resume(now.Sub(p.cutAt), p, n.path(to, from))
	}
}

// resume has the connections on some paths go on after that long; mu is held.
func (n *network) resume(cut time.Duration, paths ...*path) {
	for _, p := range paths {
		for _, c := range slices.SortedFunc(maps.Keys(p.pipes), func(a, b *pipe) int { return cmp.Compare(a.number, b.number) }) {
			c.resume(n.retry(cut))
		}
	}
}

// retry is how long TCP waits before it sends again what was lost in a cut of that length: it doubles its pause each time.
func (n *network) retry(cut time.Duration) time.Duration {
	most := min(max(cut, 200*time.Millisecond), 2*time.Minute)
	return time.Duration(n.rng.Int64N(int64(most)))
}

// arrival is when a packet that leaves now arrives, and how often it is lost before; mu is held.
func (n *network) arrival(p *path, size int) (at time.Time, lost uint32) {
	at = time.Now()
	if p.Bandwidth > 0 {
		if p.busy.After(at) {
			at = p.busy
		}
		at = at.Add(time.Duration(float64(size) / p.Bandwidth * float64(time.Second)))
		p.busy = at
	}
	if p.Policer != nil {
		at, lost = p.Policer.pass(n.rng, at, size)
	}
	at = at.Add(p.Latency)
	if p.Jitter > 0 {
		at = at.Add(time.Duration(n.rng.Int64N(int64(p.Jitter))))
	}
	if p.Loss > 0 {
		for pause := resendAfter; n.rng.Float64() < p.Loss && pause < time.Minute; pause *= 2 {
			at, lost = at.Add(pause), lost+1
			if lost == p.MaxLosses {
				break
			}
		}
	}
	return at, lost
}

// address is a host and a port of the simulated network.
type address string

func (a address) Network() string { return "tcp" }
func (a address) String() string  { return string(a) }

// dial connects a process to an address: refused if the machine runs and nobody listens there; no answer as long as one direction is
// cut or the machine is off.
func (n *network) dial(ctx context.Context, from *process, to string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(to)
	if err != nil {
		return nil, fmt.Errorf("dial %s: %w", to, err)
	}
	refused := &net.OpError{Op: "dial", Net: "tcp", Addr: address(to), Err: syscall.ECONNREFUSED}
	for pause := time.Second; ; pause *= 2 { // as TCP repeats its first packet
		if !from.alive() {
			return nil, errKilled
		}
		n.mu.Lock()
		out, back := n.path(from.on.Name, host), n.path(host, from.on.Name)
		m := n.hosts[host]
		if !out.Cut && !back.Cut && m != nil && m.on {
			there, _ := n.arrival(out, 64)
			here, _ := n.arrival(back, 64)
			took := time.Until(there) + time.Until(here)
			n.mu.Unlock()
			if err := sleep(ctx, took); err != nil {
				return nil, err
			}
			l := m.listener(to)
			if l == nil || n.refuses(from.on.Name, host) {
				return nil, refused
			}
			c, ok := n.connect(from, l)
			if !ok {
				return nil, refused
			}
			return c, nil
		}
		n.mu.Unlock()
		if err := sleep(ctx, pause); err != nil {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: address(to), Err: err}
		}
		if pause > time.Minute {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: address(to), Err: syscall.ETIMEDOUT}
		}
	}
}

func (n *network) refuses(from, to string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.path(from, to).RefuseNew || n.path(from, to).Refuse || n.path(to, from).Refuse
}

func (n *network) connect(from *process, l *listener) (net.Conn, bool) {
	n.mu.Lock()
	there, back := n.newPipe(from.on, l.of.on), n.newPipe(l.of.on, from.on)
	there.back, back.back = back, there
	n.mu.Unlock()
	own := address(net.JoinHostPort(from.on.Name, strconv.Itoa(from.on.nextPort())))
	client := newConn(from, back, there, own, l.addr)
	server := newConn(l.of, there, back, l.addr, own)
	if !from.adopt(client) {
		client.drop()
		return nil, false
	}
	if !l.of.adopt(server) {
		client.drop()
		return nil, false
	}
	select {
	case l.queue <- server:
		return client, true
	default: // too many wait to be accepted
		client.drop()
		server.drop()
		return nil, false
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// listener is an open port of a process.
type listener struct {
	of    *process
	addr  address
	queue chan *conn
	done  chan struct{}
	once  sync.Once
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.queue:
		return c, nil
	case <-l.done:
		return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.addr, Err: net.ErrClosed}
	}
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.once.Do(func() {
		l.of.on.unlisten(l)
		close(l.done)
		for {
			select {
			case c := <-l.queue:
				_ = c.Close()
			default:
				return
			}
		}
	})
	return nil
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return l.addr }
