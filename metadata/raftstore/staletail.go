package raftstore

import (
	"errors"

	"github.com/hashicorp/raft"
)

// A follower's log may end in entries that were never committed. hashicorp/raft keeps them when it installs a snapshot, and goes on
// trusting them. This file adds the rules of the Raft paper that the library lacks.

// position names an entry.
type position struct{ index, term uint64 }

// guardAgainstStaleTail changes a leader's request before Raft sees it, because this node's log may end in stale entries of a deposed
// leader. It limits the commit index to the entries that the request itself covers, so that no stale entry behind them is applied. If the
// request follows directly on the last snapshot that was sent, and that snapshot is applied, it turns off the comparison with the previous
// entry. Raft would compare with a stale entry and refuse, and the leader would send the snapshot again without end. Only run calls it.
func (t *transport) guardAgainstStaleTail(cmd any) {
	switch req := cmd.(type) {
	case *raft.InstallSnapshotRequest:
		t.lastSnapshotSent = position{req.LastLogIndex, req.LastLogTerm}
	case *raft.AppendEntriesRequest:
		req.LeaderCommitIndex = min(req.LeaderCommitIndex, req.PrevLogEntry+uint64(len(req.Entries)))
		previous := position{req.PrevLogEntry, req.PrevLogTerm}
		if previous == t.lastSnapshotSent && previous.index <= t.raft.Load().AppliedIndex() {
			req.PrevLogEntry, req.PrevLogTerm = 0, 0 // applied entries match the log of every later leader
		}
	}
}

// dropStaleEntries deletes the log up to the newest snapshot, unless the log has that snapshot's last entry with the same term. Otherwise the
// entries may be stale, and as leader this node would send them to a follower that is far behind.
func (s *Store) dropStaleEntries() error {
	snapshots, err := s.disk.List()
	if err != nil || len(snapshots) == 0 {
		return err
	}
	newest := snapshots[0]
	first, err := s.logs.FirstIndex()
	if err != nil || first == 0 || first > newest.Index {
		return err
	}
	var entry raft.Log
	err = s.logs.GetLog(newest.Index, &entry)
	otherTerm := err == nil && entry.Term != newest.Term
	if errors.Is(err, raft.ErrLogNotFound) || otherTerm {
		return s.logs.DeleteRange(first, newest.Index)
	}
	return err
}
