package detector

import "time"

// This file decides when a node that is cut off pauses, which means that it closes its clients. The other nodes may declare such a node
// down and move its queues, and it would not learn of that. Its clients are better off if they reconnect to another node.

// minorityReason returns why this node has to pause for lack of contact, or "". Either it has not reached a majority of the voters for Timing.Grant, or a
// peer reaches a current leader that this node does not reach. That leader may declare this node down.
func (c *core) minorityReason(now time.Duration, g group) (why string) {
	reached := g.count(func(voter string) bool { return voter == c.self || c.reached(now, voter) })
	if len(g.voters) > 0 && reached < g.majority() {
		return "cannot reach a majority of the voters"
	}
	for _, name := range c.sortedPeers {
		p := c.peers[name]
		leader := p.last.Leader
		// Only a peer that was heard recently counts, and only if it names a leader, other than this node, of the present term or a later
		// one.
		if !p.everHeard || now-p.heard >= 2*c.t.Interval || leader == "" || leader == c.self || p.last.Term < g.term {
			continue
		}
		// A leader without a majority is about to be replaced, and can declare nobody down.
		if c.reached(now, leader) || c.unheardBy(now, g, leader) >= g.majority() {
			continue
		}
		if leader == name {
			return "the leader " + leader + " is heard, but does not hear this node"
		}
		return "the leader " + leader + " cannot be reached, but " + name + " reaches it"
	}
	return ""
}

// electionWait is how long an election may take that needs the votes of nodes which have started anew.
const electionWait = 10 * time.Second

// leaderlessReason returns why this node has to pause although it reaches a majority, or "". It pauses if it has had no leader for electionWait, and the
// majority depends on voters whose incarnations are not in the metadata yet. A voter that has come back without its metadata, or with old ones,
// sends heartbeats but casts no vote.
func (c *core) leaderlessReason(now time.Duration, voters []string) (why string) {
	// settled counts this node, and the voters that it reaches and whose running incarnations are in the metadata.
	settled := 0
	for _, v := range voters {
		if n, known := c.nodes[v]; v == c.self || (known && c.reached(now, v) && n.Incarnation == c.peers[v].incarnation) {
			settled++
		}
	}
	if now-c.leaderSeenAt < electionWait || settled > len(voters)/2 { // leaderSeenAt is when this node last knew a leader
		return ""
	}
	return "cannot reach a majority of the voters: some are still starting, and elect no leader"
}

// reached reports whether there has been two-way contact with a node within Timing.Grant, the time for which the granter of a lease honours
// it.
func (c *core) reached(now time.Duration, node string) bool {
	return c.contactGap(now, c.peer(now, node)) < c.t.Grant
}
