package detector

import "time"

// Heartbeats use one link for both directions, but Raft needs connections that the leader opens. So a node can be starved: it hears the
// leader but gets no log entries from it. Without the check in this file, it would serve for ever with old users and bindings.

// starvedAfter is how long a node may lag without receiving an entry before it pauses. It is longer than the replacement of a Raft
// connection takes, and short enough that changes which wait for such a node still end within their 20 s.
const starvedAfter = 10 * time.Second

// starvedCure is the next step for the operator of such a node.
const starvedCure = "let the leader open connections to this node: check the firewall, the cookies and the certificates"

// logLag records since when this node has been behind the leader without receiving an entry. stored is the end of its log at that time.
type logLag struct {
	leader string // the leader that has entries which this node lacks; "" if it lacks none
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

// starved returns why this node has to pause and stop its heartbeats, so that the other nodes go on without it, or "" if it need not.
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
	for _, name := range c.sortedPeers {
		if p := c.peers[name]; p.last.Leader == name && p.last.Term >= term && p.last.Applied > stored && now-p.heard < c.t.Grant {
			return name
		}
	}
	return ""
}
