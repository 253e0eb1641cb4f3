package mastership

import (
	"time"

	"warren/metadata/state"
)

// Load is what a master has waited for lately.
type Load struct {
	Wait time.Duration // mean time until an operation was persisted by all
	Disk bool          // it waited for disks
}

// Rounds times the operations of a master on their way round the ring, one at a time. The zero value is for an idle ring.
type Rounds struct {
	mark  uint64        // the operation that is timed; 0: none
	since time.Duration // when it was sent

	looked time.Duration
	busy   time.Duration // since looked
	total  time.Duration // of the rounds that ended since looked
	count  int
	load   Load
	held   int // looks in a row at which the ring had been busy for most of the time
}

// Moved says whether Note has anything to do. Only then the clock needs to be read.
func (r *Rounds) Moved(p Progress) bool {
	if r.mark == 0 {
		return !p.Idle()
	}
	return p.Idle() || min(p.Received, p.Persisted) >= r.mark
}

// Note takes the ring's progress, after Moved.
func (r *Rounds) Note(now time.Duration, p Progress) {
	if r.mark != 0 {
		r.busy += now - max(r.since, r.looked)
		r.total += now - r.since
		r.count++
	}
	r.mark, r.since = p.Last, now
	if p.Idle() {
		r.mark, r.since = 0, 0
	}
}

// Since is when the operation was sent that the master waits for; 0: it waits for none.
func (r *Rounds) Since() time.Duration { return r.since }

// Look is called a few times a second. disk says whether the master's own disk has worked for the queue since the last look. held: the
// ring sets the queue's pace at present; lasting: it has done so for as long as it takes to judge a node.
func (r *Rounds) Look(now time.Duration, disk bool) (load Load, held, lasting bool) {
	if r.mark != 0 {
		r.busy += now - max(r.since, r.looked)
	}
	if r.count > 0 {
		r.load = Load{Wait: r.total / time.Duration(r.count), Disk: disk}
	}
	r.held++
	if 2*r.busy < now-r.looked {
		r.held = 0
	}
	r.looked, r.busy, r.total, r.count = now, 0, 0, 0
	return r.load, r.held > 0, r.held >= samples
}

// Witnesses are the mirrors of q whose word counts on whether the one on a node is silent.
func Witnesses(q *state.Queue, node string) (names []string) {
	for _, m := range q.Members {
		if m.State == state.MemberUp && m.Synchronised && m.Node != node && m.Node != q.Master {
			names = append(names, m.Node)
		}
	}
	return names
}

// Compare says against whom the mirror of q on a node is judged. ok is false if it stays however slow it is: the queue cannot spare it, or
// would be left with one zone. zoneOf names a node's zone.
func Compare(q *state.Queue, node string, zoneOf func(string) string) (c Comparison, ok bool) {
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
