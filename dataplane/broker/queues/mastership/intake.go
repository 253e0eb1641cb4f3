package mastership

import (
	"slices"
	"time"
)

// This file helps PeerMonitor, which judges whether a mirror's node is slow, to tell a busy link from a slow one. A node's intake is the rate at
// which the node receives data. It is compared with the intake of the queue's other mirrors (Comparison.LinkPeers).

// intakeSamples is over how many periods a node's intake is judged. It is small, since a large message passes one link after the other.
const intakeSamples = 2

// intake measures how fast a node receives data, in bytes per second.
type intake struct {
	total  uint64
	at     time.Duration // when total was read
	rates  []float64     // rates of the last periods
	peak   float64       // the highest rate within about delayMemory
	peakAt time.Duration
}

// note takes how many bytes the node has received so far, and adds a rate about once in each samplePeriod. After a gap or a
// restart of that node it begins anew.
func (in *intake) note(now time.Duration, total uint64) {
	if in.at == 0 || now-in.at > sampleGap || total < in.total {
		*in = intake{total: total, at: now}
	}
	if now-in.at < samplePeriod*9/10 {
		return
	}
	rate := float64(total-in.total) / (now - in.at).Seconds()
	in.total, in.at = total, now
	in.rates = keepLast(in.rates, rate, intakeSamples)
	if rate >= in.peak || now-in.peakAt > delayMemory {
		in.peak, in.peakAt = rate, now
	}
}

// recent is the highest rate of the last periods.
func (in *intake) recent() float64 {
	if len(in.rates) == 0 {
		return 0
	}
	return slices.Max(in.rates)
}

// receivesMore reports whether the compared node receives more than twice as fast as each of its peers, as it does while a large message
// comes to it. Probes are delayed on such a link, however good it is, so the link is busy and not slow. That excuse does not apply if a
// peer has lately received slowFactor times as fast.
func (p *PeerMonitor) receivesMore(c Comparison) bool {
	own := p.node(c.Node).intake.recent()
	return !slices.ContainsFunc(c.LinkPeers, func(peer string) bool {
		in := &p.node(peer).intake
		return own <= 2*in.recent() || in.peak >= slowFactor*own
	})
}
