package detector

import (
	"time"

	"warren/retry"
)

// A node whose links were lossy gets no masters for a while. That time doubles with each relapse, so that masters do not move back and
// forth when the losses follow their traffic, as they do where all nodes have a rate limit.
const (
	distrustMin = time.Minute
	distrustMax = time.Hour
)

// distrust is what this node remembers of the lossy links of a node, which may be this one.
type distrust struct {
	span  time.Duration
	until time.Duration
}

// renewed is the distrust after a tick at which the node's links were lossy.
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
