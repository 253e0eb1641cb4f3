package detector

import "time"

// SilentFor returns for how long there has been no two-way contact with a node: it was not heard, or does not hear this node. For a node that
// was never heard, that is the time since this process began.
func (d *Detector) SilentFor(node string) time.Duration {
	d.mu.RLock()
	defer d.mu.RUnlock()
	now := d.cfg.Clock()
	if p := d.core.peers[node]; p != nil {
		return d.core.contactGap(now, p)
	}
	return now - d.core.started
}

// maxLateIntervals is the longest silence, in heartbeat intervals, that counts as lateness. A longer silence is not caused by this node's workload.
const maxLateIntervals = 12

// late reports whether the heartbeats of a node that is up, or its answers to this node's heartbeats, are overdue. Heartbeats share a link
// with the frames of all queues, so they are late if one end has more frames than it can handle. The node then suspends its background work
// (Config.Yield), before the delay grows into a verdict.
func (c *core) late(now time.Duration) bool {
	for name, n := range c.nodes {
		if p := c.peers[name]; p != nil && p.everHeard && n.Status.Up() {
			if contactGap := c.contactGap(now, p); contactGap > c.t.Interval*3/2 && contactGap < maxLateIntervals*c.t.Interval {
				return true
			}
		}
	}
	return false
}
