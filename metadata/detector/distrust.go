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

// distrust is the period in which a node, which may be this one, gets no masters because its links were lossy. span is how long it lasts after the
// last lossy tick.
type distrust struct {
	span         time.Duration
	since, until time.Duration
}

// renewed returns the distrust after another tick with lossy links. If the previous distrust had ended, this is a relapse, and the span doubles.
// After distrustMax without distrust, the span begins at distrustMin again.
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

// distrusted lists the nodes, this one included, whose distrust has not ended.
func (c *core) distrusted(now time.Duration) (nodes []string) {
	for _, name := range append([]string{c.self}, c.order...) {
		if now < c.distrust[name].until {
			nodes = append(nodes, name)
		}
	}
	return nodes
}
