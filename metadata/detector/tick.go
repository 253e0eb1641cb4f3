package detector

import (
	"context"
	"math"
	"slices"
)

// tick runs once per heartbeat interval. It gathers observations, has the core decide, and carries the decision out: it sends heartbeats,
// declares nodes down, replaces a failed leader, and pauses or resumes this node.
func (d *Detector) tick() {
	now := d.cfg.Clock()
	d.noteTick(now)
	g, seen := d.group(), d.observe()
	d.guessTime()
	d.compareClocks(d.cfg.Members())

	d.mu.Lock()
	c := d.core
	gap := c.wake(now) // how long this process was suspended, or 0
	c.observe(now, g, seen)
	decided := c.decide(now, g)
	paused := d.paused != ""
	c.pausedInMinority = paused && decided.pause != ""
	// late says that heartbeats are overdue, so background work yields to them. stalled are the nodes whose disks share a stall.
	late, stalled, unheard := c.late(now), c.awaitedDisks(now, g), c.own.Unheard
	d.stalledAlone.Store(int64(c.disk.stalledAloneFor))
	d.mu.Unlock()

	d.heartbeatsMuted.Store(decided.mute)
	d.keepMirrors.Store(decided.keepMirrors) // the fault is this node's or the whole cluster's, so masters must drop no mirror
	if late && d.cfg.Yield != nil {
		d.cfg.Yield(d.cfg.Timing.Interval * 5 / 4) // until after the next tick
	}
	d.sendHeartbeats()
	if gap > 0 {
		d.log.Warn("this process was suspended", "gap", gap)
	}
	d.noteDiskWait(stalled)
	d.probeHandshakes(unheard)
	d.backoff = max(0, d.backoff-1) // ticks until another forced election or forecast may be tried
	if down := decided.down; len(down) == 1 && down[0].cause == ended {
		d.HandleReport(down[0].place()) // first checks for other nodes that have died at the same moment
	} else {
		d.declare(d.filterByForecast(down))
	}
	if decided.failedLeader != "" && d.backoff == 0 {
		d.backoff = outsideTicks
		d.log.Warn("the metadata leader has no sound links to a majority", "peer", decided.failedLeader)
		d.startOnce("replace the leader", func(context.Context) { d.cfg.Raft.ElectNow(decided.failedLeader) })
	}
	// A paused node that reaches a majority again stays paused until it has caught up with the leader.
	if decided.pause == "" && paused && !d.mayResume() {
		return
	}
	d.setPaused(decided.pause, decided.cure)
	d.resumption = resumption{}
}

// group reads what this node's Raft knows now.
func (d *Detector) group() group {
	g := group{voters: d.cfg.Raft.Voters(), leads: d.cfg.Raft.IsLeader(), stored: math.MaxUint64, hangs: d.cfg.Raft.Hangs()}
	g.leader, g.term = d.cfg.Raft.Leader()
	g.former = d.cfg.Raft.FormerLeader()
	if d.cfg.Stored != nil {
		g.stored = d.cfg.Stored()
	}
	return g
}

// observe reads the state of this node's links and disk for a tick.
func (d *Detector) observe() observation {
	o := observation{
		healthy: map[string]bool{}, lossy: map[string]bool{}, carried: d.cfg.Links.PayloadBytes(),
		diskFailure: d.cfg.Disk.Failure(), stalled: d.cfg.Disk.Stalled(),
	}
	// A link resets its loss statistics when it tries another route, so peers whose links were lossy recently count as lossy too.
	lossy := slices.DeleteFunc(d.RecentlyLossyNodes(), func(node string) bool { return node == d.cfg.Self })
	for _, name := range d.peerNames() {
		o.healthy[name], o.lossy[name] = d.cfg.Links.Quality(name)
		if o.lossy[name] {
			lossy = append(lossy, name)
		}
	}
	o.awaited = d.cfg.Links.AwaitedNodes(lossy)
	return o
}

// probeHandshakes finds out which of the silent nodes complete the handshake of a new connection. A node behind a wrong MTU does, because small
// packets pass.
func (d *Detector) probeHandshakes(unheard []string) {
	for _, node := range unheard {
		if d.upIncarnation(node) == 0 {
			continue
		}
		d.startOnce("greet "+node, func(ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, d.cfg.Timing.Unreachable)
			defer cancel()
			if d.cfg.Network.TryHandshake(ctx, node) {
				d.mu.Lock()
				defer d.mu.Unlock()
				d.core.peers[node].handshakeValidUntil = d.cfg.Clock() + d.cfg.Timing.Unreachable
			}
		})
	}
}

// filterByForecast filters the leader's verdicts. A node "only holds up work" if it runs, but work stands still behind its bad links. Such
// nodes stay in the list if a forecast (Links.BetterWithout) says that the queues gain without them. The forecast is costly, so after a
// negative one it is not repeated for outsideTicks.
func (d *Detector) filterByForecast(down []downVerdict) []downVerdict {
	var lossy []string
	for _, n := range down {
		if n.cause == holdsUpWork {
			lossy = append(lossy, n.Node)
		}
	}
	if len(lossy) > 0 && d.backoff == 0 {
		if d.cfg.Links.BetterWithout(lossy) {
			return down
		}
		d.backoff = outsideTicks
	}
	return withoutLossyNodes(down)
}

// withoutLossyNodes removes the nodes that only hold up work from the list, in place. Those that are left are dead, unreachable or paused.
func withoutLossyNodes(down []downVerdict) []downVerdict {
	return slices.DeleteFunc(down, func(n downVerdict) bool { return n.cause == holdsUpWork })
}

// absentVerdicts makes the leader's verdict between two ticks, without the nodes that only hold up work. It returns nil if this node does not lead,
// or has just been suspended.
func (d *Detector) absentVerdicts() []downVerdict {
	g := d.group()
	if !g.leads || d.suspendedAt(d.cfg.Clock()) { // the next tick subtracts the suspension from the peers' silence
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.cfg.Clock()
	d.core.noteGroup(now, g)
	return withoutLossyNodes(d.core.downVerdicts(now, g))
}
