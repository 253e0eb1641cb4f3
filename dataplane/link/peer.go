package link

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"warren/metadata/base/retry"
)

// This file makes and replaces the link to each other node. Of two nodes, the one whose name sorts lower dials, and the other can only ask
// to be dialled. The handshake consists of the dialer's hello, the acceptor's reply and the dialer's ack. A session is one link from its
// handshake to its end. A route is direct, or a detour through the node that via names.

// peer is a Transport's record of one other node: whether SetPeers has declared it, and its link. Its goroutine makes the link whenever it
// is missing, or asks the other node to make it. A peer is never removed, only undeclared.
type peer struct {
	t    *Transport
	node string
	// wakeChan wakes the peer's goroutine, because something has changed.
	wakeChan chan struct{}
	turn     chan struct{} // holds one token: the right to serve a session
	trips    roundTrips

	searching       atomic.Bool // a search for another route is running
	probing         atomic.Bool // see probeOtherLinks
	tooOld          atomic.Bool // see Transport.IsPeerTooOld
	losses          losses
	lastRace        time.Time // when the routes last raced (narrow.go); guarded by searching
	lastReportedVia string    // the route of the last link; guarded by turn

	mu          sync.Mutex
	addr        string
	declared    bool
	running     bool
	currentLink *session
	ticket      uint64 // number of the newest connection; an older one that still waits for turn gives up
	lastErr     string

	route     *route
	missing   time.Time     // since when there is no link on that route
	probation time.Duration // how long the direct route must work before it replaces a detour
}

// peer returns the peer of that name, or nil if the node was never declared.
func (t *Transport) peer(node string) *peer {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.peers[node]
}

// isDeclared reports whether the last SetPeers has named the peer.
func (p *peer) isDeclared() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.declared
}

func (p *peer) address() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.addr
}

// SetPeers declares the nodes that should be connected, and replaces the previous list. Links to other nodes are closed, and missing links
// are made in the background with a bounded back-off. This node's own name is ignored. SetPeers does not wait, and may be called from
// callbacks.
func (t *Transport) SetPeers(peers []Peer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	want := map[string]bool{}
	for _, w := range peers {
		if w.Node == t.cfg.Node || w.Node == "" {
			continue
		}
		want[w.Node] = true
		p := t.peers[w.Node]
		if p == nil {
			p = &peer{t: t, node: w.Node, wakeChan: make(chan struct{}, 1), turn: make(chan struct{}, 1)}
			p.route, p.missing = t.newRoute(""), time.Now()
			p.turn <- struct{}{}
			t.peers[w.Node] = p
		}
		p.declare(w.Addr)
		if t.started && !t.closed {
			t.startPeer(p)
		}
	}
	for _, p := range t.peers {
		if !want[p.node] {
			p.undeclare()
		}
	}
}

// ReconnectAll closes every link with a goodbye, and has it made again with the present result of Config.Hello. A node calls it when it begins a
// new incarnation or joins a cluster. It does not wait.
func (t *Transport) ReconnectAll() {
	t.helloGen.Add(1)
	for _, p := range t.peerList() {
		p.closeSession(Cause{Kind: CauseLocal, Err: errors.New("link: the node's hello changed")})
		p.wakeUp()
	}
}

// Reset closes the link to a node with a goodbye, if there is one, and has it made again.
func (t *Transport) Reset(node string) {
	if s, err := t.currentSession(node); err == nil {
		s.close(Cause{Kind: CauseReset, Err: errors.New("link: reset requested")}, true)
	}
}

// peerList returns all peers by name, including those that are no longer declared.
func (t *Transport) peerList() []*peer {
	t.mu.RLock()
	defer t.mu.RUnlock()
	list := make([]*peer, 0, len(t.peers))
	for _, p := range t.peers {
		list = append(list, p)
	}
	slices.SortFunc(list, func(a, b *peer) int { return strings.Compare(a.node, b.node) })
	return list
}

// startPeer starts the peer's goroutine once. t.mu is held, t is started and not closed.
func (t *Transport) startPeer(p *peer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.running {
		p.running = true
		t.wg.Add(1)
		go p.run()
	}
}

// declare marks the peer as wanted at addr, and wakes its goroutine if that is news.
func (p *peer) declare(addr string) {
	p.mu.Lock()
	changed := !p.declared || p.addr != addr
	p.declared, p.addr = true, addr
	p.mu.Unlock()
	if changed {
		p.wakeUp()
	}
}

// undeclare marks the peer as no longer wanted, and closes its link.
func (p *peer) undeclare() {
	p.mu.Lock()
	p.declared = false
	p.mu.Unlock()
	p.closeSession(Cause{Kind: CauseLocal, Err: fmt.Errorf("%w: %s", ErrUnknownPeer, p.node)})
}

// wakeUp has the peer's goroutine check at once whether it must connect. It does not block.
func (p *peer) wakeUp() {
	select {
	case p.wakeChan <- struct{}{}:
	default:
	}
}

// closeSession closes the peer's link, if there is one, with a goodbye. It does not wait.
func (p *peer) closeSession(cause Cause) {
	p.mu.Lock()
	s := p.currentLink
	p.mu.Unlock()
	if s != nil {
		s.close(cause, true)
	}
}

// waitDown waits until the present session, if there is one, has ended and the watchers have been told.
func (p *peer) waitDown() {
	p.mu.Lock()
	s := p.currentLink
	p.mu.Unlock()
	if s != nil {
		<-s.done
	}
}

// clear records that the session s has ended. On the node that does not dial, it wakes the peer's goroutine to ask for a new link.
func (p *peer) clear(s *session) {
	p.mu.Lock()
	if p.currentLink == s {
		p.currentLink, p.missing = nil, time.Now()
	}
	p.mu.Unlock()
	if p.t.cfg.Node > p.node {
		p.wakeUp() // not needed on the dialling node, whose peer goroutine has served the link itself
	}
}

// run makes the link whenever it is missing: the first attempt at once, then with a growing pause. A link that did not
// last counts as a failed attempt, or two nodes that disagree would dial in a tight loop.
func (p *peer) run() {
	defer p.t.wg.Done()
	dials := p.t.cfg.Node < p.node
	fails := 0
	for p.t.ctx.Err() == nil {
		p.mu.Lock()
		missing := p.declared && p.currentLink == nil
		p.mu.Unlock()
		if !missing {
			fails = 0
			select {
			case <-p.wakeChan:
			case <-p.t.ctx.Done():
			}
			continue
		}
		if !p.pause(fails, dials) {
			fails = max(fails, 1)
			continue
		}
		r, addr := p.currentRoute(), p.address() // read after the pause, as the other side may just have changed them
		began := time.Now()
		var err error
		if dials {
			err = p.dial(r, addr)
		} else {
			err = p.ask(r, addr)
		}
		if r.ctx.Err() != nil { // the route was replaced, so the attempt does not count as a failure
			fails = 0
			continue
		}
		p.tooOld.Store(errors.Is(err, ErrTooOld))
		p.note(err, addr)
		if err != nil {
			p.leaveFailedDetour(r)
		}
		fails++
		if dials && err == nil && time.Since(began) >= p.t.cfg.RetryMax {
			fails = 0
		}
	}
}

// pause waits before the next attempt to connect, the longer the more attempts have failed. It returns whether to make the attempt now; with false,
// the caller checks again whether a link is needed. A wake-up ends the pause early.
func (p *peer) pause(fails int, dials bool) bool {
	d := time.Duration(0)
	if fails > 0 || !dials { // the node that only asks for a link lets the other one dial first
		d = retry.Backoff{First: p.t.cfg.RetryMin, Max: p.t.cfg.RetryMax}.Delay(fails - 1)
	}
	if d == 0 {
		return p.t.ctx.Err() == nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-p.wakeChan:
		p.mu.Lock()
		defer p.mu.Unlock()
		return dials && p.declared && p.currentLink == nil
	case <-p.t.ctx.Done():
		return false
	}
}

// note logs a failed attempt to connect, unless the previous attempt has failed in the same way. Refusals that will not pass by themselves are
// warnings.
func (p *peer) note(err error, addr string) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	p.mu.Lock()
	changed := text != p.lastErr
	p.lastErr = text
	p.mu.Unlock()
	if !changed || err == nil || p.t.ctx.Err() != nil {
		return
	}
	level := slog.LevelInfo
	var refused *RefusedError
	lastingRefusal := errors.As(err, &refused) && refused.code != codeUnknownPeer && refused.code != codeStale
	if IsHandshakeMismatch(err) || lastingRefusal {
		level = slog.LevelWarn
	}
	p.t.log.Log(p.t.ctx, level, "cannot link", "peer", p.node, "addr", addr, "error", err)
}

// dial connects, and serves the link until it ends. nil means that a link was made.
func (p *peer) dial(r *route, addr string) error {
	tc, conn, err := p.t.dialPeer(r, p.node, addr)
	if err != nil {
		return err
	}
	helloGen := p.t.helloGen.Load() // read before the hello, so that a ReconnectAll from now on outdates the session
	own := p.t.hello()
	other, protocol, err := p.exchangeHellos(r, conn, own)
	if err != nil {
		_ = tc.Close()
		return err
	}
	p.serve(p.t.newSession(p, r, tc, conn, other, protocol, helloGen))
	return nil
}

// ask connects to a peer whose name sorts lower, only to request that the peer dial this node. nil means that the peer has accepted the request.
func (p *peer) ask(r *route, addr string) error {
	tc, conn, err := p.t.dialPeer(r, p.node, addr)
	if err != nil {
		return err
	}
	defer func() { _ = tc.Close() }()
	own := p.t.hello()
	own.Ask = true
	_, _, err = p.exchangeHellos(r, conn, own)
	return err
}

// exchangeHellos is the dialer's side of the peer handshake: it sends the own hello, checks the reply and sends the ack. It returns the
// peer's hello and the protocol version of the link.
func (p *peer) exchangeHellos(r *route, conn net.Conn, own wireHello) (wireHello, int, error) {
	own.Via = reversedRoute(r.via)
	defer context.AfterFunc(r.ctx, func() { _ = rawSocket(conn).Close() })()
	_ = conn.SetDeadline(time.Now().Add(HandshakeTimeout))
	var reply wireReply
	if err := writeMessage(conn, own); err != nil {
		return reply.Hello, 0, err
	}
	if err := readMessage(conn, &reply); err != nil {
		return reply.Hello, 0, err
	}
	other := reply.Hello
	if reply.Code != codeOK {
		return other, 0, &RefusedError{Node: p.node, Remote: true, Text: fmt.Sprintf("%.500s", reply.Text), code: reply.Code}
	}
	if err := other.validate(); err != nil {
		return other, 0, err
	}
	protocol, refusal := negotiateVersion(own, other)
	if refusal == nil && other.Node != p.node {
		refusal = &RefusedError{Node: p.node, code: codeWrongNode, Text: fmt.Sprintf(
			"%s expects %s there, but %s answers", own.Node, p.node, other.Node)}
	}
	if refusal == nil {
		refusal = p.t.refuseOldRelease(other)
	}
	if refusal == nil && protocol != reply.Protocol {
		refusal = &RefusedError{Node: p.node, code: codeVersion, Text: fmt.Sprintf(
			"%s chose protocol version %d, %s chose %d", other.Node, reply.Protocol, own.Node, protocol)}
	}
	if refusal != nil {
		return other, 0, errors.Join(refusal, writeMessage(conn, wireAck{refusal.code, refusal.Text}))
	}
	p.tooOld.Store(false)
	if err := writeMessage(conn, wireAck{}); err != nil {
		return other, 0, err
	}
	return other, protocol, conn.SetDeadline(time.Time{})
}

// acceptPeer does the acceptor's side of the peer handshake on an authenticated connection, and then serves the link until it ends. release frees
// the connection's place among those in handshake.
func (t *Transport) acceptPeer(tc *trackedConn, conn net.Conn, release func()) {
	_ = tc.SetDeadline(time.Now().Add(HandshakeTimeout))
	helloGen := t.helloGen.Load()
	own := t.hello()
	s, err := t.acceptHello(tc, conn, own, helloGen)
	release()
	if err != nil && t.ctx.Err() == nil {
		t.logRefusal(tc.RemoteAddr(), err)
	}
	if s == nil {
		_ = tc.Close()
		return
	}
	_ = tc.SetDeadline(time.Time{})
	s.p.serve(s)
}

// acceptHello reads the dialer's hello, replies, and returns the new session. It also adopts the route on which the dialer has come. It returns neither
// a session nor an error if the dialer only asked to be dialled, or was refused for a reason that passes by itself.
func (t *Transport) acceptHello(tc *trackedConn, conn net.Conn, own wireHello, helloGen uint64) (*session, error) {
	var h wireHello
	if err := readMessage(conn, &h); err != nil {
		return nil, err
	}
	if err := h.validate(); err != nil {
		return nil, errors.Join(err, writeMessage(conn, wireReply{Hello: own, Code: codeMalformed, Text: err.Error()}))
	}
	if t.cfg.OnLinkRequest != nil {
		t.cfg.OnLinkRequest(h.public())
	}
	protocol, refusal := negotiateVersion(own, h)
	if refusal == nil {
		refusal = t.refuseOldRelease(h)
	}
	var p *peer
	if refusal == nil {
		p, refusal = t.admitPeer(own, h)
	}
	if refusal != nil {
		err := writeMessage(conn, wireReply{Hello: own, Code: refusal.code, Text: refusal.Text})
		if refusal.code == codeUnknownPeer || refusal.code == codeStale {
			return nil, nil // a temporary refusal, which the other side logs
		}
		return nil, errors.Join(refusal, err)
	}
	if err := writeMessage(conn, wireReply{Hello: own, Protocol: protocol}); err != nil {
		return nil, err
	}
	var ack wireAck
	if err := readMessage(conn, &ack); err != nil {
		return nil, err
	}
	if ack.Code != codeOK {
		return nil, &RefusedError{Node: h.Node, Remote: true, Text: fmt.Sprintf("%.500s", ack.Text), code: ack.Code}
	}
	p.tooOld.Store(false)
	if h.Via == "" {
		t.names.note(h.Addr, tc.RemoteAddr(), true)
	}
	if !h.Ask || h.Via != "" { // a direct request may have been sent before the detour was chosen
		p.changeRoute(p.currentRoute(), h.Via)
	}
	if h.Ask {
		p.handleDialRequest(h)
		return nil, nil
	}
	return t.newSession(p, p.currentRoute(), tc, conn, h, protocol, helloGen), nil
}

// admitPeer finds the peer for a compatible hello, or refuses the link: the node is not declared, must not dial, comes directly although this side
// has just chosen a detour, or is older than the incarnation that is linked.
func (t *Transport) admitPeer(own, h wireHello) (*peer, *RefusedError) {
	refuse := func(code int, format string, args ...any) (*peer, *RefusedError) {
		return nil, &RefusedError{Node: h.Node, code: code, Text: fmt.Sprintf(format, args...)}
	}
	p := t.peer(h.Node)
	if p == nil {
		return refuse(codeUnknownPeer, "%s does not know %s", own.Node, h.Node)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !p.declared:
		return refuse(codeUnknownPeer, "%s does not know %s", own.Node, h.Node)
	case !h.Ask && h.Node > own.Node:
		return refuse(codeDirection, "%s dials %s, not the other way round", own.Node, h.Node)
	case !h.Ask && h.Via == "" && p.route.via != "" && time.Since(p.route.since) < detourRequestWindow:
		return refuse(codeStale, "%s asks for a detour through %s", own.Node, p.route.via)
	case p.currentLink != nil && p.currentLink.id.Incarnation > h.Incarnation:
		return refuse(codeStale, "%s is linked to incarnation %d of %s, which is newer than %d", own.Node, p.currentLink.id.Incarnation, h.Node, h.Incarnation)
	}
	return p, nil
}

// handleDialRequest handles the peer's request to be dialled. It takes over the address in the request, since the peer may have moved. An existing link is
// closed only if the request comes from a newer incarnation, because a link to the same incarnation may just have been made.
func (p *peer) handleDialRequest(h wireHello) {
	p.mu.Lock()
	s := p.currentLink
	if h.Addr != "" {
		p.addr = h.Addr
	}
	p.mu.Unlock()
	if s != nil && s.id.Incarnation < h.Incarnation {
		// With false, the link is closed without its queued frames and without a goodbye.
		s.close(Cause{Kind: CauseReplaced, Err: fmt.Errorf("link: incarnation %d of %s asks for a link", h.Incarnation, h.Node)}, false)
	}
	p.wakeUp()
}

// serve makes s the peer's session and runs it until it ends. It first closes the previous session and waits for its LinkDown. It drops s if s has
// become outdated meanwhile: by a newer connection, a revocation, ReconnectAll, or another route.
func (p *peer) serve(s *session) {
	p.mu.Lock()
	p.ticket++
	ticket := p.ticket
	old := p.currentLink
	p.mu.Unlock()
	if old != nil {
		old.close(Cause{Kind: CauseReplaced, Err: fmt.Errorf("link: replaced by a newer connection from %s", p.node)}, false)
	}
	<-p.turn
	defer func() { p.turn <- struct{}{} }()
	p.mu.Lock()
	if p.ticket != ticket || !p.declared || s.helloGen != p.t.helloGen.Load() || s.route.ctx.Err() != nil || s.route != p.route {
		p.mu.Unlock()
		s.cancel()
		_ = s.conn.Close()
		return
	}
	p.currentLink = s
	p.mu.Unlock()
	s.run()
}
