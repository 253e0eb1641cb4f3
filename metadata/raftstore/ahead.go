package raftstore

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A leader sends new entries to its followers before it stores them, so that all disks write at the same time. hashicorp/raft alone stores
// first and sends afterwards, so that each declaration of a queue would wait for two disk writes in a row.
// docs/decisions/0010-sending-ahead.md explains why that is safe.

const (
	// slowWrite is the disk write time above which it pays to send entries ahead.
	slowWrite = time.Millisecond
	// maxAheadBytes is the maximum size in bytes of the entries that one request sends ahead. It is limited because Raft sends each entry a
	// second time.
	maxAheadBytes = 64 << 10
)

// aheadLog wraps the log that Raft writes to, and sends new entries to the followers before it stores them. Only Raft's main loop calls
// StoreLogs, so its fields need no lock.
type aheadLog struct {
	raft.LogStore
	store     *Store
	followers map[raft.ServerID]*aheadFollower
}

func newAheadLog(s *Store) *aheadLog {
	return &aheadLog{LogStore: s.logs, store: s, followers: map[raft.ServerID]*aheadFollower{}}
}

// StoreLogs implements raft.LogStore. Raft calls it both for the entries that it appends as leader and for those it gets as a follower.
func (l *aheadLog) StoreLogs(entries []*raft.Log) error {
	sent := l.sendAhead(entries)
	err := l.LogStore.StoreLogs(entries)
	if err != nil && sent { // the followers may have the entries, so the next leader may still commit them
		return fmt.Errorf("%w: %w", raft.ErrLeadershipLost, err)
	}
	return err
}

// sendAhead starts to send entries to the followers if this node is the leader and the entries qualify, and reports whether it did so.
func (l *aheadLog) sendAhead(entries []*raft.Log) bool {
	s := l.store
	r := s.trans.raft.Load()
	if r == nil || r.State() != raft.Leader || s.disk.typicalWriteTime() < slowWrite || !areSmallCommands(entries) {
		return false
	}
	var previous raft.Log
	term := entries[0].Term
	if err := l.GetLog(entries[0].Index-1, &previous); err != nil || previous.Term != term {
		return false
	}
	request := raft.AppendEntriesRequest{
		RPCHeader: s.header(), Term: term, PrevLogEntry: previous.Index, PrevLogTerm: term, Entries: entries,
	}
	for _, member := range r.GetConfiguration().Configuration().Servers {
		if member.Suffrage == raft.Voter && string(member.ID) != s.cfg.Self {
			l.sendTo(member, request)
		}
	}
	return true
}

// areSmallCommands reports whether there are entries, all of them are commands, and together they do not exceed maxAheadBytes.
func areSmallCommands(entries []*raft.Log) bool {
	size := 0
	for _, entry := range entries {
		if entry.Type != raft.LogCommand {
			return false
		}
		size += len(entry.Data)
	}
	return len(entries) > 0 && size <= maxAheadBytes
}

// sendTo sends a request in the background. A request that fails does no harm, because Raft sends the same entries after the leader's write.
func (l *aheadLog) sendTo(member raft.Server, request raft.AppendEntriesRequest) {
	follower := l.followers[member.ID]
	if follower == nil {
		follower = &aheadFollower{}
		l.followers[member.ID] = follower
	}
	if !follower.add(request) {
		return
	}
	s := l.store
	s.wg.Go(func() {
		for request, due := follower.take(); due && s.ctx.Err() == nil; request, due = follower.take() {
			var response raft.AppendEntriesResponse
			if err := s.trans.appendEntries(member.ID, member.Address, &request, &response); err != nil {
				s.log.Debug("could not send metadata entries ahead", "node", string(member.ID), "error", err)
			} else if response.Success {
				follower.stored(request)
			}
		}
	})
}

// aheadFollower holds the entries that are to be sent ahead to one follower. One request is in flight at a time, so that the batches arrive
// in order. Entries that the follower has refused are kept and sent again with the next batch. Otherwise the follower would refuse that
// batch too, if Raft's own request for the earlier entries had not arrived by then.
type aheadFollower struct {
	mu          sync.Mutex
	unconfirmed raft.AppendEntriesRequest // the entries that the follower is not known to have
	due         bool                      // entries were added since the last request was taken
	sending     bool                      // a goroutine is sending the requests
}

// add adds the entries of a request. It reports whether the caller has to start the goroutine that takes the requests.
func (f *aheadFollower) add(next raft.AppendEntriesRequest) (start bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	held := f.unconfirmed
	continues := held.Term == next.Term && held.PrevLogEntry+uint64(len(held.Entries)) == next.PrevLogEntry
	if joined := slices.Concat(held.Entries, next.Entries); continues && areSmallCommands(joined) {
		f.unconfirmed.Entries = joined
	} else {
		f.unconfirmed = next
	}
	start = !f.sending
	f.due, f.sending = true, true
	return start
}

// take returns the next request to send. If no entries were added since the last call, due is false, and the calling goroutine must end.
func (f *aheadFollower) take() (request raft.AppendEntriesRequest, due bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sending, f.due = f.due, false
	return f.unconfirmed, f.sending
}

// stored drops the entries of a request that the follower has accepted.
func (f *aheadFollower) stored(sent raft.AppendEntriesRequest) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.unconfirmed.Term == sent.Term && f.unconfirmed.PrevLogEntry == sent.PrevLogEntry {
		f.unconfirmed.PrevLogEntry += uint64(len(sent.Entries))
		f.unconfirmed.Entries = f.unconfirmed.Entries[len(sent.Entries):]
	}
}
