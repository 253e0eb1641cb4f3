package raftstore

import "time"

// SinceLeader shows how old this node's metadata may be. It returns how long ago this node last heard from a leader, or 0 if it leads. ever
// is false if it has heard from none since it started.
func (s *Store) SinceLeader() (since time.Duration, ever bool) {
	if s.IsLeader() {
		return 0, true
	}
	last := s.raft.LastContact()
	if heard := s.trans.lastHeartbeat.Load(); heard != nil && heard.After(last) {
		last = *heard // Raft's own LastContact lags while Raft waits for the disk
	}
	if last.IsZero() {
		return 0, false
	}
	return time.Since(last), true
}

// LastLogIndex is the index of the last entry that this node has got, applied or not.
func (s *Store) LastLogIndex() uint64 { return s.raft.LastIndex() }
