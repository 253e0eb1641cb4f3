package detector

import (
	"time"

	"warren/metadata/state"
)

// silent are the incarnations that count as up and gave no answer for too long. When there is one, those that fell silent within
// the same heartbeat interval are taken with it, so that nodes lost together are declared down together.
func (c *core) silent(now time.Duration) (down []state.DownNode) {
	late := func(limit time.Duration) (out []state.DownNode) {
		for _, name := range c.order {
			n := c.nodes[name]
			if n == nil || !n.Status.Up() || name == c.self || c.quiet(now, c.peers[name]) < limit {
				continue
			}
			out = append(out, c.down(state.Place{Node: name, Incarnation: n.Incarnation}))
		}
		return out
	}
	if len(late(c.t.Unreachable)) == 0 {
		return nil
	}
	return late(c.t.Unreachable - c.t.Interval)
}

// down is the record of an incarnation that is given up. It is fenced only if it has ended for certain.
func (c *core) down(of state.Place) state.DownNode {
	return state.DownNode{Node: of.Node, Incarnation: of.Incarnation, Reason: state.ReasonFailure, Fenced: c.ended(of)}
}

// superseded are the incarnations that count as up although a newer one of their node was heard. The newer one may run on another
// machine, and know nothing of the older one's end.
func (c *core) superseded() (down []state.DownNode) {
	for _, name := range c.order {
		n := c.nodes[name]
		if p := c.peers[name]; n != nil && n.Status.Up() && p.ever && p.incarnation > n.Incarnation {
			down = append(down, c.down(state.Place{Node: name, Incarnation: n.Incarnation}))
		}
	}
	return down
}

// minority says whether this node has to pause, and why: for longer than the lease it reached less than a majority of the
// voters, or a peer that it hears knows a current leader that it does not hear itself.
func (c *core) minority(now time.Duration, voters []string, term uint64) (why string) {
	reached := 0
	for _, v := range voters {
		if v == c.self || c.reached(now, v) {
			reached++
		}
	}
	if len(voters) > 0 && reached <= len(voters)/2 {
		return "cannot reach a majority of the voters"
	}
	for _, name := range c.order {
		p := c.peers[name]
		leader := p.last.Leader
		if !p.ever || now-p.heard >= 2*c.t.Interval || leader == "" || leader == c.self || p.last.Term < term {
			continue
		}
		if !c.reached(now, leader) && leader == name {
			return "the leader " + leader + " is heard, but does not hear this node"
		}
		if !c.reached(now, leader) {
			return "the leader " + leader + " cannot be reached, but " + name + " reaches it"
		}
	}
	return ""
}

// electionWait is how long an election may take that needs the votes of nodes which have started anew.
const electionWait = 10 * time.Second

// leaderless says why this node has to pause although it reaches a majority, if it has to. A voter that has come back without its metadata, or with old ones,
// sends heartbeats and casts no vote.
func (c *core) leaderless(now time.Duration, voters []string, leader string) (why string) {
	if own, known := c.nodes[c.self]; leader != "" || !known || own.Incarnation != c.incarnation {
		c.led = now
	}
	settled := 0
	for _, v := range voters {
		if n, known := c.nodes[v]; v == c.self || known && c.reached(now, v) && n.Incarnation == c.peers[v].incarnation {
			settled++
		}
	}
	if now-c.led < electionWait || settled > len(voters)/2 {
		return ""
	}
	return "cannot reach a majority of the voters: some are still starting, and elect no leader"
}

func (c *core) reached(now time.Duration, node string) bool {
	return c.quiet(now, c.peer(now, node)) < c.t.Grant
}

// heardSince says whether that incarnation was heard after then, and whether a newer one of its node was.
func (c *core) heardSince(then time.Duration, of state.Place) (alive, newer bool) {
	p := c.peers[of.Node]
	if p == nil || !p.ever {
		return false, false
	}
	return p.incarnation == of.Incarnation && p.heard > then, p.incarnation > of.Incarnation
}

// probeTimeout is how long a new leader waits for a node's answer: the time that it was silent before counts.
func (c *core) probeTimeout(now time.Duration, node string) time.Duration {
	left := c.t.Unreachable - (now - c.peer(now, node).heard)
	return max(left, 2*c.t.Interval)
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
