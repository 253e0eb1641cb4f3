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
