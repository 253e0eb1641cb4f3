package simulation

import (
	"math/rand/v2"
	"time"
)

const (
	// mtu is the size of a full packet.
	mtu = 1400
	// resendAfter is when TCP first sends a packet again that nothing follows.
	resendAfter = 200 * time.Millisecond
)

// Policer is a provider's rate limit on the paths that share it. It drops what exceeds the rate, and TCP adapts: the paths carry the
// full rate, and send many packets twice. network.mu guards it.
type Policer struct {
	Rate float64 // bytes per second
	busy time.Time
}

// pass is when bytes that are sent at some time have got through, and how often they were dropped.
func (p *Policer) pass(rng *rand.Rand, at time.Time, size int) (_ time.Time, lost uint32) {
	const burst = 20 * time.Millisecond
	if p.busy.Before(at) {
		p.busy = at
	}
	p.busy = p.busy.Add(time.Duration(float64(size) / p.Rate * float64(time.Second)))
	switch {
	case p.busy.Sub(at) < burst:
		return at, 0
	case size > mtu:
		return p.busy, 1
	case rng.IntN(10) == 0: // there is no queue, so a small packet passes at once or not at all
		return at.Add(resendAfter), 1
	}
	return at, 0
}

// limitRate polices what a node sends to the others, or what it receives from them.
func (n *Node) limitRate(rate float64, incoming bool) (mend func()) {
	policer := &Policer{Rate: rate}
	concerns := func(from, to string) bool { return n.touches(from, to) && incoming == (to == n.Machine.Name) }
	return n.c.paths(concerns, func(p *Path, on bool) {
		p.Policer = nil
		if on {
			p.Policer = policer
		}
	})
}
