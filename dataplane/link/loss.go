package link

import (
	"context"
	"sync"
	"time"

	"warren/dataplane/link/fair"
)

// lossPause is the least time between two samples at a link's losses.
const lossPause = 400 * time.Millisecond

// losses are those of the direct route to a peer, and outlast its links.
type losses struct {
	mu      sync.Mutex
	loss    fair.Loss
	sampled time.Time
	session uint64
}

// Quality asks the kernel whether a node's link loses many of this node's packets, or is sound: direct, and without a
// sign of that. Of a detour it would see only the first hop.
func (t *Transport) Quality(node string) (sound, lossy bool) { return t.quality(node, lossPause) }

// quality is Quality by a sample that is younger than maxAge.
func (t *Transport) quality(node string, maxAge time.Duration) (sound, lossy bool) {
	p := t.peer(node)
	if p == nil {
		return false, false
	}
	s, err := t.live(node)
	l := &p.losses
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		return false, l.loss.Lossy()
	}
	if s.info.Via != "" { // the direct route will have to prove itself anew
		l.loss = fair.Loss{}
		return false, false
	}
	if l.session != s.id.Session {
		l.session = s.id.Session
		l.loss.Reconnect()
	}
	if tcpStats := tcpStatsOf(bare(s.conn)); tcpStats != nil && time.Since(l.sampled) >= maxAge {
		if now, known := tcpStats(); known {
			l.loss.Observe(now)
		}
		l.sampled = time.Now()
	}
	return !l.loss.Doubtful(), l.loss.Lossy()
}

func (l *losses) busy() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.loss.Busy()
}

// fullPacket is more bytes than a packet of Ethernet holds.
const fullPacket = 1500

// exerciseOthers sends packets on this node's other links when one fails. The fault may be its own, and an idle link shows its
// losses or a wrong MTU too late. A full packet finds the second, and the series of small ones the first.
func (p *peer) exerciseOthers(series bool) {
	for _, c := range p.t.Connected() {
		if other := p.t.peer(c.ID.Node); other != nil && other != p && c.Via == "" && !other.exercising.Swap(true) {
			p.t.spawn(func() {
				defer other.exercising.Store(false)
				ctx, cancel := context.WithTimeout(p.t.ctx, lossPause)
				defer cancel()
				_, _ = p.t.Call(ctx, other.node, callEcho, make([]byte, fullPacket))
				if series {
					_, _ = callTrain(ctx, p.t, other.node) // the kernel counts what is lost
				}
			})
		}
	}
}
