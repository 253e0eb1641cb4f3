package detector

import (
	"slices"
	"time"

	"warren/metadata/state"
)

// observation is what a node measures of its own links and disk at a tick.
type observation struct {
	healthy, lossy map[string]bool // the quality of its links, by peer
	carried        int64           // bytes that the links have carried; see Links.PayloadBytes
	awaited        []string        // the nodes for which this node's clients are waiting
	diskFailure    string
	stalled        time.Duration // how long a call to the disk has been waiting
}

// observe stores the observations of a tick in the core, and builds the report that the next heartbeats carry. The reports of all nodes are
// the evidence from which verdict.go decides who is down.
func (c *core) observe(now time.Duration, g group, o observation) {
	c.noteGroup(now, g)
	c.noteLinks(now, o.healthy, o.lossy)
	c.noteOutsiders(now, g.voters)
	c.noteTraffic(now, o.carried)
	c.own = report{Awaited: o.awaited, BusyFor: max(c.busyUntil-now, 0), Slow: o.stalled >= slowCall, Stalled: o.stalled >= stallNotice}
	for _, name := range c.sortedPeers {
		p, n := c.peers[name], c.nodes[name]
		up := n != nil && n.Status.Up()
		// A silent peer is reported early, so that the report has reached the leader when the leader's own timeout expires.
		if c.contactGap(now, p) >= max(c.t.Unreachable-2*c.t.Interval, c.t.Unreachable/2) && (up || slices.Contains(g.voters, name)) {
			c.own.Unheard = append(c.own.Unheard, name)
		}
		if up && p.last.Paused && p.incarnation == n.Incarnation && c.heardRecently(now, name) {
			c.own.Paused = append(c.own.Paused, name)
		}
	}
	c.noteStandstills(now)
	c.noteDisk(now, g, o)
	c.noteLogLag(now, g)
}

// noteGroup adds the voters and the leader to the known peers. It also records when this node last knew a leader, and when it was elected itself.
func (c *core) noteGroup(now time.Duration, g group) {
	for _, name := range append([]string{g.leader, g.former}, g.voters...) {
		if name != "" && name != c.self {
			c.peer(now, name)
		}
	}
	if own, known := c.nodes[c.self]; g.leader != "" || !known || own.Incarnation != c.incarnation {
		c.leaderSeenAt = now
	}
	if g.leads && g.term != c.electedIn {
		c.electedIn, c.elected = g.term, now
	}
}

// reportOf is a node's last report, and empty if it sends none.
func (c *core) reportOf(node string) report {
	if node == c.self {
		return c.own
	}
	if p := c.peers[node]; p != nil && p.last.Report != nil {
		return *p.last.Report
	}
	return report{}
}

// anyReports reports whether says is true for this node's own report, or for that of a fresh peer.
func (c *core) anyReports(now time.Duration, says func(report) bool) bool {
	return says(c.own) || slices.ContainsFunc(c.sortedPeers, func(name string) bool { return c.heardRecently(now, name) && says(c.reportOf(name)) })
}

// evidence gathers what is known of a peer's incarnation; the type evidence in verdict.go explains each field. The peer counts as silent
// after the time silence without two-way contact. A link is sound if it is direct and loses no packets, and a peer is outside if it belongs
// to no majority whose links are sound. A peer is awaited if clients have waited for it for seconds, and no busy link or slow disk explains
// that.
func (c *core) evidence(now time.Duration, g group, of state.NodeIncarnation, silence time.Duration) evidence {
	p := c.peers[of.Node]
	justElected := g.leads && now-c.elected < 2*c.t.Interval // the network may have returned only now
	serving := g.count(func(voter string) bool { return c.serves(now, voter) })
	e := evidence{
		ended:        c.ended(of),
		superseded:   p.everHeard && p.incarnation > of.Incarnation,
		silent:       c.contactGap(now, p) >= silence && !justElected,
		unheardBy:    c.unheardBy(now, g, of.Node),
		pauseRelayed: c.anyReports(now, func(r report) bool { return slices.Contains(r.Paused, of.Node) }) && serving >= g.majority(),
		pauseLasts:   p.last.Paused && c.heardRecently(now, of.Node) && p.lastAt-p.pausedSince >= c.t.Unreachable && serving >= g.majority(),
		lossy:        c.lossyOutsiders[of.Node] && c.ticksOutsideMajority[of.Node] >= lossyTicks,
		outside:      c.ticksOutsideMajority[of.Node] >= outsideTicks,
		awaited:      p.standstills.persistent(),
	}
	// A refusal counts the voters whose connections the peer has refused. It is evidence only if it concerns this incarnation, is recent,
	// and began after the peer's last heartbeat.
	if r := p.refusal; r.of == of && r.at >= p.lastAt && now-r.at < c.t.Unreachable {
		e.refusedBy = r.voters
	}
	return e
}

// serves says whether a node is heard, and has not paused.
func (c *core) serves(now time.Duration, node string) bool {
	if node == c.self {
		return !c.pausedInMinority
	}
	return c.heardRecently(now, node) && !c.peers[node].last.Paused
}

// unheardBy counts the voters that have no contact with a node. It assumes that the node is silent here, so this node counts if it votes.
func (c *core) unheardBy(now time.Duration, g group, node string) int {
	return g.count(func(voter string) bool { return c.lacksContact(now, voter, node) })
}

// lacksContact says whether a voter confirms that a node, which is silent to this one, does not answer. A voter that is not heard
// itself confirms nothing.
func (c *core) lacksContact(now time.Duration, voter, node string) bool {
	switch {
	case voter == c.self:
		return true
	case voter == node || !c.heardRecently(now, voter) || !c.reached(now, voter):
		return false
	}
	return slices.Contains(c.reportOf(voter).Unheard, node)
}
