package raftstore

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"warren/metadata/base/retry"
)

// nudge tells a follower at once that the entry with this index and term is committed. Without it, a follower in a quiet group would learn
// that only after Raft's CommitTimeout. The package comment has the details.
type nudge struct{ index, term uint64 }

// nudgeLater hands a nudge to nudgeLoop without blocking. If another nudge still waits there, only the one with the higher index is kept.
func (s *Store) nudgeLater(n nudge) {
	for {
		select {
		case s.nudges <- n:
			return
		default:
		}
		select {
		case old := <-s.nudges:
			if old.index > n.index {
				n = old
			}
		default:
		}
	}
}

// nudgeLoop passes each nudge on to all other members, until the Store is closed.
func (s *Store) nudgeLoop() {
	peers := map[raft.ServerID]*nudgePeer{}
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		select {
		case <-s.ctx.Done():
			return
		case n := <-s.nudges:
			for _, srv := range s.raft.GetConfiguration().Configuration().Servers {
				if string(srv.ID) == s.cfg.Self {
					continue
				}
				p := peers[srv.ID]
				if p == nil {
					p = &nudgePeer{}
					peers[srv.ID] = p
				}
				p.send(s, srv, n, &wg)
			}
		}
	}
}

// nudgePeer sends the nudges to one follower, with at most one message in flight.
type nudgePeer struct {
	mu     sync.Mutex
	busy   bool
	next   nudge
	newest uint64 // index of the newest nudge accepted
}

// send has a nudge sent to the follower in the background, unless a newer one was accepted before. While one is under way, only the newest further
// nudge is kept.
func (p *nudgePeer) send(s *Store, srv raft.Server, n nudge, wg *sync.WaitGroup) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n.index <= p.newest {
		return
	}
	p.next, p.newest = n, n.index
	if p.busy {
		return
	}
	p.busy = true
	wg.Go(func() {
		for {
			p.mu.Lock()
			n := p.next
			p.next = nudge{}
			if n.index == 0 || s.ctx.Err() != nil {
				p.busy = false
				p.mu.Unlock()
				return
			}
			p.mu.Unlock()
			s.repeatNudge(srv, n)
		}
	})
}

// lastNudgeDelay is the longest delay between the attempts of a nudge. After that, Raft's own message is about to be sent anyway.
const lastNudgeDelay = 32 * time.Millisecond

// repeatNudge retries a nudge until the follower has the entry. An entry is committed once a majority has it, so this follower may get it a
// moment later.
func (s *Store) repeatNudge(srv raft.Server, n nudge) {
	backoff := retry.Backoff{First: 500 * time.Microsecond, Max: 2 * lastNudgeDelay}
	for s.sendNudge(srv, n) {
		if delay := backoff.Next(); delay > lastNudgeDelay || !retry.Sleep(s.ctx, delay) {
			return
		}
	}
}

// sendNudge sends the empty AppendEntries that hashicorp/raft would send after CommitTimeout. tooEarly is true if the follower does not have the
// entry yet. A failure does no harm, because Raft's own message follows.
func (s *Store) sendNudge(srv raft.Server, n nudge) (tooEarly bool) {
	req := &raft.AppendEntriesRequest{RPCHeader: s.header(), Term: n.term,
		PrevLogEntry: n.index, PrevLogTerm: n.term, LeaderCommitIndex: n.index}
	var resp raft.AppendEntriesResponse
	if err := s.trans.appendEntries(srv.ID, srv.Address, req, &resp); err != nil {
		s.log.Debug("commit notice not delivered", "node", string(srv.ID), "error", err)
		return false
	}
	return !resp.Success && resp.Term == n.term
}

// notifyCommitted has the followers nudged after the leader has committed the entry at index.
func (s *Store) notifyCommitted(index uint64) {
	var l raft.Log
	if err := s.logs.GetLog(index, &l); err != nil {
		return // compacted already: the followers are well past it
	}
	s.nudgeLater(nudge{index, l.Term})
}
