package detector

import (
	"context"
	"time"

	"warren/metadata/state"
)

// MayServe reports whether another node may still have clients. A change that must reach all clients, such as a revoked permission, has to
// wait for every such node. A node that is up may, unless it says that it is paused; its silence proves nothing, because it can be silent
// to this node alone. A node that was declared down may have clients until it must have noticed that it is cut off.
func (d *Detector) MayServe(n *state.Node) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.core.mayServe(d.cfg.Clock(), n)
}

// mayServe is MayServe at the time now. A witness and an unknown node have no clients.
func (c *core) mayServe(now time.Duration, n *state.Node) bool {
	p := c.peers[n.Name]
	if n.Witness || p == nil {
		return false
	}
	// contactGap is for how long there has been no two-way contact with the node, and p.last is its last heartbeat.
	contactGap, interval := c.contactGap(now, p), max(c.t.Interval, time.Duration(p.last.Interval)*time.Millisecond)
	if n.Status.Up() {
		return !p.last.Paused || now-p.heard >= 2*interval // a report of a pause counts for two intervals only
	}
	if !n.Fenced && now < p.pausesBy {
		return true
	}
	// A fenced node is dead, a paused one has closed its clients, and another incarnation is not the one that was declared down.
	if n.Fenced || p.last.Paused || p.incarnation != n.Incarnation {
		return false
	}
	// The node's last answer may be two intervals older than the loss of contact, and it pauses only at its next tick.
	return contactGap < c.grantDurationTo(n.Name)+3*interval
}

// noteDown is called when a node's record changes to down. If the node has been silent here for much longer than the leader waits, this
// node's last contact does not show when the node was cut off from the others. The time by which it must have paused, pausesBy, is then
// estimated from the time of the verdict.
func (c *core) noteDown(now time.Duration, node string, p *peer) {
	if c.contactGap(now, p) > c.t.Unreachable+2*c.t.Interval {
		// The leader waits for Unreachable before its verdict, so the node was cut off at least that long ago. From then on, the limit of
		// mayServe applies.
		p.pausesBy = now - c.t.Unreachable + c.grantDurationTo(node) + 3*c.t.Interval
	}
}

// Interval is the time between the heartbeats of an incarnation, in whole milliseconds; 0 if it has not said.
func (d *Detector) Interval(of state.NodeIncarnation) time.Duration {
	if of.Node == d.cfg.Self {
		return d.cfg.Timing.Interval.Truncate(time.Millisecond)
	}
	d.mu.RLock()
	defer d.mu.RUnlock()
	if p := d.core.peers[of.Node]; p != nil && p.last.Incarnation == of.Incarnation {
		return time.Duration(p.last.Interval) * time.Millisecond
	}
	return 0
}

// grantDurationTo returns how long a grant to a node runs. Nodes may have different settings, and the holder counts by its own, so the longer of the two
// settings applies.
func (c *core) grantDurationTo(node string) time.Duration {
	p := c.peers[node]
	if p == nil || !p.everHeard {
		return c.t.Grant
	}
	return max(c.t.Grant, time.Duration(p.last.Grant)*time.Millisecond)
}

// resumption tracks the catch-up with the leader that a paused node needs before it serves again. Only Run's goroutine uses it.
type resumption struct {
	caughtUp chan bool // the outcome of the catch-up that is under way; nil: none is
	done     bool
}

// mayResume reports whether a paused node that reaches a majority again has caught up with the leader, and starts that catch-up if none is under
// way. The other nodes have not waited for it, so its users, permissions and bindings may be old, and it may have been declared down.
func (d *Detector) mayResume() bool {
	r := &d.resumption
	if d.cfg.CatchUp == nil || r.done {
		return true
	}
	if r.caughtUp == nil {
		outcome := make(chan bool, 1)
		if d.start(func(ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, d.raftTimeout())
			defer cancel()
			outcome <- d.cfg.CatchUp(ctx) == nil
		}) {
			r.caughtUp = outcome
		}
	}
	return false
}
