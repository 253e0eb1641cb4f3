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

// MayServeAlone says whether a node has answered so lately that it need not have paused, even if it has been cut off
// from all others since. Its last answer may be two intervals older than the cut, and it pauses at a tick.
func (d *Detector) MayServeAlone(node string) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	p, t := d.core.peers[node], d.cfg.Timing
	return p != nil && p.ever && d.core.quiet(d.cfg.Clock(), p) < t.Grant+3*t.Interval
}
