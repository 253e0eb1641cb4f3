package detector

import (
	"cmp"
	"slices"
	"time"

	"warren/metadata/state"
)

// Every verdict on a node is made here (docs/design/verdicts.md). The other files gather the evidence and carry the verdicts out.

// cause is why an incarnation is declared down, in the words of the log.
type cause string

const (
	stays        cause = ""
	superseded   cause = "a newer incarnation runs"
	ended        cause = "its process has ended"
	refuses      cause = "it refuses the connections of a majority"
	unreachable  cause = "a majority has no contact with it"
	pausedItself cause = "it reports that it has paused"
	holdsUpWork  cause = "work stands still behind its bad links"
)

// evidence is what this node knows of another one's incarnation.
type evidence struct {
	ended, superseded bool

	refusedBy int  // voters whose connections it has refused since it was last heard
	silent    bool // this node has waited long enough for an answer
	unheardBy int  // voters that have no two-way contact with it

	pauseRelayed bool // a peer hears it say that it has paused
	pauseLasts   bool // it has said so itself for a while, although a majority serves

	lossy   bool // lossy links keep it out of every sound majority
	outside bool // links that are unsound in whatever way have done so for a while
	awaited bool // clients have waited for it for seconds, and no full link or slow disk explains that
}

// verdict decides whether an incarnation is down.
func (e evidence) verdict(majority int) cause {
	switch {
	case e.superseded:
		return superseded
	case e.ended:
		return ended
	case e.refusedBy >= majority:
		return refuses
	case e.silent && e.unheardBy >= majority:
		return unreachable
	case e.silent && e.pauseRelayed, e.pauseLasts:
		return pausedItself
	case e.outside && e.awaited:
		return holdsUpWork
	}
	return stays
}

// group is what this node's Raft knows.
type group struct {
	voters []string
	leader string
	former string // see Raft.FormerLeader
	term   uint64
	leads  bool
	stored uint64 // the last entry of its log
}

func (g group) majority() int { return len(g.voters)/2 + 1 }

// count is for how many voters something holds.
func (g group) count(holds func(voter string) bool) (n int) {
	for _, voter := range g.voters {
		if holds(voter) {
			n++
		}
	}
	return n
}

// condemned is an incarnation that is to be declared down.
type condemned struct {
	state.DownNode
	cause cause
}

// decision is what a node does at a tick.
type decision struct {
	down         []condemned
	failedLeader string
	// pause says why this node closes its clients, and cure what its operator can do. With mute it also sends no heartbeats, so
	// that the others go on without it.
	pause, cure string
	mute        bool
	// keepMirrors: the fault is this node's or everybody's, so its masters blame no mirror for a ring that stands still.
	keepMirrors bool
}

// decide makes the verdicts of a tick, after observe.
func (c *core) decide(now time.Duration, g group) (d decision) {
	// The first candidate may lack an entry. Unless the others stand, too, the failed leader can win again.
	leader := cmp.Or(g.leader, g.former)
	if g.leads {
		d.down = c.condemn(now, g)
	} else if leader != "" && leader != c.self && c.leaderFails(now, g, leader) {
		d.failedLeader = leader
	}
	switch starved := c.starved(now); {
	case c.disk.failure != "":
		d.pause, d.cure, d.mute = c.disk.failure, diskCure, true
	case c.disk.alone > c.stallLimit():
		d.pause, d.cure, d.mute = DiskStalls, diskCure, true
	case starved != "":
		d.pause, d.cure, d.mute = starved, starvedCure, true
	default:
		d.pause, d.cure = cmp.Or(c.minority(now, g), c.leaderless(now, g.voters)), MajorityCure
	}
	hears := func(voter string) bool { return !slices.Contains(c.own.Unheard, voter) }
	d.keepMirrors = d.pause != "" || c.stallIsShared(now, g) || c.limping[c.self] || g.count(hears) < g.majority()
	return d
}

// condemn is the leader's verdict on the incarnations that count as up. Nodes that fell silent within the same heartbeat interval
// are declared down together, so that none of them is promoted.
func (c *core) condemn(now time.Duration, g group) []condemned {
	down := c.condemnAfter(now, g, c.t.Unreachable)
	if slices.ContainsFunc(down, func(n condemned) bool { return n.cause == unreachable }) {
		return c.condemnAfter(now, g, c.t.Unreachable-c.t.Interval)
	}
	return down
}

// condemnAfter returns the peers that count as up and are to be declared down, if a peer is taken as silent after that much silence.
func (c *core) condemnAfter(now time.Duration, g group, silence time.Duration) (down []condemned) {
	for _, name := range c.order {
		n := c.nodes[name]
		if n == nil || !n.Status.Up() || name == c.self {
			continue
		}
		of := state.Place{Node: name, Incarnation: n.Incarnation}
		if why := c.evidence(now, g, of, silence).verdict(g.majority()); why != stays {
			down = append(down, c.down(now, of, why))
		}
	}
	return down
}

// down builds the verdict on an incarnation. The incarnation is fenced only if its end is proved. Answers is set if the node seems to be running and
// so will rejoin, because a queue may then wait for its copy.
func (c *core) down(now time.Duration, of state.Place, why cause) condemned {
	answers := why != ended && why != refuses
	if why == unreachable {
		answers = c.fresh(now, of.Node) || now < c.peers[of.Node].greetedUntil
	}
	return condemned{cause: why, DownNode: state.DownNode{
		Node: of.Node, Incarnation: of.Incarnation, Reason: state.ReasonFailure, Fenced: c.ended(of), Answers: answers,
	}}
}

// leaderFails reports whether a follower should have the leader replaced: a majority has no contact with the leader, or the leader is in no sound
// majority. Raft alone would keep that leader as long as its own small packets pass.
func (c *core) leaderFails(now time.Duration, g group, leader string) bool {
	e := c.evidence(now, g, state.Place{Node: leader}, c.t.Unreachable)
	lostByMajority := e.silent && e.unheardBy >= g.majority()
	return lostByMajority || e.lossy || e.outside
}
