package link

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"warren/metadata/base/retry"
)

// If the direct link to a node is silent while that node still answers through a third one, the link takes a detour: other nodes, the
// carriers, relay it. It returns to the direct route when that has worked for a probation period (docs/design/network.md).

// callHears is the method that asks a node whether it hears the peer named in the body. On success, the answer lists the carriers of that
// node's own link to the peer.
const callHears = "link.hears"

const (
	// detourAfter is for how long, beyond two round trips, a link may be silent or missing before another route is sought.
	detourAfter = 900 * time.Millisecond
	// lossyDetourAfter is how long a link must be broken before even a route that loses packets is accepted.
	lossyDetourAfter = 2 * time.Second
	// detourRequestWindow is how long the end that does not dial has to request the detour that it has chosen. It accepts no direct link
	// meanwhile, because the small packets of a handshake may pass where the link's larger ones do not.
	detourRequestWindow = 2 * time.Second
	// searchTimeout bounds one search, beyond the round trips that it takes.
	searchTimeout = time.Second

	// The direct route must work without a gap for a probation period before it replaces a detour. The period doubles each time that the
	// direct route fails again, and is reset once the direct route has lasted for probationMax.
	probationMin = 10 * time.Second
	probationMax = 10 * time.Minute
	// During its probation, the direct route echoes trialBytes at each trialPause. That fills several packets, because some faults spare
	// small packets.
	trialBytes = 8 << 10
	trialPause = 250 * time.Millisecond
)

var errRerouted = errors.New("link: it takes another route")

// route is how the link and Raft's connections reach a peer.
type route struct {
	via    string // the carriers; "": it is direct
	since  time.Time
	ctx    context.Context // ends when the route is given up
	cancel context.CancelFunc
}

// newRoute makes a route through the carriers in via. Its context ends at the latest when the Transport closes.
func (t *Transport) newRoute(via string) *route {
	ctx, cancel := context.WithCancel(t.ctx)
	return &route{via: via, since: time.Now(), ctx: ctx, cancel: cancel}
}

func (p *peer) currentRoute() *route {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.route
}

// changeRoute replaces the route old by one through via, and closes the link and all connections on the old route. It does nothing if old has been
// replaced already. On a detour, the node that dials begins to watch whether the direct route works again.
func (p *peer) changeRoute(old *route, via string) {
	p.mu.Lock()
	if p.route != old || old.via == via {
		p.mu.Unlock()
		return
	}
	next, s := p.t.newRoute(via), p.currentLink
	directHasHeld := old.via == "" && time.Since(old.since) > probationMax
	if p.probation == 0 || directHasHeld {
		p.probation = probationMin
	}
	probation := p.probation
	p.route, p.missing = next, time.Now()
	p.mu.Unlock()
	old.cancel()
	if s != nil {
		s.close(Cause{Kind: CauseReset, Err: errRerouted}, false) // not orderly: queued frames are not written first
	}
	if via != "" && p.t.cfg.Node < p.node { // only the dialling node decides when to return
		p.t.spawn(func() { p.awaitDirect(next, probation) })
	}
	p.wakeUp()
}

// leaveFailedDetour returns to the direct route when no link can be made on a detour, since its carrier or the peer may have stopped.
func (p *peer) leaveFailedDetour(r *route) {
	if _, err := p.t.currentSession(p.node); err != nil {
		p.changeRoute(r, "")
	}
}

// spawn runs f on a goroutine that Close waits for, unless the Transport is closed.
func (t *Transport) spawn(f func()) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if !t.closed {
		t.wg.Go(f)
	}
}

// brokenFor reports whether the link to a declared peer has been silent or missing for longer than span plus two round trips. It sends a ping if
// none is under way.
func (p *peer) brokenFor(span time.Duration) bool {
	p.mu.Lock()
	s, declared, quiet := p.currentLink, p.declared, time.Since(p.missing)
	p.mu.Unlock()
	if s != nil {
		quiet = p.trips.ping(s)
	}
	return declared && quiet > span+2*time.Duration(p.trips.least.Load())
}

// needsOtherRoute reports whether the link needs another route: it is broken, or it loses many packets while it carries little. A link that
// loses packets while it carries much may just be at a rate limit that the provider has set for one of its two nodes. A detour would meet
// that limit too, and heartbeats would wait in the carrier's buffers.
func (p *peer) needsOtherRoute() bool {
	_, lossy := p.t.Quality(p.node)
	return p.brokenFor(detourAfter) || (lossy && !p.losses.busy())
}

// LacksRoute reports whether a node is silent although detours are enabled, so that no route to it has been found.
func (t *Transport) LacksRoute(node string) bool { return !t.cfg.NoDetours && t.Silent(node) }

// watchRoute starts a search for another route in the background if the link is failing or congested, and no search is under way. If the link is
// failing or its ping is late, it also sends test packets on the other links, since the fault may be this node's own.
func (p *peer) watchRoute() {
	broken := p.needsOtherRoute()
	_, missing := p.t.currentSession(p.node)
	if missing == nil && (broken || p.trips.overdue(detourAfter/2)) && !p.t.cfg.NoDetours {
		p.probeOtherLinks(broken)
	}
	healthy := !broken && !p.trips.congested()
	if healthy || p.t.cfg.NoDetours || p.searching.Swap(true) {
		return
	}
	p.t.spawn(func() {
		defer p.searching.Store(false)
		old := p.currentRoute()
		if broken {
			if via, found := p.findWorkingRoute(old); found && p.needsOtherRoute() {
				p.changeRoute(old, via)
			}
		}
		// A direct route that works may still be slow. A race sends the same bytes over all routes, and finds a detour that is much
		// quicker.
		if old.ctx.Err() == nil && !p.needsOtherRoute() && p.raceIsDue(old) {
			if via, found := p.raceRoutes(old); found {
				p.changeRoute(old, via)
			}
		}
	})
}

// findWorkingRoute tries all other routes at once, and returns the first that works; "" is the direct route. After that success it waits a
// moment, and prefers the direct route if that has worked too. The wait also lets the present link recover if the peer was only held up;
// the caller checks for that.
func (p *peer) findWorkingRoute(old *route) (via string, found bool) {
	var tries sync.WaitGroup
	defer tries.Wait()
	ctx, cancel := context.WithTimeout(old.ctx, 2*p.t.Timeout(searchTimeout/2))
	defer cancel()
	routes := p.candidateDetours(ctx)
	if len(routes) > 0 { // others hear the peer, so its process is alive and the link is at fault
		p.probeOtherLinks(true)
	}
	if !p.brokenFor(lossyDetourAfter) {
		routes = slices.DeleteFunc(routes, p.t.firstHopIsLossy)
	}
	// The direct route is tried too if the link is on a detour, or if there is no link at all and detours are about to be tried.
	if _, err := p.t.currentSession(p.node); old.via != "" || (err != nil && len(routes) > 0) {
		routes = append(routes, "")
	}
	if len(routes) == 0 {
		return "", false
	}
	began, works := time.Now(), make(chan string, len(routes))
	for _, via := range routes {
		tries.Go(func() {
			if p.tryRoute(ctx, via) {
				works <- via
			}
		})
	}
	select {
	case via = <-works:
	case <-ctx.Done():
		return "", false
	}
	retry.Sleep(old.ctx, minSilence+time.Since(began)/2)
	for len(works) > 0 {
		if <-works == "" {
			return "", true
		}
	}
	return via, true
}

// firstHopIsLossy reports whether the link to a detour's first carrier loses packets too, as all links do when this node is at a rate
// limit. A trial may succeed there by luck, and the change of route would then cost seconds.
func (t *Transport) firstHopIsLossy(via string) bool {
	carrier, _, _ := strings.Cut(via, carrierSeparator)
	sound, _ := t.Quality(carrier)
	return !sound
}

// tryRoute reports whether the peer echoes data on a route, and without the uneven delays that lost packets cause. Once the present link has been
// broken for lossyDetourAfter, any route that echoes at all is good enough.
func (p *peer) tryRoute(ctx context.Context, via string) bool {
	const echoes = 30
	conn, err := p.openEcho(ctx, via)
	if err != nil {
		return false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if echo(conn, make([]byte, trialBytes)) != nil {
		return false
	}
	var took []time.Duration
	for began := time.Now(); len(took) < 2 || (len(took) < echoes && time.Since(began) < trialPause); {
		sent := time.Now()
		if p.brokenFor(lossyDetourAfter) {
			return true
		}
		if echo(conn, []byte{0}) != nil {
			return false
		}
		took = append(took, time.Since(sent))
	}
	return haveEvenDelays(took)
}

// echo writes b to a connection whose other end sends everything back, and reads it again.
func echo(conn net.Conn, b []byte) error {
	_, err := conn.Write(b)
	if err == nil {
		_, err = io.ReadFull(conn, b)
	}
	return err
}

// candidateDetours lists the routes through other nodes that may reach the peer. It asks each node with a direct, live link whether that
// node hears the peer. If that node's own link to the peer is a detour, the route includes those carriers.
func (p *peer) candidateDetours(ctx context.Context) []string {
	linked := p.t.Connected()
	found := make([]string, len(linked))
	ctx, cancel := context.WithTimeout(ctx, 2*minSilence)
	defer cancel()
	var calls sync.WaitGroup
	for i, c := range linked {
		if c.ID.Node != p.node && c.Via == "" && !p.t.Silent(c.ID.Node) {
			calls.Go(func() {
				further, err := p.t.Call(ctx, c.ID.Node, callHears, []byte(p.node))
				if err == nil {
					found[i] = strings.TrimSuffix(c.ID.Node+carrierSeparator+string(further), carrierSeparator)
				}
			})
		}
	}
	calls.Wait()
	return slices.DeleteFunc(found, func(via string) bool { return via == "" })
}

// answerHearsPeer answers callHears: it returns the carriers of this node's link to the named node. It fails if that node is silent, or if
// a detour through this node would be too long or would lead through the caller.
func (t *Transport) answerHearsPeer(_ context.Context, from PeerID, node []byte) ([]byte, error) {
	info, _ := t.Peer(string(node))
	further := strings.Split(info.Via, carrierSeparator)
	if len(further) >= maxCarriers || slices.Contains(further, from.Node) || t.Silent(string(node)) {
		return nil, ErrNotConnected
	}
	return []byte(info.Via), nil
}

// openEcho makes a connection on which the peer sends back what it receives, as every node does for a tunnel without a destination.
func (p *peer) openEcho(ctx context.Context, via string) (net.Conn, error) {
	return p.t.openTunnel(ctx, p.t.dialer(p.node, via), p.node, tunnelRequest{})
}

// awaitDirect ends a detour when the direct route has passed its probation.
func (p *peer) awaitDirect(detour *route, probation time.Duration) {
	for !p.directPassesProbation(detour.ctx, probation) {
		if !retry.Sleep(detour.ctx, time.Second) {
			return
		}
	}
	p.mu.Lock()
	p.probation = min(2*probation, probationMax)
	p.mu.Unlock()
	p.changeRoute(detour, "")
}

// directPassesProbation reports whether the direct route echoes test data promptly and without a gap for the whole probation.
func (p *peer) directPassesProbation(ctx context.Context, probation time.Duration) bool {
	conn, err := p.openEcho(ctx, "")
	if err != nil {
		return false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	trial := make([]byte, trialBytes)
	for began := time.Now(); time.Since(began) < probation; {
		_ = conn.SetDeadline(time.Now().Add(detourAfter/2 + 2*p.trips.get()))
		if echo(conn, trial) != nil || !retry.Sleep(ctx, trialPause) {
			return false
		}
	}
	return true
}

// dialRouted is DialNode on the same route as the link to the node. The connection is closed when that route changes.
func (t *Transport) dialRouted(ctx context.Context, node, addr string, proto Proto) (net.Conn, error) {
	p := t.peer(node)
	if p == nil {
		return t.DialNode(ctx, node, addr, proto)
	}
	r := p.currentRoute()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	conn, err := t.dialWith(ctx, t.dialer(node, r.via), node, addr, proto)
	if err != nil {
		return nil, err
	}
	return routedConn{conn, context.AfterFunc(r.ctx, func() { _ = rawSocket(conn).Close() })}, nil
}

// routedConn is a connection that is closed when its route is given up. release cancels that arrangement.
type routedConn struct {
	net.Conn
	release func() bool
}

// Close implements net.Conn.
func (c routedConn) Close() error {
	c.release()
	return c.Conn.Close()
}

// reportRouteChange logs the session's route and tells Config.OnReroute of it, if the route differs from that of the peer's previous session.
func (s *session) reportRouteChange() {
	via := s.info.Via
	if via == s.p.lastReportedVia {
		return
	}
	s.p.lastReportedVia = via
	if via == "" {
		s.t.log.Info("the link is direct again", "peer", s.id.Node)
	} else {
		s.t.log.Warn("the direct link is broken; another node carries it", "peer", s.id.Node, "via", via)
	}
	if s.t.cfg.OnReroute != nil {
		s.t.cfg.OnReroute(s.id.Node, via)
	}
}
