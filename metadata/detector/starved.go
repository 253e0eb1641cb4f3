package detector

import "time"

// Heartbeats share one link for both directions, but Raft needs connections that the leader opens. So a node can hear the leader
// and get no entries from it, and would serve for ever with old users and bindings.

// starvedAfter outlasts a connection of Raft that has to be replaced. The changes that wait for such a node still end within their 20 s.
const starvedAfter = 10 * time.Second

// starvedCure is the next step for the operator of such a node.
const starvedCure = "let the leader open connections to this node: check the firewall, the cookies and the certificates"

// logLag records since when this node has been behind the leader without receiving an entry. stored is the end of its log at that time.
type logLag struct {
	leader string // who has them; "": it lacks none
	stored uint64
	since  time.Duration
}

// noteLogLag updates core.logLag at a tick. The time begins anew if this node was not behind, has got an entry, or a stalled disk may be what keeps
// the entries from its log.
func (c *core) noteLogLag(now time.Duration, g group) {
	if h := c.logLag; h.leader == "" || h.stored != g.stored || c.own.Stalled || c.stallIsShared(now, g) {
		c.logLag = logLag{stored: g.stored, since: now}
	}
	c.logLag.leader = c.leaderAhead(now, g.stored, g.term)
}

// starved says why this node has to fall silent so that the others go on without it; "" if it does not.
func (c *core) starved(now time.Duration) (why string) {
	if c.logLag.leader == "" || now-c.logLag.since < starvedAfter {
		return ""
	}
	return "the leader " + c.logLag.leader + " is heard, but its metadata do not arrive"
}

// leaderAhead returns the peer that says that it leads in term or a later one, and has applied entries beyond stored. It returns "" if there is
// none, or if this node does not count as up.
func (c *core) leaderAhead(now time.Duration, stored, term uint64) string {
	if own := c.nodes[c.self]; own == nil || own.Incarnation != c.incarnation || !own.Status.Up() {
		return ""
	}
	for _, name := range c.order {
		if p := c.peers[name]; p.last.Leader == name && p.last.Term >= term && p.last.Applied > stored && now-p.heard < c.t.Grant {
			return name
		}
	}
	return ""
}
