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
// docs/decisions/0010-sending-ahead.md has the decision. Below, the library is hashicorp/raft.
//
// Sending ahead is safe. The only new state is a follower that has entries of the current term which their leader has not stored, and may
// never store.
//
//  1. An index and a term still name one entry. Only one node is elected in a term, and that node gives each index to one entry. The leader
//     could reuse an index only after a write that did not succeed. While the write hangs or is being repeated, the library's main loop
//     waits, and assigns no index. If the write fails, the library becomes a follower. If the process ends, it restarts as a follower. In
//     both cases the node can lead again only in a later term, because it stored its term before it asked for votes. A node that stops on a
//     failed disk pretends to the library that the write has succeeded, but no message leaves that node any more.
//  2. Logs still match. The request names the entry before the batch, so a follower appends the batch only to a log that matches the
//     leader's up to there. Entries that the follower has already are skipped. A request that arrives late is therefore harmless within its
//     term, and is refused in a later term.
//  3. Nothing is committed earlier. The library counts a follower only for entries that the library itself has sent, and it sends only what
//     the leader has stored. The request that is sent ahead carries the commit index 0, so it lets no follower apply anything.
//  4. Elections need no change. Raft's proof that a new leader has all committed entries uses only the first three facts, and the rule that
//     a voter refuses a candidate whose log is behind its own. It never assumes that an earlier leader has kept its own uncommitted
//     entries.
//  5. The outcome of a failed write is unknown. A follower may be elected with the entry, and commit it. The leader therefore reports such
//     a failure as a lost leadership. The proposer repeats its request, and the state machine executes each request once.
//  6. Promises hold. The leader withdraws its promises (docs/design/metadata.md, Declarations that change nothing) before it gives a
//     removal to the library, and so before the removal is sent ahead. It gives no new promise while the write lasts, and a node repeats a
//     failed write instead of giving up.
//  7. A transfer of the leadership is an election. If the chosen follower lacks an entry that another follower has got ahead, it needs a
//     majority without that follower's vote, like any candidate. At worst the transfer fails, and is repeated.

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
