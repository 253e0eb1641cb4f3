package link

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"warren/dataplane/base/coalesce"
	"warren/dataplane/base/network/socket"
	"warren/dataplane/link/fair"
)

// session is one established peer link: a reader (the goroutine that calls run) and a writer.
type session struct {
	t       *Transport
	p       *peer
	route   *route // how the peer is reached: directly, or by a detour
	conn    *trackedConn
	data    net.Conn    // conn, for reading and writing
	records *recordConn // below data, if the handshake has added TLS
	id      PeerID
	info    PeerInfo
	// helloGen is the value of Transport.helloGen when the handshake began. A later ReconnectAll outdates the session.
	helloGen uint64
	ctx      context.Context // the context of the handlers of the peer's calls
	cancel   context.CancelFunc
	frames   *[256]func(PeerID, []byte) // the handlers of incoming frames, by kind
	wake     chan struct{}
	done     chan struct{} // closed after LinkDown
	silent   atomic.Bool   // the link is closing, and incoming frames are dropped
	read     atomic.Uint64 // bytes received

	awaited time.Time // since when the reader waits for bytes

	restartWarning sync.Once // see reportFailedRestart

	// turn is held by the goroutine that writes: the writer, or a sender that has found the writer idle (writeNow).
	turn          sync.Mutex
	bytesInFlight *flight // bytes that were written and have not reached the peer
	coalescing    coalesce.Predictor
	unsent        []byte // wire bytes that such a sender could not write, left for the writer
	// wroteSinceKeepalive is true if something was written since the last keepalive was due.
	wroteSinceKeepalive bool

	mu      sync.Mutex
	closing bool
	flush   bool      // a clean close: write the queued frames, and then a goodbye
	until   time.Time // the deadline of that close
	cause   Cause
	urgent  outgoing // written first
	next    outgoing // written after urgent; bypasses the scheduler while that is empty
	// flushDeferred is true while frames that FlushSoon has deferred are waiting for the timer late.
	flushDeferred bool
	late          *time.Timer
	waiting       *fair.Scheduler // the scheduler, which shares the link among the flows
	sizer         fair.WriteSizer
	writeSize     int                    // bytes per write, as the sizer and the bytes in flight allow
	nextID        uint64                 // for numbering this node's calls
	calls         map[uint64]chan answer // the calls that await their answers, by ID
}

// newSession prepares the session for a connection whose handshakes are done. conn closes the connection, and data is for reading and writing.
func (t *Transport) newSession(p *peer, r *route, conn *trackedConn, data net.Conn, other wireHello, protocol int, helloGen uint64) *session {
	s := &session{
		t: t, p: p, route: r, conn: conn, data: socket.Wrap(conn.Conn), helloGen: helloGen,
		id:     PeerID{Node: other.Node, Incarnation: other.Incarnation, Session: t.session.Add(1)},
		wake:   make(chan struct{}, 1),
		done:   make(chan struct{}),
		calls:  map[uint64]chan answer{},
		urgent: outgoing{pool: &t.chunks}, next: outgoing{pool: &t.chunks},
		bytesInFlight: newFlight(conn.Conn, t.cfg.Timeout),
	}
	s.records = recordsOf(data)
	if s.records != nil {
		s.data = data
		s.records.hold() // TLS now only collects its records, and the writer sends them
	}
	s.writeSize = fair.MinWrite
	s.waiting = fair.New(s.writeSize / 2)
	s.info = PeerInfo{ID: s.id, Hello: other.public(), Protocol: protocol, Remote: conn.RemoteAddr(), Via: r.via}
	s.info.Encrypted = s.records != nil || t.cfg.ClientTLS != nil
	s.ctx, s.cancel = context.WithCancel(t.ctx)
	t.mu.RLock()
	frames := t.frames
	t.mu.RUnlock()
	s.frames = &frames
	return s
}

// run serves the link until it ends. It tells the watchers LinkUp, reads on this goroutine and writes on another, and finally fails the waiting
// calls and tells the watchers LinkDown.
func (s *session) run() {
	watchers := s.t.watcherList()
	s.t.log.Info("link up", "peer", s.id.Node, "incarnation", s.id.Incarnation, "remote", s.conn.RemoteAddr().String(),
		"encrypted", s.info.Encrypted)
	s.reportRouteChange()
	for _, w := range watchers {
		w.LinkUp(s.id)
	}
	var writer sync.WaitGroup
	reset := make(chan error, 1)
	writer.Go(func() {
		switch err := s.writeLoop(); {
		case errors.Is(err, syscall.EPIPE), errors.Is(err, syscall.ECONNRESET):
			reset <- err // the reader fails too, after it has read the peer's last bytes
		case err != nil:
			s.close(causeOf(err), false)
		}
	})
	err := s.readLoop()
	select {
	case err = <-reset: // the system reports a reset only once, so the reader saw a clean end
	default:
	}
	s.close(causeOf(err), false)
	_ = s.conn.Close()
	s.wakeWriter()
	writer.Wait()
	s.cancel()
	s.p.clear(s)
	s.failCalls()
	s.mu.Lock()
	cause := s.cause
	s.mu.Unlock()
	s.t.log.Info("link down", "peer", s.id.Node, "incarnation", s.id.Incarnation, "cause", cause.Kind.String(), "error", cause.Err)
	for _, w := range watchers {
		w.LinkDown(s.id, cause)
	}
	close(s.done)
}

// close begins the end of the link, and does not wait. Only the first cause counts. If orderly is true, the queued frames and a goodbye are written
// first, within closeTimeout. Frames that arrive from now on are dropped.
func (s *session) close(cause Cause, orderly bool) {
	s.mu.Lock()
	if s.closing {
		s.mu.Unlock()
		return
	}
	s.silent.Store(true)
	if orderly {
		s.until = time.Now().Add(closeTimeout)
		_ = s.conn.SetDeadline(s.until)
	}
	s.closing, s.flush, s.cause = true, orderly, cause
	s.mu.Unlock()
	if !orderly {
		_ = s.conn.Close()
	}
	s.wakeWriter()
}

// deadlineReader gives each read of a link its own deadline.
type deadlineReader struct{ s *session }

func (d deadlineReader) Read(b []byte) (int, error) {
	d.s.awaited = time.Now()
	if !d.s.silent.Load() {
		_ = d.s.conn.SetReadDeadline(d.s.awaited.Add(d.s.t.cfg.Timeout))
		if d.s.silent.Load() { // closed in between: the deadline of the close was overwritten
			_ = d.s.conn.SetReadDeadline(time.Now().Add(closeTimeout))
		}
	}
	n, err := d.s.data.Read(b)
	d.s.t.received.Add(uint64(n))
	d.s.read.Add(uint64(n))
	return n, err
}

// readLoop reads and dispatches frames until the link fails or the peer says goodbye. It always returns an error.
func (s *session) readLoop() error {
	r := frameReader{r: deadlineReader{s}, max: s.t.cfg.MaxFrame, bodies: &s.t.bodies}
	defer r.allocators.Wait()
	for {
		kind, body, err := r.next()
		if err != nil {
			return fmt.Errorf("link: read from %s: %w", s.id.Node, err)
		}
		if kind == kindGoodbye {
			s.close(Cause{Kind: CauseGoodbye, Err: fmt.Errorf("link: %s said: %.200q", s.id.Node, body)}, false)
			return io.EOF
		}
		if s.silent.Load() {
			continue
		}
		if err := s.dispatch(kind, body); err != nil {
			return fmt.Errorf("link: frame from %s: %w", s.id.Node, err)
		}
	}
}

// dispatch hands a frame to its handler. A caller's kind without a handler is dropped; an unknown kind of this package is an error, which ends the
// link.
func (s *session) dispatch(kind FrameKind, body []byte) error {
	switch {
	case kind >= FirstUserKind:
		s.t.countProbe(kind, body)
		if h := s.frames[kind]; h != nil {
			h(s.id, body)
		}
		return nil
	case kind == kindKeepalive:
		return nil
	case kind == kindCall:
		c, err := decodeCall(body)
		if err != nil {
			return err
		}
		s.serveCall(c)
		return nil
	case kind == kindAnswer:
		id, code, body, err := decodeAnswer(body)
		if err != nil {
			return err
		}
		s.answered(id, answer{code: code, body: body})
		return nil
	}
	return fmt.Errorf("%w: kind %d", ErrFrame, kind)
}

func (t *Transport) watcherList() []Watcher {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.watchers
}

// currentSession returns the link to a node that can be sent to.
func (t *Transport) currentSession(node string) (*session, error) {
	p := t.peer(node)
	if p == nil {
		return nil, fmt.Errorf("%w: %s", errors.Join(ErrNotConnected, ErrUnknownPeer), node)
	}
	p.mu.Lock()
	s := p.currentLink
	p.mu.Unlock()
	if s == nil {
		return nil, fmt.Errorf("%w: %s", ErrNotConnected, node)
	}
	return s, nil
}

// Received is how many bytes have arrived on the present link to a node; 0 if there is none.
func (t *Transport) Received(node string) uint64 {
	s, err := t.currentSession(node)
	if err != nil {
		return 0
	}
	return s.read.Load()
}
