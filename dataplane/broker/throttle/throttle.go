// Package throttle keeps the synchronisation of mirrors from crowding out other traffic. A [Budget] limits all queues of a node together,
// a [Pace] limits one queue.
package throttle

import (
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/mirror"
)

const (
	// syncRetry is after how long a synchronisation that found no room looks again, where up to syncLookers wait.
	syncRetry   = 5 * time.Millisecond
	syncLookers = 16
)

// syncRetryOf grows with the number of those that wait, so that ten thousand queues do not look more often than a few do together.
func syncRetryOf(waiting int) time.Duration {
	return syncRetry * time.Duration(1+waiting/syncLookers)
}

// Underway is what was sent to a node: bytes that it has not taken, and bytes that are not on its disk.
type Underway struct {
	Node            string
	Ahead, Unstored int
}

// Budget adds up what is under way to each node. Any goroutine may use it.
type Budget struct {
	// Limits has the size of the budget, in NodeAheadBytes and NodeUnstoredBytes. It is set before the first use.
	Limits *mirror.Limits

	mu      sync.Mutex
	nodes   map[string]Underway
	waiting atomic.Int64 // synchronisations that found no room and are to look again
	debt    debt
}

// debt keeps all synchronisations of a node together below a throughput, which may change at any time: after each piece they wait until
// the throughput has made up for it.
type debt struct {
	bytes float64
	at    time.Time // when bytes was right
}

// paid says whether the throughput, in bytes per second, has made up for what was sent; 0: no limit.
func (d *debt) paid(now time.Time, throughput uint64) bool {
	d.bytes = max(0, d.bytes-now.Sub(d.at).Seconds()*float64(throughput))
	d.at = now
	if throughput == 0 {
		d.bytes = 0
	}
	return d.bytes == 0
}

// add counts what was sent. Time in which there was no debt pays for nothing.
func (d *debt) add(now time.Time, bytes float64) {
	if d.bytes == 0 {
		d.at = now
	}
	d.bytes += bytes
}

// Sent counts what a synchronisation has sent.
func (s *Budget) Sent(bytes uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.debt.add(time.Now(), float64(bytes))
}

// Share is what one queue has under way, as a Budget counts it. It belongs to that queue's copy.
type Share struct{ underway []Underway }

// Set replaces what a share counts. The share keeps now; nil returns the share to the budget.
func (s *Budget) Set(share *Share, now []Underway) {
	before := share.underway
	share.underway = now
	if len(before) == 0 && len(now) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.nodes == nil {
		s.nodes = map[string]Underway{}
	}
	for _, u := range before {
		s.add(u.Node, -u.Ahead, -u.Unstored)
	}
	for _, u := range now {
		s.add(u.Node, u.Ahead, u.Unstored)
	}
}

func (s *Budget) add(node string, ahead, unstored int) {
	u := s.nodes[node]
	u.Ahead, u.Unstored = u.Ahead+ahead, u.Unstored+unstored
	if u.Ahead == 0 && u.Unstored == 0 {
		delete(s.nodes, node)
		return
	}
	s.nodes[node] = u
}

// Paid says whether a throughput, in bytes per second, has made up for what was sent; 0: no limit.
func (s *Budget) Paid(throughput uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.debt.paid(time.Now(), throughput)
}

// Room says whether more may be under way to all nodes of a share.
func (s *Budget) Room(share *Share) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range share.underway {
		n, l := s.nodes[u.Node], s.Limits
		if l.Hit("NodeAheadBytes", n.Ahead >= l.NodeAheadBytes) || l.Hit("NodeUnstoredBytes", n.Unstored >= l.NodeUnstoredBytes) {
			return false
		}
	}
	return true
}

// Later calls retry when a synchronisation that found no room should look again.
func (s *Budget) Later(retry func()) {
	time.AfterFunc(syncRetryOf(int(s.waiting.Add(1))), func() {
		s.waiting.Add(-1)
		retry()
	})
}

// Pace keeps the synchronisations of one queue below a throughput.
type Pace struct {
	bytes uint64    // of the present synchronisation that were counted
	next  time.Time // before which nothing is sent
}

// Sent takes how many bytes the present synchronisation has sent, and the limit in bytes per second (0: none). If these are more than before it
// returns after what time more may be sent.
func (p *Pace) Sent(now time.Time, bytes, limit uint64) (wait time.Duration) {
	if limit == 0 || bytes <= p.bytes {
		return 0
	}
	if p.next.Before(now) {
		p.next = now
	}
	p.next = p.next.Add(time.Duration(float64(bytes-p.bytes) / float64(limit) * float64(time.Second)))
	p.bytes = bytes
	return p.next.Sub(now)
}

// Holds says whether the queue has to wait before it sends more.
func (p *Pace) Holds(now time.Time) bool { return now.Before(p.next) }

// Restart makes Sent count from zero, for the next synchronisation. That one still waits for what the last one sent.
func (p *Pace) Restart() { p.bytes = 0 }
