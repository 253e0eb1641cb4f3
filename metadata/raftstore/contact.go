package raftstore

import "time"

// SinceLeader is for how long this node has not heard a leader, 0 if it leads. ever is false if it has heard none since
// it started.
func (s *Store) SinceLeader() (since time.Duration, ever bool) {
	if s.IsLeader() {
		return 0, true
	}
	last := s.raft.LastContact()
	if heard := s.trans.lastHeartbeat.Load(); heard != nil && heard.After(last) {
		last = *heard // Raft may be waiting for the disk
	}
	if last.IsZero() {
		return 0, false
	}
	return time.Since(last), true
}

// Stored is the index of the last entry that this node has got, applied or not.
func (s *Store) Stored() uint64 { return s.raft.LastIndex() }
