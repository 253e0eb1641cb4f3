package detector

import (
	"time"

	"warren/metadata/base/retry"
)

// A node whose links were lossy is distrusted: it gets no masters for a while. That time doubles whenever the losses return. If all nodes
// have a rate limit, the losses appear wherever the masters are. The doubling keeps the masters from moving from node to node for ever.
const (
	distrustMin = time.Minute
	distrustMax = time.Hour
)

// distrust is the period in which a node, which may be this one, gets no masters because its links were lossy. span is how long it lasts after the
// last lossy tick.
type distrust struct {
	span, until time.Duration
}

// renewed returns the distrust after another tick with lossy links. If the previous distrust had ended, this is a relapse, and the span doubles.
// After distrustMax without distrust, the span begins at distrustMin again.
func (d distrust) renewed(now time.Duration) distrust {
	switch {
	case now >= d.until+distrustMax:
		d.span = distrustMin
	case now >= d.until:
		d.span = retry.Backoff{First: distrustMin, Max: distrustMax}.After(d.span)
	}
	d.until = now + d.span
	return d
}

// RecentlyLossyNodes returns the nodes, possibly including this one, whose links are lossy or recently were, so that they were in no majority with
// sound links to each other.
func (d *Detector) RecentlyLossyNodes() []string {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.core.distrusted(d.cfg.Clock())
}

// distrusted lists the nodes, this one included, whose distrust has not ended.
func (c *core) distrusted(now time.Duration) (nodes []string) {
	for _, name := range append([]string{c.self}, c.sortedPeers...) {
		if now < c.distrust[name].until {
			nodes = append(nodes, name)
		}
	}
	return nodes
}
