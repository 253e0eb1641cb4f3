package scheduler

import (
	"cmp"
	"slices"

	"warren/dataplane/mirror"
)

// Urgency orders the waiting transfers, each of which copies messages between a queue's master and one mirror. Lower values come first.
type Urgency uint8

const (
	// CannotConfirm is a queue whose publishers wait or are refused until one more copy is synchronised.
	CannotConfirm Urgency = iota
	// OneCopy is a queue with messages that are on one disk only.
	OneCopy
	// Replicated is a queue with several synchronised copies.
	Replicated
)

// A place is a slot in which one large transfer can run. sharesOfPlace is how many of the smallest transfers can share a place instead.
// Over a distant link each transfer takes at least a round trip, so thousands of small queues must not run one by one.
const sharesOfPlace = 64

// demand is the urgency and the size of a transfer, which decide when it runs.
type demand struct {
	urgency Urgency
	large   bool
	shares  int // shares of a place that it takes, from 1 to sharesOfPlace
}

// demandOf classifies a transfer of that many bytes. A place stands for Limits.AheadBytes on the link.
func demandOf(urgency Urgency, bytes uint64, limits *mirror.Limits) demand {
	if bytes > uint64(limits.SmallTransferBytes) {
		return demand{urgency, true, sharesOfPlace}
	}
	return demand{urgency, false, int(min(sharesOfPlace, 1+bytes*sharesOfPlace/uint64(limits.AheadBytes)))}
}

// line is the queue of the transfers with one other node, ordered by urgency and then by arrival. Each node has its own places, so that a
// slow node delays no other. A line has no clock and no lock.
type line struct {
	jobs    []*Job
	running []*Job
}

func compareJobs(a, b *Job) int {
	return cmp.Or(cmp.Compare(a.urgency, b.urgency), cmp.Compare(a.arrival, b.arrival))
}

// position returns how many jobs come before j.
func (l *line) position(j *Job) int {
	i, _ := slices.BinarySearchFunc(l.jobs, j, compareJobs)
	return i
}

func (l *line) add(j *Job) { l.jobs = slices.Insert(l.jobs, l.position(j), j) }

func (l *line) remove(j *Job) {
	i := l.position(j)
	l.jobs = slices.Delete(l.jobs, i, i+1)
}

// assignPlaces gives the places to the first jobs, and returns the jobs that were not running before. There is one place more than large
// transfers may take. Since later arrivals queue behind it, a job runs to its end unless a more urgent one comes.
func (l *line) assignPlaces(limits *mirror.Limits) (started []*Job) {
	var chosen []*Job
	free, large := (limits.LargeTransfers+1)*sharesOfPlace, 0
	for _, j := range l.jobs {
		// NoteReached returns its condition, and lets the simulation note that the limit was reached.
		if j.large && limits.NoteReached("LargeTransfers", large == limits.LargeTransfers) {
			continue
		}
		if j.shares > free {
			break
		}
		free -= j.shares
		if limits.NoteReached("SmallTransferBytes", j.large) {
			large++
		}
		if !j.running {
			started = append(started, j)
		}
		chosen = append(chosen, j)
	}
	for _, j := range l.running {
		j.running = false
	}
	for _, j := range chosen {
		j.running = true
	}
	l.running = chosen
	return started
}
