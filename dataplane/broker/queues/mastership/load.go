package mastership

import (
	"time"

	"warren/metadata/state"
)

// This file provides the inputs for deciding whether a mirror slows its queue down: how long the master waits for its ring, and the peers
// with which the mirror is compared.

// Load says how long a master has lately waited for its operations to be replicated.
type Load struct {
	Wait time.Duration // mean time until an operation was persisted by all
	Disk bool          // the master's own disk has worked for the queue, so the wait includes disks
}

// RoundTimer times the operations of a master on their way round the ring of copies, one at a time. A round lasts until all members have
// received and persisted the operation. The zero value is for an idle ring.
type RoundTimer struct {
	timedSeq uint64        // the operation that is being timed, or 0
	since    time.Duration // when it was sent

	lastLookAt time.Duration
	busy       time.Duration // how long the ring has been busy since the last SampleLoad
	total      time.Duration // total duration of the rounds that ended since the last SampleLoad
	count      int
	load       Load
	held       int // calls of SampleLoad in a row at which the ring had been busy for most of the time
}

// Moved reports whether a round has begun or ended, so that Advance must be called. The caller need not read the clock otherwise.
func (r *RoundTimer) Moved(p Progress) bool {
	if r.timedSeq == 0 {
		return !p.Idle()
	}
	return p.Idle() || min(p.Received, p.Persisted) >= r.timedSeq
}

// Advance ends the round that was being timed, if any, and starts to time the newest operation unless the ring is idle.
func (r *RoundTimer) Advance(now time.Duration, p Progress) {
	if r.timedSeq != 0 {
		r.busy += now - max(r.since, r.lastLookAt)
		r.total += now - r.since
		r.count++
	}
	r.timedSeq, r.since = p.Last, now
	if p.Idle() {
		r.timedSeq, r.since = 0, 0
	}
}

// Since returns when the operation that the master waits for was sent, or 0 if it waits for none.
func (r *RoundTimer) Since() time.Duration { return r.since }

// SampleLoad is called a few times a second, and returns the load since the last look. disk says whether the master's own disk has
// worked for the queue meanwhile. held reports that the ring was busy for at least half of that time, and lasting that this was so
// at enough looks in a row to judge a node.
func (r *RoundTimer) SampleLoad(now time.Duration, disk bool) (load Load, held, lasting bool) {
	if r.timedSeq != 0 {
		r.busy += now - max(r.since, r.lastLookAt)
	}
	if r.count > 0 {
		r.load = Load{Wait: r.total / time.Duration(r.count), Disk: disk}
	}
	r.held++
	if 2*r.busy < now-r.lastLookAt {
		r.held = 0
	}
	r.lastLookAt, r.busy, r.total, r.count = now, 0, 0, 0
	return r.load, r.held > 0, r.held >= samplesNeeded
}

// Witnesses returns the synchronised mirrors of q, other than the one on node. They are asked to confirm that node is silent. They are
// unrelated to witness nodes, which only vote in Raft.
func Witnesses(q *state.Queue, node string) (names []string) {
	for _, m := range q.Members {
		if m.State == state.MemberUp && m.Synchronised && m.Node != node && m.Node != q.Master {
			names = append(names, m.Node)
		}
	}
	return names
}

// ComparisonFor returns the peers against which the mirror of q on a node is judged. A mirror in another zone than the master's has its
// link compared only with other such mirrors. ok is false if the mirror must stay however slow it is: the queue cannot spare it,
// or it has no such peer. zoneOf names a node's zone.
func ComparisonFor(q *state.Queue, node string, zoneOf func(string) string) (c Comparison, ok bool) {
	mirrors, home := Witnesses(q, node), zoneOf(q.Master)
	c = Comparison{Node: node, DiskPeers: append([]string{q.Master}, mirrors...)}
	remote := zoneOf(node) != home
	for _, m := range mirrors {
		if !remote || zoneOf(m) != home {
			c.LinkPeers = append(c.LinkPeers, m)
		}
	}
	return c, q.CanSpare(node) && len(c.LinkPeers) > 0
}
