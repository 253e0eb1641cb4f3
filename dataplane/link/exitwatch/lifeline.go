package exitwatch

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"warren/metadata/base/retry"
)

const (
	msgGreeting    = 'h'
	msgIncarnation = 'i'
	msgGoodbye     = 'b'

	greetingTimeout = 5 * time.Second
	goodbyeTimeout  = 200 * time.Millisecond
	retryMin        = 100 * time.Millisecond
	retryMax        = 5 * time.Second
)

// Config configures a Keeper. All fields are required.
type Config struct {
	Self string
	// Incarnation returns the number of this node's present life. Call Renew when it changes.
	Incarnation func() uint64
	// Dial connects to a node's Serve.
	Dial func(ctx context.Context, node, addr string) (net.Conn, error)
	// Ended is called when a node's process has ended for certain, and with it the given incarnation and all earlier ones. It must not
	// block.
	Ended func(node string, incarnation uint64)
	Log   *slog.Logger
}

// Keeper keeps a lifeline to each peer: an idle TCP connection whose closing without a goodbye proves that the peer's process has ended.
// Its methods may be called from any goroutine.
type Keeper struct {
	cfg    Config
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu     sync.Mutex
	closed bool
	lines  map[string]*line              // the newest to each node
	dials  map[string]context.CancelFunc // attempts under way
}

// New makes a Keeper without lines.
func New(cfg Config) *Keeper {
	k := &Keeper{cfg: cfg, lines: map[string]*line{}, dials: map[string]context.CancelFunc{}}
	k.ctx, k.cancel = context.WithCancel(context.Background())
	return k
}

// line is one lifeline. It is direct if both ends see the same addresses, so that no proxy between them could close it.
type line struct {
	conn net.Conn
	in   *bufio.Reader

	writing sync.Mutex

	mu          sync.Mutex
	node        string
	incarnation uint64
	direct      bool
	leaving     bool // this side is ending the line
}

// Serve takes a line that a peer has dialled, and returns when it has ended.
func (k *Keeper) Serve(conn net.Conn) { k.run(conn) }

// Connect starts to make a lifeline to a linked peer, unless one to that incarnation exists. Of two nodes, the one whose name sorts lower
// dials; on the other, the call does nothing.
func (k *Keeper) Connect(node, addr string, incarnation uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed || k.cfg.Self >= node {
		return
	}
	if l := k.lines[node]; l != nil && l.isToIncarnation(incarnation) {
		return
	}
	if stop := k.dials[node]; stop != nil {
		stop()
	}
	ctx, cancel := context.WithCancel(k.ctx)
	k.dials[node] = cancel
	k.wg.Go(func() {
		defer cancel()
		k.redialLoop(ctx, node, addr)
	})
}

// Disconnect ends the attempts to reach a peer whose link is gone. An established line is left alone, because the way in which it ends is
// the evidence.
func (k *Keeper) Disconnect(node string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if stop := k.dials[node]; stop != nil {
		stop()
		delete(k.dials, node)
	}
}

// redialLoop makes a line, and another when it breaks, until ctx ends.
func (k *Keeper) redialLoop(ctx context.Context, node, addr string) {
	for backoff := (retry.Backoff{First: retryMin, Max: retryMax}); ctx.Err() == nil; backoff.Wait(ctx) {
		conn, err := k.cfg.Dial(ctx, node, addr)
		if err != nil {
			k.cfg.Log.Debug("no lifeline to the peer yet", "peer", node, "error", err)
			continue
		}
		if k.run(conn) {
			return // the peer's process has ended; its next link calls Connect again
		}
		backoff.Reset()
	}
}

// run greets and listens until the line ends; ended says that the peer's process has ended for certain.
func (k *Keeper) run(conn net.Conn) (ended bool) {
	l := &line{conn: conn, in: bufio.NewReader(conn)}
	defer l.abort()
	greeted := k.cfg.Incarnation()
	if err := l.greet(k.cfg.Self, greeted); err != nil {
		k.cfg.Log.Debug("lifeline not established", "remote", conn.RemoteAddr().String(), "error", err)
		return false
	}
	if !l.direct {
		k.cfg.Log.Info("peer is behind a proxy or NAT: after its death, failover waits for its leases",
			"peer", l.node)
	}
	if !k.register(l) {
		l.goodbye()
		return false
	}
	defer k.drop(l)
	k.cfg.Log.Debug("lifeline established", "peer", l.node)
	// A Renew between the greeting and the registration has missed this line, so the new incarnation is sent here.
	if now := k.cfg.Incarnation(); now != greeted && l.sendNumber(msgIncarnation, now) != nil {
		return false
	}
	err := l.listen()
	l.mu.Lock()
	defer l.mu.Unlock()
	// Only a close without a goodbye (io.EOF) proves the peer's end, and only if neither this side nor a proxy can have caused that close.
	if !errors.Is(err, io.EOF) || l.leaving || !l.direct {
		return false
	}
	k.cfg.Ended(l.node, l.incarnation)
	return true
}

// register registers l as the line to its node, and ends the previous one. It returns false if the Keeper is closed.
func (k *Keeper) register(l *line) bool {
	k.mu.Lock()
	old := k.lines[l.node]
	closed := k.closed
	if !closed {
		k.lines[l.node] = l
	}
	k.mu.Unlock()
	if old != nil && !closed {
		old.goodbye()
	}
	return !closed
}

// drop forgets l, unless a newer line to its node has replaced it.
func (k *Keeper) drop(l *line) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.lines[l.node] == l {
		delete(k.lines, l.node)
	}
}

func (k *Keeper) all() (lines []*line) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, l := range k.lines {
		lines = append(lines, l)
	}
	return lines
}

// Renew tells all peers that this process goes on as a new incarnation.
func (k *Keeper) Renew() {
	for _, l := range k.all() {
		_ = l.sendNumber(msgIncarnation, k.cfg.Incarnation()) // a line that breaks is made anew
	}
}

// Close says goodbye on all lines, and waits for them. It may be called only when no queue on this node acts as master any more.
func (k *Keeper) Close() {
	k.mu.Lock()
	k.closed = true
	k.mu.Unlock()
	k.cancel()
	for _, l := range k.all() {
		l.goodbye()
	}
	k.wg.Wait()
}

func (l *line) isToIncarnation(incarnation uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.incarnation == incarnation
}

// greet exchanges greetings and finds out whether the line is direct.
func (l *line) greet(self string, incarnation uint64) error {
	if err := l.conn.SetDeadline(time.Now().Add(greetingTimeout)); err != nil {
		return err
	}
	local, remote := l.conn.LocalAddr().String(), l.conn.RemoteAddr().String()
	b := binary.BigEndian.AppendUint64([]byte{msgGreeting}, incarnation)
	for _, text := range []string{self, local, remote} {
		if len(text) > 255 {
			return fmt.Errorf("%q has %d bytes, at most 255 are allowed", text, len(text))
		}
		b = append(append(b, byte(len(text))), text...)
	}
	sent := make(chan error, 1)
	go func() { _, err := l.conn.Write(b); sent <- err }()
	err := l.readGreeting(local, remote)
	if err != nil {
		l.abort()
	}
	return errors.Join(err, <-sent, l.conn.SetDeadline(time.Time{}))
}

// readGreeting reads the peer's incarnation, its name, and the addresses of both ends as the peer sees them. The line is direct if these
// match the addresses that this side sees.
func (l *line) readGreeting(local, remote string) error {
	kind, err := l.in.ReadByte()
	if err != nil {
		return err
	}
	if kind != msgGreeting {
		return fmt.Errorf("unexpected greeting %q", kind)
	}
	if l.incarnation, err = l.readNumber(); err != nil {
		return err
	}
	var texts [3]string
	for i := range texts {
		n, err := l.in.ReadByte()
		if err != nil {
			return err
		}
		b := make([]byte, n)
		if _, err := io.ReadFull(l.in, b); err != nil {
			return err
		}
		texts[i] = string(b)
	}
	l.node = texts[0]
	l.direct = sameAddress(texts[1], remote) && sameAddress(texts[2], local)
	return nil
}

// sameAddress compares a host:port as the two ends see it. One end may see an IPv4 address as an IPv4-mapped IPv6 address.
func sameAddress(a, b string) bool {
	if a == b {
		return true
	}
	x, errX := netip.ParseAddrPort(a)
	y, errY := netip.ParseAddrPort(b)
	return errX == nil && errY == nil && x.Port() == y.Port() && x.Addr().Unmap().WithZone("") == y.Addr().Unmap().WithZone("")
}

func (l *line) readNumber() (uint64, error) {
	var b [8]byte
	_, err := io.ReadFull(l.in, b[:])
	return binary.BigEndian.Uint64(b[:]), err
}

// errGoodbye: the peer ended the line.
var errGoodbye = errors.New("goodbye")

// listen returns why the line ended: io.EOF if it was closed without a goodbye.
func (l *line) listen() error {
	for {
		kind, err := l.in.ReadByte()
		if err != nil {
			return err
		}
		switch kind {
		case msgGoodbye:
			return errGoodbye
		case msgIncarnation:
			n, err := l.readNumber()
			if err != nil {
				return fmt.Errorf("truncated: %v", err) // not wrapped, so that an io.EOF is not taken for the end of the process
			}
			l.mu.Lock()
			l.incarnation = max(l.incarnation, n)
			l.mu.Unlock()
		default:
			return fmt.Errorf("unknown message %q", kind)
		}
	}
}

// sendNumber sends a message that consists of its kind and one number.
func (l *line) sendNumber(kind byte, number uint64) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	if err := l.conn.SetWriteDeadline(time.Now().Add(greetingTimeout)); err != nil {
		return err
	}
	_, err := l.conn.Write(binary.BigEndian.AppendUint64([]byte{kind}, number))
	return err
}

// goodbye ends the line from this side. If the goodbye cannot be sent the line is reset, so that the peer does not take this process
// for dead.
func (l *line) goodbye() {
	l.mu.Lock()
	l.leaving = true
	l.mu.Unlock()
	l.writing.Lock()
	defer l.writing.Unlock()
	err := l.conn.SetWriteDeadline(time.Now().Add(goodbyeTimeout))
	if err == nil {
		_, err = l.conn.Write([]byte{msgGoodbye})
	}
	if err != nil {
		l.abort()
	}
	_ = l.conn.Close()
}

// abort ends the line by a TCP reset, which proves nothing to the peer. It closes the innermost connection first, because TLS would close
// cleanly, which looks like the end of the process.
func (l *line) abort() {
	conn := l.conn
	for {
		switch c := conn.(type) {
		case interface{ NetConn() net.Conn }: // TLS, and what dataplane/link wraps around a connection
			conn = c.NetConn()
			continue
		case interface{ SetLinger(seconds int) error }: // TCP
			_ = c.SetLinger(0)
		}
		break
	}
	_ = conn.Close()
	_ = l.conn.Close()
}
