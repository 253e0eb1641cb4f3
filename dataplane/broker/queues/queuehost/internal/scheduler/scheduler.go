// Package scheduler decides which of a node's masters may copy messages to or from their mirrors. A few transfers run at a time,
// the most urgent first, and the others wait without a buffer. So their memory is bounded, and no alarm has to pause them.
// docs/design/mirroring.md, The scheduler, has the rules.
package scheduler

import (
	"sync"
	"time"

	"warren/dataplane/mirror"
)

// spareBuffers is how many buffers are kept for later batches. It is enough for all transfers that can run with two other nodes.
const spareBuffers = 32

// Scheduler is shared by all masters of a node. It keeps a waiting line for each other node, and a transfer runs while it has one of that
// line's places. Any goroutine may use it.
type Scheduler struct {
	limits  *mirror.Limits
	buffers chan []byte

	mu       sync.Mutex
	lines    map[string]*line // by the other node
	arrivals uint64
	pace     RateLimiter
}

// New returns a scheduler without transfers.
func New(limits *mirror.Limits) *Scheduler {
	return &Scheduler{limits: limits, buffers: make(chan []byte, spareBuffers), lines: map[string]*line{}}
}

// Job is one transfer. Its owner sets the exported fields, and the Scheduler guards the others.
type Job struct {
	// Node is the mirror's node.
	Node string
	// Wake is called when the job gets a place. It must not wait, and must not call the Scheduler.
	Wake func()

	demand
	arrival         uint64 // the job's rank by arrival; 0 if it has never asked
	inLine, running bool
}

// RequestSlot puts a job in line, or updates its urgency and estimated size. It reports whether the job has a place, and otherwise how many
// jobs come before it. A job that has left keeps its rank when it asks again.
func (s *Scheduler) RequestSlot(j *Job, urgency Urgency, bytes uint64) (running bool, before int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.lines[j.Node]
	if l == nil {
		l = &line{}
		s.lines[j.Node] = l
	}
	if j.arrival == 0 {
		s.arrivals++
		j.arrival = s.arrivals
	}
	if d := demandOf(urgency, bytes, s.limits); d != j.demand || !j.inLine {
		if j.inLine {
			l.remove(j)
		}
		j.demand, j.inLine = d, true
		l.add(j)
		s.start(l, j)
	}
	return j.running, l.position(j)
}

// Leave takes a job out of its line, and gives its place to the next jobs.
func (s *Scheduler) Leave(j *Job) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !j.inLine {
		return
	}
	l := s.lines[j.Node]
	l.remove(j)
	j.inLine = false
	s.start(l, nil)
	if len(l.jobs) == 0 {
		delete(s.lines, j.Node)
	}
}

// start gives out the places of a line anew, and wakes the jobs that have got one, except the one that is asking.
func (s *Scheduler) start(l *line, asking *Job) {
	for _, j := range l.assignPlaces(s.limits) {
		if j != asking {
			j.Wake()
		}
	}
}

// Reserve is RateLimiter.Reserve for all transfers of the node together. It counts bytes against the limit of throughput, and returns their turn.
func (s *Scheduler) Reserve(throughput uint64, bytes int64) Reservation {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pace.Reserve(time.Now(), throughput, bytes)
}

// Wait is RateLimiter.Wait for all transfers of the node together. It returns how long to wait for a turn from Reserve, or 0 if the turn has come.
func (s *Scheduler) Wait(throughput uint64, turn Reservation) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pace.Wait(time.Now(), throughput, turn)
}

// Buffer returns an empty buffer for a batch. Buffers are used again, since new memory would cost more than the copying.
func (s *Scheduler) Buffer() []byte {
	select {
	case b := <-s.buffers:
		return b
	default:
		return make([]byte, 0, s.bufferSize())
	}
}

// Recycle keeps a buffer of the usual size for a later batch.
func (s *Scheduler) Recycle(b []byte) {
	if cap(b) < s.bufferSize() || cap(b) > 2*s.bufferSize() {
		return
	}
	select {
	case s.buffers <- b[:0]:
	default:
	}
}

// bufferSize returns the size of a buffer, which leaves room for the last message of a batch to exceed BatchBytes.
func (s *Scheduler) bufferSize() int { return s.limits.BatchBytes + s.limits.BatchBytes/8 }
