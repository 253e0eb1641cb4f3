package raftstore

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// A leader sends new entries to its followers before it stores them, so that all disks write at the same time.
// docs/decisions/0010-sending-ahead.md explains why that is safe.

const (
	// slowWrite is the duration of a write from which on it pays to send entries ahead.
	slowWrite = time.Millisecond
	// largestAhead is the size in bytes of the largest batch that is sent ahead. Raft sends each entry a second time.
	largestAhead = 64 << 10
	// aheadPerFollower is how many requests may be under way to one follower. The leader's next batch usually begins just
	// before the follower has answered the previous one.
	aheadPerFollower = 2
)

// aheadLog is the log that Raft writes to. Only Raft's main loop calls StoreLogs, so its fields need no lock.
type aheadLog struct {
	raft.LogStore
	store *Store
	// underWay has a channel for each follower, which holds one token for each request that is not answered yet.
	underWay map[raft.ServerID]chan struct{}
}

func newAheadLog(s *Store) *aheadLog {
	return &aheadLog{LogStore: s.logs, store: s, underWay: map[raft.ServerID]chan struct{}{}}
}

// StoreLogs implements raft.LogStore. Raft calls it both for the entries that it appends as leader and for those it gets as a follower.
func (l *aheadLog) StoreLogs(entries []*raft.Log) error {
	sent := l.sendAhead(entries)
	err := l.LogStore.StoreLogs(entries)
	if err != nil && sent { // the next leader may commit the entries
		return fmt.Errorf("%w: %w", raft.ErrLeadershipLost, err)
	}
	return err
}

// sendAhead starts to send entries to the followers if this node leads and the entries qualify, and reports whether it did so.
func (l *aheadLog) sendAhead(entries []*raft.Log) bool {
	s := l.store
	r := s.trans.raft.Load()
	if r == nil || r.State() != raft.Leader || s.disk.usualWrite() < slowWrite || !areSmallCommands(entries) {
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

// areSmallCommands reports whether there are entries, all of them are commands, and together they do not exceed largestAhead.
func areSmallCommands(entries []*raft.Log) bool {
	size := 0
	for _, entry := range entries {
		if entry.Type != raft.LogCommand {
			return false
		}
		size += len(entry.Data)
	}
	return len(entries) > 0 && size <= largestAhead
}

// sendTo sends a request in the background, unless too many are under way to the follower. Neither a skipped request nor a failed
// one does harm, because Raft sends the same entries after the leader's write.
func (l *aheadLog) sendTo(follower raft.Server, request raft.AppendEntriesRequest) {
	tokens := l.underWay[follower.ID]
	if tokens == nil {
		tokens = make(chan struct{}, aheadPerFollower)
		l.underWay[follower.ID] = tokens
	}
	select {
	case tokens <- struct{}{}:
	default:
		return
	}
	s := l.store
	s.wg.Go(func() {
		defer func() { <-tokens }()
		if err := s.trans.appendEntries(follower.ID, follower.Address, &request, &raft.AppendEntriesResponse{}); err != nil {
			s.log.Debug("could not send metadata entries ahead", "node", string(follower.ID), "error", err)
		}
	})
}
