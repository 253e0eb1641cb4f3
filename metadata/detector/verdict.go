package detector

import (
	"cmp"
	"slices"
	"time"

	"warren/metadata/state"
)

// This file makes every verdict: whether a node is declared down, whether the leader is replaced, and whether this node pauses
// (docs/design/verdicts.md). The other files gather the evidence and carry the verdicts out. A sound majority is a majority of the voters
// whose links to each other are all direct and without packet loss.

// cause is the reason for declaring an incarnation down, as it is logged. causeNone means that the node stays up.
type cause string

const (
	causeNone          cause = ""
	superseded         cause = "a newer incarnation runs"
	ended              cause = "its process has ended"
	refusesConnections cause = "it refuses the connections of a majority"
	unreachable        cause = "a majority has no contact with it"
	pausedItself       cause = "it reports that it has paused"
	holdsUpWork        cause = "work stands still behind its bad links"
)

// evidence is what this node knows of another one's incarnation.
type evidence struct {
	ended, superseded bool // its process has ended; a newer incarnation runs

	refusedBy int  // voters whose connections it has refused since it was last heard
	silent    bool // this node's own timeout for it has expired
	unheardBy int  // voters that have no two-way contact with it

	pauseRelayed bool // a peer reports that it has paused, and a majority serves
	pauseLasts   bool // it has reported its pause for a while, although a majority serves

	lossy   bool // lossy links keep it out of every sound majority
	outside bool // unsound links of any kind have kept it out of every sound majority for a while
	awaited bool // clients have waited for it for seconds, and no busy link or slow disk explains that
}

// verdict decides whether an incarnation is down.
func (e evidence) verdict(majority int) cause {
	switch {
	case e.superseded:
		return superseded
	case e.ended:
		return ended
	case e.refusedBy >= majority:
		return refusesConnections
	case e.silent && e.unheardBy >= majority:
		return unreachable
	case e.silent && e.pauseRelayed, e.pauseLasts:
		return pausedItself
	case e.outside && e.awaited:
		return holdsUpWork
	}
	return causeNone
}

// group is this node's view of the Raft group at one moment.
type group struct {
	voters []string
	leader string
	former string // the last leader, used while there is none; see Raft.FormerLeader
	term   uint64
	leads  bool
	stored uint64 // the last entry of its log
	hangs  bool   // see Raft.Hangs
}

func (g group) majority() int { return len(g.voters)/2 + 1 }

// count returns the number of voters for which holds is true.
func (g group) count(holds func(voter string) bool) (n int) {
	for _, voter := range g.voters {
		if holds(voter) {
			n++
		}
	}
	return n
}

// downVerdict is an incarnation that is to be declared down.
type downVerdict struct {
	state.DownNode
	cause cause
}

// decision is what a node does at a tick.
type decision struct {
	down         []downVerdict
	failedLeader string // the leader that this follower wants replaced, or ""
	// pause is the reason why this node closes its clients, or "". cure is the advice to its operator. With mute, the node also sends no
	// heartbeats, so that the other nodes go on without it.
	pause, cure string
	mute        bool
	// keepMirrors means that the fault is this node's or the whole cluster's, so its masters must not drop a mirror when a ring makes no
	// progress.
	keepMirrors bool
}

// decide makes the verdicts of a tick, after observe.
func (c *core) decide(now time.Duration, g group) (d decision) {
	// While there is no leader, the former leader is judged, because the first candidate may lack an entry of the log and lose its
	// election. Unless the other voters also start elections, the failed leader can win again.
	leader := cmp.Or(g.leader, g.former)
	if g.leads {
		d.down = c.downVerdicts(now, g)
	} else if leader != "" && leader != c.self && c.leaderFails(now, g, leader) {
		d.failedLeader = leader
	}
	switch starved := c.starved(now); {
	case c.disk.failure != "":
		d.pause, d.cure, d.mute = c.disk.failure, diskCure, true
	case c.disk.stalledAloneFor > c.stallLimit(): // this disk stalls while those of a majority work
		d.pause, d.cure, d.mute = DiskStalls, diskCure, true
	case g.hangs:
		d.pause, d.cure, d.mute = Hangs, HangRemedy, true
	case starved != "":
		d.pause, d.cure, d.mute = starved, starvedCure, true
	default:
		d.pause, d.cure = cmp.Or(c.minorityReason(now, g), c.leaderlessReason(now, g.voters)), MajorityRemedy
	}
	hears := func(voter string) bool { return !slices.Contains(c.own.Unheard, voter) }
	// The fault is not a mirror's if this node pauses, stalled disks leave no working majority, lossy links keep this node out of every
	// sound majority, or this node hears no majority.
	d.keepMirrors = d.pause != "" || c.stallIsShared(now, g) || c.lossyOutsiders[c.self] || g.count(hears) < g.majority()
	return d
}

// downVerdicts is the leader's verdict on the incarnations that count as up. Nodes that fell silent within the same heartbeat interval
// are declared down together, so that none of them is promoted.
func (c *core) downVerdicts(now time.Duration, g group) []downVerdict {
	down := c.downVerdictsAfter(now, g, c.t.Unreachable)
	if slices.ContainsFunc(down, func(n downVerdict) bool { return n.cause == unreachable }) {
		return c.downVerdictsAfter(now, g, c.t.Unreachable-c.t.Interval)
	}
	return down
}

// downVerdictsAfter returns the peers that count as up and are to be declared down. silence is the timeout after which a peer counts as silent.
func (c *core) downVerdictsAfter(now time.Duration, g group, silence time.Duration) (down []downVerdict) {
	for _, name := range c.sortedPeers {
		n := c.nodes[name]
		if n == nil || !n.Status.Up() || name == c.self {
			continue
		}
		of := state.NodeIncarnation{Node: name, Incarnation: n.Incarnation}
		if why := c.evidence(now, g, of, silence).verdict(g.majority()); why != causeNone {
			down = append(down, c.down(now, of, why))
		}
	}
	return down
}

// down builds the verdict on an incarnation. The incarnation is fenced only if its end is proved. Answers is set if the node seems to be running and
// so will rejoin, because a queue may then wait for its copy.
func (c *core) down(now time.Duration, of state.NodeIncarnation, why cause) downVerdict {
	answers := why != ended && why != refusesConnections
	if why == unreachable {
		// An unreachable node still seems to run if this node has heard it lately, or if it answers on new connections.
		answers = c.heardRecently(now, of.Node) || now < c.peers[of.Node].handshakeValidUntil
	}
	return downVerdict{cause: why, DownNode: state.DownNode{
		Node: of.Node, Incarnation: of.Incarnation, Reason: state.ReasonFailure, Fenced: c.ended(of), Answers: answers,
	}}
}

// leavesMajority reports whether enough voters run to commit the verdicts now. Otherwise the leader must not propose them. They would stay in its
// log, and take effect just when a failed node has returned, so that a queue might be promoted with a loss although its complete copy is back.
func (c *core) leavesMajority(now time.Duration, g group, down []downVerdict) bool {
	runs := func(voter string) bool {
		if i := slices.IndexFunc(down, func(n downVerdict) bool { return n.Node == voter }); i >= 0 {
			return down[i].Answers
		}
		if n := c.nodes[voter]; voter == c.self || n == nil || n.Status.Up() {
			return true
		}
		// A voter that was declared down earlier counts if it is heard, unless the process that was heard has ended since.
		return c.heardRecently(now, voter) && !c.ended(state.NodeIncarnation{Node: voter, Incarnation: c.peers[voter].incarnation})
	}
	return g.count(runs) >= g.majority()
}

// leaderFails reports whether a follower should have the leader replaced: a majority has no contact with the leader, or the leader is in no sound
// majority. Raft alone would keep that leader as long as its own small packets pass.
func (c *core) leaderFails(now time.Duration, g group, leader string) bool {
	e := c.evidence(now, g, state.NodeIncarnation{Node: leader}, c.t.Unreachable)
	lostByMajority := e.silent && e.unheardBy >= g.majority()
	return lostByMajority || e.lossy || e.outside
}
