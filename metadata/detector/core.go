package detector

import (
	"math"
	"slices"
	"time"

	"warren/metadata/state"
)

// Timing holds the intervals and timeouts of failure detection and leases (metadata.md). Tests shorten the durations.
type Timing struct {
	Interval    time.Duration // between heartbeats; 500 ms
	Grant       time.Duration // how long the granter of a lease honours it; 3 s
	Lease       time.Duration // how long the holder of a lease relies on it; 2.7 s
	Unreachable time.Duration // silence after which a node is declared down; 3 s
	Dial        time.Duration // one dial to check for a crash, or one request to a voter; 500 ms
}

// DefaultTiming returns the durations that metadata.md specifies.
func DefaultTiming() Timing {
	return Timing{Interval: 500 * time.Millisecond, Grant: 3 * time.Second, Lease: 2700 * time.Millisecond,
		Unreachable: 3 * time.Second, Dial: 500 * time.Millisecond}
}

// sendTimesKept is how many send times of this node's heartbeats are kept. It is enough for any lease that is still valid.
const sendTimesKept = 256

// core holds the failure detector's state: the heartbeats of the peers, the leases, and the health of links and disks. It does no I/O and
// reads no clock: its methods get the time as the argument now. A tick is one run of the detector's loop. The package comment defines the
// other terms.
type core struct {
	self        string
	incarnation uint64
	before      uint64 // own incarnations up to this one have ended
	t           Timing
	started     time.Duration
	lastTick    time.Duration
	// leaderSeenAt is when this node last knew a leader, or its incarnation was not in the metadata yet.
	leaderSeenAt     time.Duration
	pausedInMinority bool   // the node had paused for lack of contact as of the last tick
	logLag           logLag // since when this node has been behind the leader without receiving an entry
	disk             diskState
	elected          time.Duration // when this node began to lead, in the term electedIn
	electedIn        uint64

	// These are as of the last tick.
	unsound, lossy       []string            // peers with unsound or lossy links, as sent in heartbeats
	own                  report              // this node's evidence about the others and its own disk, as sent in heartbeats
	ticksOutsideMajority map[string]int      // for how many ticks each node has been in no sound majority
	lossyOutsiders       map[string]bool     // the nodes that lossy links keep out of every sound majority
	distrust             map[string]distrust // the periods in which nodes get no masters because their links were lossy
	// carried is the value of Links.PayloadBytes up to which traffic has been counted.
	carried int64
	// busyUntil is the time until which this node's links count as busy because of that traffic.
	busyUntil time.Duration

	seq  uint64
	sent [sendTimesKept]time.Duration // send times of the heartbeats, by seq modulo sendTimesKept

	peers        map[string]*peer                        // by node name; iterate through sortedPeers instead
	nodes        map[string]*state.Node                  // newest records
	sortedPeers  []string                                // names of peers, ascending
	grantedUntil map[state.NodeIncarnation]time.Duration // leases granted: until when this node honours each
	endedUpTo    map[string]uint64                       // incarnations of each node up to this one have ended for certain
}

// peer is this node's record of another node's heartbeats.
type peer struct {
	incarnation uint64        // of its newest heartbeat, 0: none yet
	heard       time.Duration // when its newest heartbeat arrived
	answered    time.Duration // send time of this node's newest heartbeat that the peer has heard
	everHeard   bool
	last        heartbeat
	lastSeq     uint64
	lastAt      time.Duration // when the heartbeat of lastSeq was heard
	leaseOf     uint64        // the peer's incarnation that granted this node's lease
	leaseUntil  time.Duration
	// pausesBy is the time by which a node that was declared down must have paused; see noteDown.
	pausesBy time.Duration

	// pausedSince is the time since which the peer's heartbeats have said that it is paused, without a break of contact.
	pausedSince         time.Duration
	handshakeValidUntil time.Duration // until then it counts as answering on new connections
	refusal             refusal       // the result of having the voters dial the peer
	standstills         standstills   // one bit for each recent tick, set if work stood still
}

func newCore(self string, incarnation uint64, t Timing, now time.Duration) *core {
	return &core{self: self, incarnation: incarnation, t: t, started: now, lastTick: now, distrust: map[string]distrust{},
		peers: map[string]*peer{}, nodes: map[string]*state.Node{}, grantedUntil: map[state.NodeIncarnation]time.Duration{}, endedUpTo: map[string]uint64{}}
}

// peer returns what is known of a node. It adds an unknown node, whose silence then counts from now.
func (c *core) peer(now time.Duration, node string) *peer {
	p := c.peers[node]
	if p == nil {
		p = &peer{heard: now, answered: now} // the benefit of the doubt: silence counts from now
		c.peers[node] = p
		i := 0
		for i < len(c.sortedPeers) && c.sortedPeers[i] < node {
			i++
		}
		c.sortedPeers = append(c.sortedPeers, "")
		copy(c.sortedPeers[i+1:], c.sortedPeers[i:])
		c.sortedPeers[i] = node
	}
	return p
}

// composeHeartbeat builds the next heartbeat to a node, and grants a lease with it if the node may have one.
func (c *core) composeHeartbeat(now time.Duration, to string, leader string, term, applied uint64, ask bool) heartbeat {
	c.seq++
	c.sent[c.seq%sendTimesKept] = now
	if leader != "" && leader != c.self && c.isOverdue(now, c.peer(now, leader)) {
		leader = "" // this node does not reach the leader either, so no peer should pause for not reaching it
	}
	h := heartbeat{Incarnation: c.incarnation, EndedIncarnation: c.before, Seq: c.seq, Leader: leader, Term: term, Applied: applied, Ask: ask}
	h.Grant, h.Interval, h.Paused = c.t.Grant.Milliseconds(), c.t.Interval.Milliseconds(), c.pausedInMinority
	h.DegradedLinks, h.Lossy = c.unsound, c.lossy
	r := c.own
	if age := now - c.disk.lastTestWrite; c.disk.lastTestWrite != 0 && age < c.stallLimit() {
		r.ProofAge = max(age, 1) // the age of the last test write; 0 would mean none
	}
	h.Report = &r
	p := c.peer(now, to)
	if p.everHeard {
		// Tell the peer which of its incarnations and heartbeats this node has heard last.
		h.HeardOf, h.Heard = p.incarnation, p.lastSeq
	}
	if p.everHeard && c.mayGrant(to, p.incarnation) {
		h.Holder, h.Answers = p.incarnation, p.lastSeq
		// The holder counts its lease from when it sent the heartbeat that is answered here, which was before that heartbeat arrived. So a
		// node that has fallen silent cannot act beyond this time, however often it is granted a lease afterwards.
		c.grantedUntil[state.NodeIncarnation{Node: to, Incarnation: p.incarnation}] = p.lastAt + c.grantDurationTo(to)
	}
	return h
}

// isOverdue says whether a peer's heartbeat is missing, or its answers are long overdue.
func (c *core) isOverdue(now time.Duration, p *peer) bool {
	return now-p.heard > 2*c.t.Interval || c.contactGap(now, p) > 3*c.t.Interval
}

// mayGrant reports whether an incarnation may get a lease, which it may only if the metadata applied on this node count it as up. An
// incarnation that is not in these metadata yet may already have been declared down, and a promoted master that has already asked about
// outstanding grants would not learn of a new one.
func (c *core) mayGrant(node string, incarnation uint64) bool {
	n := c.nodes[node]
	return n != nil && incarnation == n.Incarnation && n.Status.Up()
}

// handleHeartbeat processes a heartbeat. reply says whether to send one back at once, because the sender has asked for it or is new to this node.
func (c *core) handleHeartbeat(now time.Duration, from string, h heartbeat) (reply bool) {
	p := c.peer(now, from)
	if h.Incarnation < p.incarnation {
		return false // a straggler of an earlier incarnation
	}
	reply = h.Ask || !p.everHeard || h.Incarnation > p.incarnation
	if h.Incarnation > p.incarnation {
		p.lastSeq = 0
	}
	if !p.last.Paused || h.Incarnation > p.incarnation || !c.reached(now, from) {
		p.pausedSince = now
	}
	p.everHeard, p.incarnation, p.heard = true, h.Incarnation, now
	if h.Seq > p.lastSeq {
		p.lastSeq, p.last, p.lastAt = h.Seq, h, now
	}
	c.end(from, h.EndedIncarnation) // EndedIncarnation is the sender's newest incarnation that has certainly ended
	c.recordGrant(now, p, h)
	c.recordAnswer(now, p, h)
	return reply
}

// heardAll says whether each of the other nodes was heard since this process began.
func (c *core) heardAll(nodes []string) bool {
	return !slices.ContainsFunc(nodes, func(node string) bool {
		p := c.peers[node]
		return node != c.self && (p == nil || !p.everHeard)
	})
}

// recordAnswer records up to which of this node's heartbeats the sender of h has heard. A sender that names none, as one that has just started, counts
// as hearing this node now.
func (c *core) recordAnswer(now time.Duration, p *peer, h heartbeat) {
	if h.HeardOf == 0 {
		p.answered = now
	} else if sent, ok := c.answered(h); ok {
		p.answered = max(p.answered, sent)
	}
}

// answered is when this node sent the newest heartbeat that the sender of h had heard; ok is false if that is not known.
func (c *core) answered(h heartbeat) (sent time.Duration, ok bool) {
	return c.sent[h.Heard%sendTimesKept], h.HeardOf == c.incarnation && h.Heard <= c.seq && c.seq-h.Heard < sendTimesKept
}

// contactGap returns for how long there has been no two-way contact with a peer: it was not heard, or has not heard this node. The second is known only
// from the peer's next heartbeat, so it gets one interval of grace.
func (c *core) contactGap(now time.Duration, p *peer) time.Duration {
	return now - min(p.heard, p.answered+c.t.Interval)
}

// recordGrant extends the lease that this node holds from a peer, if h has a grant for this incarnation. The lease counts from when this node sent the
// heartbeat that the grant answers.
func (c *core) recordGrant(now time.Duration, p *peer, h heartbeat) {
	if h.Holder == 0 || h.Holder != c.incarnation || h.Answers == 0 || h.Answers > c.seq || c.seq-h.Answers >= sendTimesKept {
		return
	}
	until := c.sent[h.Answers%sendTimesKept] + c.t.Lease
	if p.leaseOf != h.Incarnation {
		p.leaseOf, p.leaseUntil = h.Incarnation, until
	}
	p.leaseUntil = max(p.leaseUntil, until)
}

// held says whether this node holds an unexpired lease from that incarnation.
func (c *core) held(now time.Duration, of state.NodeIncarnation) bool {
	return now < c.heldUntil(of)
}

// heldUntil returns when the lease that this node holds from an incarnation ends, or 0 if it holds none. The lease from this node itself never ends.
func (c *core) heldUntil(of state.NodeIncarnation) time.Duration {
	if of.Node == c.self {
		return math.MaxInt64
	}
	if p := c.peers[of.Node]; p != nil && p.leaseOf == of.Incarnation {
		return p.leaseUntil
	}
	return 0
}

// outstanding returns the remaining time of the lease that this node has granted to an incarnation, or 0. A process that has just started
// cannot know its predecessor's grants, so it assumes that it granted a lease to every node at its start.
func (c *core) outstanding(now time.Duration, to state.NodeIncarnation) time.Duration {
	left := c.started + c.grantDurationTo(to.Node) - now
	if until, ok := c.grantedUntil[to]; ok {
		left = max(left, until-now)
	}
	return max(left, 0)
}

// outstandingUnfenced returns the longest remaining time of any lease that this node has granted to an incarnation which was declared down
// or replaced, but may still be running.
func (c *core) outstandingUnfenced(now time.Duration) (left time.Duration) {
	wait := func(of state.NodeIncarnation) {
		if of.Node != c.self && !c.ended(of) {
			left = max(left, c.outstanding(now, of))
		}
	}
	for name, n := range c.nodes {
		if !n.Status.Up() && !n.Fenced {
			wait(state.NodeIncarnation{Node: name, Incarnation: n.Incarnation})
		}
		if n.Replaced != 0 {
			wait(state.NodeIncarnation{Node: name, Incarnation: n.Replaced})
		}
	}
	return left
}

// end notes that incarnations of a node up to that one have ended for certain.
func (c *core) end(node string, incarnation uint64) {
	if incarnation > c.endedUpTo[node] {
		c.endedUpTo[node] = incarnation
	}
}

// ended reports whether an incarnation is known to have ended for certain.
func (c *core) ended(of state.NodeIncarnation) bool { return of.Incarnation <= c.endedUpTo[of.Node] }

// renew begins a new incarnation: leases were granted to the old one, so none is held any more.
func (c *core) renew(incarnation uint64) {
	c.before, c.incarnation = c.incarnation, incarnation
	c.end(c.self, c.before)
	for _, p := range c.peers {
		p.leaseOf, p.leaseUntil = 0, 0
		p.answered = max(p.answered, c.lastTick) // their silence towards the new incarnation counts from now
	}
}

// setNode stores a node's record from the metadata. deposed is true if the record says that this node's incarnation is down.
func (c *core) setNode(now time.Duration, n *state.Node) (deposed bool) {
	old := c.nodes[n.Name]
	c.nodes[n.Name] = n
	if n.Name == c.self {
		return n.Incarnation == c.incarnation && !n.Status.Up()
	}
	p := c.peer(now, n.Name)
	if n.Status.Up() && (old == nil || !old.Status.Up() || old.Incarnation != n.Incarnation) {
		p.heard, p.answered = max(p.heard, now), max(p.answered, now) // its silence counts only from its NodeUp
		p.pausedSince, p.standstills = now, 0
	}
	if !n.Status.Up() && old != nil && old.Status.Up() {
		c.noteDown(now, n.Name, p)
	}
	return false
}

// wake records a tick, and drops the grants that have run out. If more than two intervals have passed since the last tick, this process was
// suspended: the gap is returned, and is taken off the peers' silence, so that no peer is blamed for it.
func (c *core) wake(now time.Duration) (stalled time.Duration) {
	gap := now - c.lastTick
	c.lastTick = now
	for to, until := range c.grantedUntil {
		if now >= until {
			delete(c.grantedUntil, to)
		}
	}
	if gap <= 2*c.t.Interval {
		return 0
	}
	c.disk.noMajorityProofAt = now // a write that was under way has had no time to return
	for _, p := range c.peers {
		// A heartbeat that has waited in the socket may have been read before this tick, and must not be dated into the future.
		p.heard = min(p.heard+gap-c.t.Interval, now)
		p.answered = min(p.answered+gap-c.t.Interval, now)
	}
	return gap
}
