package raftstore

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"warren/metadata/base/retry"
)

// Raft's default timeouts suit nodes that are near each other. This file stretches them by the measured round trips and disk writes, and
// keeps the leadership near the majority (docs/design/metadata.md, Distance).

const (
	// distanceStep is the least round trip that counts, so that the jitter of a busy machine changes nothing.
	distanceStep = 50 * time.Millisecond
	// tripsPerDial is the number of round trips for a message that needs a new connection.
	tripsPerDial = 6
	// distantFor is how long a leader must be far from the majority before it looks for a better placed successor.
	distantFor = 10 * time.Second
)

// roundTrip returns the round trip to a node, rounded down to distanceStep. It is 0 for a node nearby.
func (s *Store) roundTrip(node string) time.Duration {
	return s.cfg.RoundTrip(node).Truncate(distanceStep)
}

// voteWriteTime estimates how long this node's disk takes to store a vote. That takes three writes, or six while each value is also written for earlier
// versions.
func (s *Store) voteWriteTime() time.Duration {
	took := 3 * s.disk.typicalWriteTime()
	if !s.disk.checksummedOnly {
		took *= 2
	}
	return min(took.Truncate(distanceStep), raftTimeout)
}

// adaptTimeouts keeps Raft's heartbeat and election timeouts in line with the measured round trips and disk writes, until the Store is closed. They
// must grow with distance, because Raft sends a heartbeat only when the last one is answered, and a candidate discards the votes that come after its
// timeout.
func (s *Store) adaptTimeouts() {
	changed := make(chan struct{}, 1)
	defer s.leading.onChange(func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	})()
	for retry.SleepOr(s.ctx, maintainPause, changed) {
		var farthest time.Duration
		for _, voter := range s.Voters() {
			farthest = max(farthest, s.roundTrip(voter))
		}
		toLeader := farthest
		if leader, _ := s.Leader(); leader != "" {
			toLeader = s.roundTrip(leader)
			s.trans.voteTime.Store(0)
		}
		// An election must allow for two writes of a vote: the candidate's own, and a voter's. The latter is estimated by this node's disk,
		// or by how long the last vote for this node took, if that is longer.
		vote := max(s.voteWriteTime(), time.Duration(s.trans.voteTime.Load()).Truncate(distanceStep))
		was := s.raft.ReloadableConfig()
		now := was
		now.HeartbeatTimeout = s.cfg.HeartbeatTimeout + 2*toLeader
		now.ElectionTimeout = s.cfg.HeartbeatTimeout + 2*max(farthest, toLeader) + s.voteWriteTime() + vote
		if now == was {
			continue
		}
		if err := s.raft.ReloadConfig(now); err != nil {
			s.log.Warn("could not adapt the timeouts of the metadata group to its round trips", "error", err)
		}
	}
}

// distantFollowers keeps a leader from stepping down only because its majority is far away. Raft's leader lease cannot be changed at run
// time, so the transport reports heartbeats to distant followers as answered while they are in flight. That is safe, because reads rely on
// Store.verify and not on the lease.
type distantFollowers struct {
	lease     time.Duration
	roundTrip func(node string) time.Duration

	mu   sync.Mutex
	last map[raft.ServerID]*heartbeat
}

// heartbeat is the newest heartbeat to a distant follower, which may still be in flight.
type heartbeat struct {
	term uint64
	done chan struct{}
	// contact is when the follower last answered, or the term's first heartbeat was sent. It and err are guarded by mu.
	contact time.Time
	err     error
}

// heartbeat sends one of Raft's heartbeats. For a follower nearby it waits for the answer. For a distant follower it leaves the heartbeat under way
// and reports success, until the follower has been silent for tripsPerDial round trips.
func (t *transport) heartbeat(
	id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	f := &t.distant
	due := tripsPerDial * f.roundTrip(string(id))
	if due == 0 || due < f.lease {
		return t.appendEntries(id, to, args, resp)
	}
	h, contact := t.heartbeatUnderWay(id, to, *args)
	// Wait only for a small part of the lease while the follower is not overdue. h.err is nil as long as the heartbeat is in flight.
	if time.Since(contact) < due {
		retry.SleepOr(context.Background(), f.lease/8, h.done)
	} else {
		<-h.done
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return h.err
}

// heartbeatUnderWay returns the heartbeat of this term that is under way to a distant follower, and starts one in the background if there is none.
// contact is when the follower last answered.
func (t *transport) heartbeatUnderWay(
	id raft.ServerID, to raft.ServerAddress, args raft.AppendEntriesRequest,
) (h *heartbeat, contact time.Time) {
	f := &t.distant
	f.mu.Lock()
	defer f.mu.Unlock()
	h = &heartbeat{term: args.Term, done: make(chan struct{}), contact: time.Now()}
	if last := f.last[id]; last != nil && last.term == args.Term {
		select {
		case <-last.done:
			h.contact = last.contact
		default:
			return last, last.contact
		}
	}
	f.last[id] = h
	if !t.goUntilClosed(func() {
		err := t.appendEntries(id, to, &args, &raft.AppendEntriesResponse{})
		f.mu.Lock()
		defer f.mu.Unlock()
		h.err = err
		if err == nil {
			h.contact = time.Now()
		}
		close(h.done)
	}) {
		h.err = raft.ErrTransportShutdown
		close(h.done)
	}
	return h, h.contact
}

// roundTripToMajority is the round trip within which this node reaches a majority of the voters; ok is false if too few are up.
func (s *Store) roundTripToMajority() (d time.Duration, ok bool) {
	voters := s.Voters()
	var trips []time.Duration
	for _, voter := range voters {
		if s.isUp(voter) {
			trips = append(trips, s.roundTrip(voter))
		}
	}
	slices.Sort(trips)
	if len(trips) <= len(voters)/2 {
		return 0, false
	}
	return trips[len(voters)/2], true
}

// handOverIfDistant runs while this node leads. Every change waits for the leader's round trip to a majority. If that round trip has been long for
// distantFor, the leader hands over to a voter that reaches a majority in less than half the time.
func (s *Store) handOverIfDistant(ctx context.Context) {
	for near := time.Now(); retry.Sleep(ctx, time.Second); {
		own, _ := s.roundTripToMajority()
		if own == 0 {
			near = time.Now()
		}
		if time.Since(near) < distantFor {
			continue
		}
		if better := s.nearerVoter(ctx, own); better != "" {
			s.log.Info("metadata leader is far from the other voters; handing the leadership over",
				"round_trip", own, "to", better)
			if err := s.StepDown(ctx, []string{better}); err != nil && ctx.Err() == nil {
				s.log.Warn("could not hand the leadership over", "error", err)
			}
		}
		near = time.Now()
	}
}

// nearerVoter asks the other voters for their round trips to a majority, and returns the first with less than half of own; "" if there is none.
func (s *Store) nearerVoter(ctx context.Context, own time.Duration) string {
	for _, voter := range s.Voters() {
		if voter == s.cfg.Self || !s.isUp(voter) {
			continue
		}
		asking, cancel := context.WithTimeout(ctx, time.Second)
		rep := s.forward(asking, voter, request{Kind: kindDistance})
		cancel()
		if rep.Yes && 2*rep.Distance < own {
			return voter
		}
	}
	return ""
}
