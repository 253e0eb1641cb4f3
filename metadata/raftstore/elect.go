package raftstore

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"warren/metadata/base/retry"
)

// When the leader is known to be dead, the voters stand for election in turn, without waiting for Raft's timeout. A node that is the
// only voter does not wait for that timeout either.

// knownLeader is a leader that this node has learnt of. A leader that is elected again is a new knownLeader.
type knownLeader struct {
	name string
	// challenged is true once this node has forced an election to replace the leader.
	challenged atomic.Bool
}

// FormerLeader returns the leader that this node has forgotten because a candidate asked for its vote. It returns "" once the node has a
// leader again, or is a candidate itself.
func (s *Store) FormerLeader() string {
	leader, _ := s.Leader()
	last := s.lastLeader.Load()
	if leader != "" || last == nil || s.raft.State() != raft.Follower {
		return ""
	}
	return last.name
}

// ElectNow replaces a leader that is known to be dead (metadata.md, Failure detection). If this node is the next voter after that leader in
// the order of names, it starts an election at once and returns true. The other voters start elections one after the other unless they have
// heard of a new leader, because the first cannot win if it lacks an entry that another voter has. The caller should be sure that the
// leader's process has ended. If it has not, the only cost is a change of leader.
func (s *Store) ElectNow(dead string) bool {
	leader, _ := s.Leader()
	ms, err := s.Members()
	if err != nil || cmp.Or(leader, s.FormerLeader()) != dead || dead == s.cfg.Self {
		return false
	}
	// rank is the number of voters whose turn comes before this node's.
	rank := 0
	for next := nextVoter(ms, dead); next != s.cfg.Self; next = nextVoter(ms, next) {
		rank++
		if rank > len(ms) {
			return false // this node is not a voter
		}
	}
	if leader == "" { // another voter is already a candidate
		rank = max(rank, 1)
	}
	if rank > 0 {
		s.wg.Go(func() {
			// Each earlier voter is given the time for one election: ElectionStagger, plus allowances for storing votes and for a round trip.
			s.forceElectionAfter(dead, time.Duration(rank)*(s.cfg.ElectionStagger+3*s.voteWriteTime()+s.roundTrip(nextVoter(ms, dead))))
		})
		return false
	}
	return s.forceElection(dead, "metadata leader is dead or silent; starting an election")
}

// forceElection forces an election, at most once for each leader, and reports whether it did. A forced election has no pre-vote, so it ends
// the term of whichever voter is about to win. A voter whose log is too short to win would otherwise do that again and again.
func (s *Store) forceElection(dead, message string) bool {
	last := s.lastLeader.Load()
	if last != nil && last.challenged.Swap(true) {
		return false
	}
	s.log.Info(message, "dead", dead)
	taken := s.trans.timeoutNow(s.header()) // makes Raft start an election, as in a transfer of leadership
	if last != nil && !taken {
		last.challenged.Store(false)
	}
	return taken
}

// forceElectionAfter waits for pause, so that the voters before this one can win, and then forces an election unless there is a new leader.
// During the pause this node asks for no pre-votes.
func (s *Store) forceElectionAfter(dead string, pause time.Duration) {
	s.trans.deferringCandidacy.Add(1)
	slept := retry.Sleep(s.ctx, pause)
	s.trans.deferringCandidacy.Add(-1)
	if !slept {
		return
	}
	if leader, _ := s.Leader(); leader == dead || leader == "" {
		s.forceElection(dead, "metadata leader is dead and has no successor yet; starting an election")
	}
}

// leadIfOnlyVoter starts an election at once if this node is the only voter. Raft would first wait for the heartbeats of a leader, although
// no other node can lead. A node that is held (Config.Hold) may have outdated metadata, and starts no election early. Neither does
// a node that is configured with a peer which its metadata lack: its disk may be from before the cluster grew, and then a leader will call.
func (s *Store) leadIfOnlyVoter() {
	alone := slices.Equal(s.Voters(), []string{s.cfg.Self})
	if !alone || s.trans.gate.isHeld() || s.raft.State() != raft.Follower {
		return
	}
	members := s.MemberNames()
	if slices.ContainsFunc(s.cfg.Peers, func(p Peer) bool { return !slices.Contains(members, p.Name) }) {
		return
	}
	// A second request would depose this node if it arrived after the election.
	if !s.electedAlone.Swap(true) {
		s.trans.timeoutNow(s.header())
	}
}

// nextVoter returns the voter whose name follows after, or the first voter if none follows. ms is sorted by name. The result is never after itself,
// and is "" if there is no other voter.
func nextVoter(ms []Member, after string) string {
	first, next := "", ""
	for _, m := range ms {
		if !m.Voter || m.Name == after {
			continue
		}
		if first == "" {
			first = m.Name
		}
		if next == "" && m.Name > after {
			next = m.Name
		}
	}
	if next == "" {
		return first
	}
	return next
}
