package link

import (
	"context"
	"sync"
	"time"

	"warren/dataplane/link/fair"
)

// This file measures the packet loss of each direct link from the kernel's TCP statistics. A lossy link is never silent, but it delays
// every queue that uses it. The results make the link look for a detour (detour.go), and tell the failure detector which node has the bad
// network.

// lossPause is the least time between two samples of a link's losses.
const lossPause = 400 * time.Millisecond

// losses records the packet loss on the direct route to a peer. The record outlasts the peer's sessions.
type losses struct {
	mu      sync.Mutex
	loss    fair.LossTracker
	sampled time.Time
	session uint64
}

// Quality reports whether the link to a node is sound, which means direct and without a sign of packet loss, and whether it is lossy. It takes a new
// sample from the kernel if one is due. A detour is neither, because the kernel sees only its first hop. A missing link stays lossy if the last one
// was.
func (t *Transport) Quality(node string) (sound, lossy bool) { return t.quality(node, lossPause) }

// quality is Quality, with a new sample if the last one is at least maxAge old.
func (t *Transport) quality(node string, maxAge time.Duration) (sound, lossy bool) {
	p := t.peer(node)
	if p == nil {
		return false, false
	}
	s, err := t.currentSession(node)
	l := &p.losses
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		return false, l.loss.IsLossy()
	}
	if s.info.Via != "" { // the direct route starts with a clean record when it is used again
		l.loss = fair.LossTracker{}
		return false, false
	}
	if l.session != s.id.Session {
		l.session = s.id.Session
		l.loss.Reconnect()
	}
	if tcpStats := tcpStatsOf(rawSocket(s.conn)); tcpStats != nil && time.Since(l.sampled) >= maxAge {
		if now, known := tcpStats(); known {
			l.loss.Observe(now)
		}
		l.sampled = time.Now()
	}
	return !l.loss.MayBeLossy(), l.loss.IsLossy()
}

// busy reports whether the link carried much data while it lost packets. That suggests a provider's rate limit on a node, which drops the
// excess packets and which a detour would not avoid.
func (l *losses) busy() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.loss.Busy()
}

// fullPacket is a size that exceeds the payload of one Ethernet packet.
const fullPacket = 1500

// probeOtherLinks sends test packets on this node's other direct links when the link to p fails. The fault may be this node's own, and an
// idle link would show that too late. If all links of this node show the fault together, the cluster blames this node and not the healthy
// peer. One full packet reveals a wrong MTU. With series, a train of small calls also reveals packet loss.
func (p *peer) probeOtherLinks(series bool) {
	for _, c := range p.t.Connected() {
		if other := p.t.peer(c.ID.Node); other != nil && other != p && c.Via == "" && !other.probing.Swap(true) {
			p.t.spawn(func() {
				defer other.probing.Store(false)
				ctx, cancel := context.WithTimeout(p.t.ctx, lossPause)
				defer cancel()
				_, _ = p.t.Call(ctx, other.node, callEcho, make([]byte, fullPacket))
				if series {
					_, _ = echoSeries(ctx, p.t, other.node) // the result is not needed, because the kernel counts the lost packets
				}
			})
		}
	}
}
