package detector

import (
	"time"

	"warren/retry"
)

// A node whose links were lossy gets no masters for a while. That time doubles with each relapse.
const (
	distrustMin = time.Minute
	distrustMax = time.Hour
)

// distrust is what this node remembers of the lossy links of a node, which may be this one.
type distrust struct {
	span         time.Duration
	since, until time.Duration
}

// renewed is the distrust after a tick at which the node's links were lossy.
func (d distrust) renewed(now time.Duration) distrust {
	switch {
	case now >= d.until+distrustMax:
		d.span, d.since = distrustMin, now
	case now >= d.until:
		d.span, d.since = retry.Backoff{First: distrustMin, Max: distrustMax}.After(d.span), now
	}
	d.until = now + d.span
	return d
}

// noteLossy distrusts a node whose links are lossy, and prolongs the distrust of the nodes whose losses began earlier. The losses may
// have followed the traffic of their masters, as they do where all nodes have a rate limit, and the masters would then go round.
func (c *core) noteLossy(now time.Duration, node string) {
	c.distrust[node] = c.distrust[node].renewed(now)
	for other, d := range c.distrust {
		if now < d.until && d.since < c.distrust[node].since {
			c.distrust[other] = d.renewed(now)
		}
	}
}

// Distrusted are the nodes, this one included, that lossy links keep out of every sound majority, or have kept out lately.
func (d *Detector) Distrusted() []string {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.core.distrusted(d.cfg.Clock())
}

func (c *core) distrusted(now time.Duration) (nodes []string) {
	for _, name := range append([]string{c.self}, c.order...) {
		if now < c.distrust[name].until {
			nodes = append(nodes, name)
		}
	}
	return nodes
}
