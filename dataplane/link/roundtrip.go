package link

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A ping is a call with the id 0 to a method that nobody serves. So every version answers it directly from the link's reader, without
// waiting for a handler.
const (
	pingID     = 0
	pingMethod = "link.ping"
)

const (
	// maxRoundTrip caps the samples of the round trip. A node that is farther away cannot renew its leases (metadata/detector) in time, and
	// so cannot work in the cluster anyway.
	maxRoundTrip = 2 * time.Second
	keptSamples  = 16
	// minSilence is for how long a node nearby may send nothing in answer to a ping before it counts as silent.
	minSilence = 130 * time.Millisecond
	// TripsPerRequest is the number of round trips of the longest request: a new connection, and a call to the Raft leader.
	TripsPerRequest = 6
)

// roundTrips measures the round-trip time to a peer by pings. It outlasts the peer's links.
type roundTrips struct {
	median atomic.Int64 // of the last three samples, so that the one late answer after a stall changes nothing
	least  atomic.Int64 // the minimum of samples, which lost packets do not raise

	mu       sync.Mutex
	samples  []time.Duration // the newest samples, at most keptSamples
	session  uint64          // the session of the ping in flight; 0 if there is none
	sent     time.Time
	heard    time.Time // when bytes were last seen to have arrived, or sent if that is later
	received uint64    // bytes received at that time
}

// ping sends a ping unless one is under way, and returns for how long no byte has arrived since.
func (r *roundTrips) ping(s *session) (silence time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now, received := time.Now(), s.read.Load()
	if r.session != s.id.Session {
		if s.sendCall(kindCall, encodeCall(callFrame{id: pingID, method: pingMethod}), nil) != nil {
			return 0
		}
		r.session, r.sent, r.heard = s.id.Session, now, now
	} else if received != r.received { // any byte counts, since on a full link the answer waits behind other bytes
		r.heard = now
	}
	r.received = received
	return now.Sub(r.heard)
}

// overdue reports whether the ping in flight has taken longer than the quickest one by more than by. Other bytes may still be arriving if
// only this node's direction is stuck.
func (r *roundTrips) overdue(by time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.session != 0 && time.Since(r.sent) > by+time.Duration(r.least.Load())
}

// congested says whether the ping that is under way, or else the last one, has taken far longer than the quickest.
func (r *roundTrips) congested() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	limit := congestedAfter + time.Duration(r.least.Load())
	pendingIsLate := r.session != 0 && time.Since(r.sent) > limit
	lastWasLate := len(r.samples) > 0 && r.samples[len(r.samples)-1] > limit
	return pendingIsLate || lastWasLate
}

// answered takes the answer to the ping that is under way on session s as a sample, and updates the median and the least round trip.
func (r *roundTrips) answered(s *session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.session != s.id.Session {
		return
	}
	r.session = 0
	took := time.Since(r.sent)
	if tell := s.p.t.cfg.OnRoundTrip; tell != nil {
		tell(s.p.node, took)
	}
	r.samples = append(r.samples[max(len(r.samples)+1-keptSamples, 0):], min(took, maxRoundTrip))
	r.least.Store(int64(slices.Min(r.samples)))
	sorted := slices.Sorted(slices.Values(r.samples[max(len(r.samples)-3, 0):]))
	r.median.Store(int64(sorted[(len(sorted)-1)/2]))
}

// Measure takes the next sample of the round trip to a node, and maintains the link to it: it undoes a needless slowdown of TCP, and starts
// a search for a detour if the link is broken. It does not wait. The node calls it with each heartbeat that it sends.
func (t *Transport) Measure(node string) {
	if p := t.peer(node); p != nil {
		p.restartSlowPacing()
		p.watchRoute()
	}
}

// RoundTrip is the measured round trip to a node, also while its link is down; 0 if there is no sample yet.
func (t *Transport) RoundTrip(node string) time.Duration {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if p := t.peers[node]; p != nil {
		return p.trips.get()
	}
	return 0
}

// get returns the usual round trip, which is the median of the last three samples; 0 without a sample.
func (r *roundTrips) get() time.Duration { return time.Duration(r.median.Load()) }

// Silent reports whether a node has no link, or has sent nothing since a ping for much longer than its round trip. Silent sends that ping
// itself, so a caller that waits for a node should poll it. Silence is not a failure: only the metadata's leader declares a node down.
func (t *Transport) Silent(node string) bool {
	if node == t.cfg.Node {
		return false
	}
	s, err := t.currentSession(node)
	return err != nil || s.p.trips.ping(s) > minSilence+2*s.p.trips.get()
}

// Timeout returns work, a timeout that suits nodes on one machine, plus TripsPerRequest round trips to the farthest declared peer. A single
// Call does not need it, because Call adds its round trip itself.
func (t *Transport) Timeout(work time.Duration) time.Duration {
	t.mu.RLock()
	defer t.mu.RUnlock()
	var longest time.Duration
	for _, p := range t.peers {
		if trip := p.trips.get(); trip > longest && p.isDeclared() {
			longest = trip
		}
	}
	return work + TripsPerRequest*longest
}
