package raftstore

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// A leader may answer a read only if no other node had been elected when the read began. hashicorp/raft's VerifyLeader does not prove that,
// because it counts non-voters, and the answers to heartbeats that were sent before the call. So the leader asks the voters itself.

// verifications tracks a leader's checks that the voters are still in its term.
type verifications struct {
	begun atomic.Uint64 // counts calls of verify

	mu     sync.Mutex
	voters map[string]*confirmation
}

// confirmation is the newest answer of a voter.
type confirmation struct {
	coalescer retry.Coalescer
	last      atomic.Pointer[confirmed]
}

// confirmed records that a voter was still in term after the verification with the number begun had started.
type confirmed struct{ term, begun uint64 }

// of returns the confirmation of a voter, which it creates at the first use.
func (v *verifications) of(voter string) *confirmation {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.voters == nil {
		v.voters = map[string]*confirmation{}
	}
	if v.voters[voter] == nil {
		v.voters[voter] = &confirmation{}
	}
	return v.voters[voter]
}

// verify reports whether a majority of the voters was still in term, which this node leads, after the read began. This node counts, and so does the
// node that asks if it has named that term. Among three voters, a follower's read therefore needs no further message.
func (s *Store) verify(ctx context.Context, term uint64, read request) bool {
	members, err := s.Members()
	if err != nil || !s.IsLeader() || s.raft.CurrentTerm() != term {
		return false
	}
	voters := slices.DeleteFunc(members, func(m Member) bool { return !m.Voter })
	needed := len(voters)/2 + 1
	unknown := slices.DeleteFunc(slices.Clone(voters), func(m Member) bool {
		askedInTerm := m.Name == read.Asker && read.Term == term
		return m.Name == s.cfg.Self || askedInTerm
	})
	needed -= len(voters) - len(unknown)
	if needed <= 0 {
		return true
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	wanted, answers := confirmed{term, s.verifications.begun.Add(1)}, make(chan bool, len(unknown))
	for _, m := range unknown {
		if !s.trans.goUntilClosed(func() { answers <- s.voterConfirmsTerm(ctx, m, wanted) }) {
			return false
		}
	}
	for range unknown {
		select {
		case yes := <-answers:
			if !yes {
				continue
			}
			needed--
			if needed == 0 {
				return true
			}
		case <-ctx.Done():
			return false
		}
	}
	return false
}

// voterConfirmsTerm reports whether a voter was in the wanted term after the verification began. It sends the voter a heartbeat, unless one that was sent
// late enough has been answered. Concurrent verifications share their heartbeats.
func (s *Store) voterConfirmsTerm(ctx context.Context, voter Member, wanted confirmed) bool {
	c := s.verifications.of(voter.Name)
	answered := func() bool {
		last := c.last.Load()
		return last != nil && last.term == wanted.term && last.begun >= wanted.begun
	}
	return c.coalescer.Ask(ctx, answered, func() error {
		begun, header := s.verifications.begun.Load(), s.header()
		var resp raft.AppendEntriesResponse
		err := s.trans.appendEntries(raft.ServerID(voter.Name), raft.ServerAddress(voter.Addr),
			&raft.AppendEntriesRequest{RPCHeader: header, Term: wanted.term}, &resp)
		if err == nil && resp.Success {
			c.last.Store(&confirmed{wanted.term, begun})
		}
		return err
	}) == nil && answered()
}

// read is the leader's answer to a catch-up: the newest applied index, and a read lease (promise) if one is wanted and possible. It answers
// Retry unless a majority confirms the leadership.
func (s *Store) read(ctx context.Context, req request) reply {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer s.leading.onChange(cancel)()
	term := s.leading.term.Load()
	kept := s.promise(req.Name, req.Promise)
	if !s.verify(ctx, term, req) {
		return reply{Retry: true}
	}
	return reply{Result: state.Result{Index: s.Applied()}, Yes: kept > 0, Promise: kept}
}
