package link

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/network/connlimit"
	"warren/metadata/base/retry"
	"warren/metadata/base/rwlock"
)

// maxHandshakes limits the accepted connections that have not finished their handshake.
const maxHandshakes = 256

// Transport is a node's inter-node listener and its links. All methods may be called from any goroutine.
//
// Lock order: Transport.mu, peer.mu, session.mu; no callback runs under any of them.
type Transport struct {
	cfg          Config
	log          *slog.Logger
	ln           net.Listener
	ctx          context.Context
	cancel       context.CancelFunc
	wg           sync.WaitGroup
	admit        *connlimit.Set // limits the connections in handshake
	session      atomic.Uint64
	helloGen     atomic.Uint64 // raised by ReconnectAll
	refused      logLimiter
	auth         acceptor
	names        names     // a dialer that remembers the last IP address of each host name
	chunks       sync.Pool // outgoing buffers
	bodies       bodyPool
	sent         atomic.Uint64
	received     atomic.Uint64
	probeBytes   atomic.Int64 // see PayloadBytes
	relayedBytes atomic.Int64 // see PayloadBytes
	probeKinds   []FrameKind

	encryption atomic.Uint32 // an Encryption

	mu       rwlock.Mutex
	closed   bool
	started  bool
	handlers map[Proto]func(net.Conn)
	peers    map[string]*peer
	conns    map[*trackedConn]struct{}
	watchers []Watcher
	frames   [256]func(PeerID, []byte)
	methods  map[string]CallHandler
	calls    callPool
}

// New binds the listener and returns a Transport that does nothing yet: register handlers, then call Start. It fails
// when the configuration is incomplete or the address cannot be bound.
func New(cfg Config) (*Transport, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	ln := cfg.Listener
	if ln == nil {
		if ln, err = cfg.Listen("tcp", cfg.Addr); err != nil {
			return nil, fmt.Errorf("link: listen on %s: %w", cfg.Addr, err)
		}
	}
	t := &Transport{
		cfg: cfg, ln: ln,
		log:      cfg.Log.With("node", cfg.Node),
		admit:    connlimit.New(connlimit.CapToFileLimit(maxHandshakes)),
		handlers: map[Proto]func(net.Conn){},
		peers:    map[string]*peer{},
		conns:    map[*trackedConn]struct{}{},
		methods:  map[string]CallHandler{},
	}
	t.auth = acceptor{cookies: cfg.Cookies, identity: t.identity, served: t.serves, cert: sync.OnceValues(selfSignedCertificate)}
	t.calls = callPool{limit: cfg.MaxHandlers, queueLimit: cfg.MaxCalls, wg: &t.wg, methods: map[string]*methodCalls{}}
	t.chunks.New = func() any { b := make([]byte, 0, chunkSize); return &b }
	// All dialling goes through names, which wraps the configured Dial.
	t.names.t, t.names.byName, t.cfg.Dial = t, cfg.Dial, t.names.dial
	t.methods[callEcho] = t.answerEcho
	if !cfg.NoDetours {
		t.handlers[protoTunnel], t.methods[callHears] = t.serveTunnel, t.answerHearsPeer
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	return t, nil
}

// Start begins to accept and to dial. It is called once, after the handlers were registered.
func (t *Transport) Start() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.started || t.closed {
		return
	}
	t.started = true
	t.wg.Add(1)
	go t.acceptLoop()
	for _, p := range t.peers {
		t.startPeer(p)
	}
}

// Addr is the address that the listener is bound to.
func (t *Transport) Addr() net.Addr { return t.ln.Addr() }

// Node is this node's name.
func (t *Transport) Node() string { return t.cfg.Node }

// Handle serves a protocol: h gets each authenticated connection on a goroutine of its own, and owns it. When the Transport closes, it
// closes the connections that are still open, and waits for h to return. A nil h stops serving the protocol. ProtoPeer is reserved for this
// package.
func (t *Transport) Handle(proto Proto, h func(net.Conn)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if h == nil {
		delete(t.handlers, proto)
		return
	}
	t.handlers[proto] = h
}

// HandleFrame sets the handler for the frames of one kind (FirstUserKind or more). h owns body, and may keep it. h runs on the link's reader, so it
// must not block. Call HandleFrame before Start. Frames of a kind without a handler are dropped, because a newer peer may send them
// (design/upgrades.md).
func (t *Transport) HandleFrame(kind FrameKind, h func(from PeerID, body []byte)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.frames[kind] != nil {
		panic(fmt.Sprintf("link: two handlers for frames of kind %d", kind)) // a programming error, which no configuration can cause
	}
	t.frames[kind] = h
}

// Watch adds a watcher of links. Call it before Start.
func (t *Transport) Watch(w Watcher) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.watchers = append(t.watchers, w)
}

// Dial connects to another node's listener for one protocol, handshakes included, with the Transport's cookie and TLS.
// The connection is the caller's, and is closed when the Transport is. Errors as DialAuthenticated, or ErrClosed.
func (t *Transport) Dial(ctx context.Context, addr string, proto Proto) (net.Conn, error) {
	return t.DialNode(ctx, "", addr, proto)
}

// DialNode is Dial for one node: another one that answers at addr is refused, with ErrWrongNode.
func (t *Transport) DialNode(ctx context.Context, node, addr string, proto Proto) (net.Conn, error) {
	return t.dialWith(ctx, t.cfg.Dial, node, addr, proto)
}

// dialWith is DialNode with a given Dialer, which may lead through a detour. It tries each of the cookies.
func (t *Transport) dialWith(ctx context.Context, dial Dialer, node, addr string, proto Proto) (net.Conn, error) {
	own := t.identity()
	own.To = node
	conn, err := t.withCookies(func(cookie []byte) (net.Conn, error) {
		return dial.open(ctx, addr, proto, cookie, own, t.cfg.ClientTLS)
	})
	if err != nil {
		return nil, err
	}
	return t.track(conn)
}

func (t *Transport) identity() Identity {
	return Identity{Cluster: t.cfg.Hello().Cluster, Node: t.cfg.Node}
}

// Close closes the listener, says goodbye on the peer links, closes every connection and waits for all goroutines.
// It must not be called from a handler or a callback.
func (t *Transport) Close() error {
	t.mu.Lock()
	if t.closed {
		t.mu.Unlock()
		t.wg.Wait()
		return nil
	}
	t.closed = true
	peers := maps.Clone(t.peers)
	t.mu.Unlock()
	t.cancel()
	err := t.ln.Close()
	for _, p := range peers {
		p.closeSession(Cause{Kind: CauseLocal, Err: ErrClosed})
	}
	for _, p := range peers {
		p.waitDown()
	}
	t.mu.Lock()
	conns := maps.Clone(t.conns)
	t.mu.Unlock()
	for c := range conns {
		_ = c.Close()
	}
	t.wg.Wait()
	if err != nil && !errors.Is(err, net.ErrClosed) {
		return fmt.Errorf("link: close the listener: %w", err)
	}
	return nil
}

// acceptLoop accepts connections until the Transport closes, and serves each on a goroutine of its own. Transport.admit limits those in handshake.
func (t *Transport) acceptLoop() {
	defer t.wg.Done()
	backoff := retry.Backoff{First: 5 * time.Millisecond, Max: time.Second}
	for {
		conn, err := t.ln.Accept()
		if t.ctx.Err() != nil {
			if err == nil {
				_ = conn.Close()
			}
			return
		}
		if err != nil {
			// Out of file descriptors, most likely: the listener must outlive that.
			pause := backoff.Next()
			t.log.Error("accept failed", "error", err, "retry_in", pause)
			if !retry.Sleep(t.ctx, pause) {
				return
			}
			continue
		}
		backoff.Reset()
		place, err := t.admit.Take(t.ctx, conn)
		if err != nil {
			return
		}
		if t.cfg.ServerTLS != nil {
			conn = tls.Server(conn, t.cfg.ServerTLS)
		}
		tc, err := t.track(conn)
		if err != nil {
			return
		}
		t.wg.Add(1)
		go t.serve(tc, place)
	}
}

// serve does the server's handshakes on an accepted connection and hands it to its protocol.
func (t *Transport) serve(tc *trackedConn, place *connlimit.Slot) {
	defer t.wg.Done()
	defer place.Release()
	_ = tc.SetDeadline(time.Now().Add(HandshakeTimeout))
	conn, proto, err := t.auth.accept(tc)
	if err != nil {
		// A probe just connects and closes, which is not worth logging.
		if !errors.Is(err, io.EOF) && t.ctx.Err() == nil {
			t.logRefusal(tc.RemoteAddr(), err)
		}
		_ = tc.Close()
		return
	}
	place.MarkBusy() // the client has proved the cookie
	if proto == ProtoPeer || proto == protoEncryptedPeer {
		t.acceptPeer(tc, conn, place.Release)
		return
	}
	_ = tc.SetDeadline(time.Time{})
	place.Release()
	t.mu.RLock()
	h := t.handlers[proto]
	t.mu.RUnlock()
	if h == nil {
		_ = tc.Close()
		return
	}
	h(conn)
}

// serves reports whether the listener accepts a protocol on a connection. A peer link in clear text is refused where encryption is required.
func (t *Transport) serves(conn net.Conn, p Proto) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	clearLink := p == ProtoPeer && !t.wantsEncryption(conn)
	return p == protoEncryptedPeer || clearLink || t.handlers[p] != nil
}

// logRefusal logs a refused connection, at most once a minute for each host and reason.
func (t *Transport) logRefusal(remote net.Addr, err error) {
	if t.refused.allow(remote, err, time.Now()) {
		t.log.Warn("inter-node connection refused", "remote", remote.String(), "error", err)
	}
}

// trackedConn is a connection that the Transport closes when it closes.
type trackedConn struct {
	net.Conn
	t    *Transport
	once sync.Once
	err  error
}

// track registers a connection, so that Close closes it. If the Transport is closed already, track closes the connection and returns ErrClosed.
func (t *Transport) track(conn net.Conn) (*trackedConn, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		_ = conn.Close()
		return nil, ErrClosed
	}
	tc := &trackedConn{Conn: conn, t: t}
	t.conns[tc] = struct{}{}
	return tc, nil
}

// NetConn returns the underlying connection.
func (c *trackedConn) NetConn() net.Conn { return c.Conn }

// Close closes the connection once; later calls return the first result.
func (c *trackedConn) Close() error {
	c.once.Do(func() {
		c.t.mu.Lock()
		delete(c.t.conns, c)
		c.t.mu.Unlock()
		c.err = c.Conn.Close()
	})
	return c.err
}

// logLimiter lets one line per remote host and text pass each minute, and remembers a bounded number of them.
type logLimiter struct {
	mu   sync.Mutex
	seen map[string]time.Time
}

// allow reports whether this error from this host may be logged now, and if so remembers that it was.
func (l *logLimiter) allow(remote net.Addr, err error, now time.Time) bool {
	host, _, splitErr := net.SplitHostPort(remote.String())
	if splitErr != nil {
		host = remote.String()
	}
	key := host + " " + strings.ReplaceAll(err.Error(), remote.String(), "") // each connection has another port
	l.mu.Lock()
	defer l.mu.Unlock()
	if at, ok := l.seen[key]; ok && now.Sub(at) < time.Minute {
		return false
	}
	if l.seen == nil || len(l.seen) >= 1024 {
		l.seen = map[string]time.Time{}
	}
	l.seen[key] = now
	return true
}
