package detector

import "time"

// Quiet is for how long a node has given no answer: it was not heard, or does not hear this node. For a node that was
// never heard, that is the time since this process began.
func (d *Detector) Quiet(node string) time.Duration {
	d.mu.RLock()
	defer d.mu.RUnlock()
	now := d.cfg.Clock()
	if p := d.core.peers[node]; p != nil {
		return d.core.quiet(now, p)
	}
	return now - d.core.started
}

// lateFor is for how many intervals a node counts as late. One that is quiet for longer is not held up by this node's work.
const lateFor = 12

// late says whether the heartbeats of a node that is up, or its answers to this node's, are overdue. They share a link with the frames of
// all queues, so that is how either end learns that the other has a backlog of them.
func (c *core) late(now time.Duration) bool {
	for name, n := range c.nodes {
		if p := c.peers[name]; p != nil && p.ever && n.Status.Up() {
			if quiet := c.quiet(now, p); quiet > c.t.Interval*3/2 && quiet < lateFor*c.t.Interval {
				return true
			}
		}
	}
	return false
}
