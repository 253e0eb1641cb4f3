package raftstore

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"warren/metadata/state"
)

// With its answer to a catch-up the leader may promise that, for a moment, it commits nothing that takes something
// away (state.OnlyAdds) before it has told the asking node. So long, what that node finds in its state does exist, and
// it need not ask again (docs/design/metadata.md, Declarations that change nothing).
const (
	// promiseKept is how long the leader counts, from when it gave the promise.
	promiseKept = 50 * time.Millisecond
	// promiseTrusted is how long the node counts, from when it asked. The difference is for clocks of unequal speed.
	promiseTrusted = 45 * time.Millisecond
)

// trust is the asking node's side of promises.
type trust struct {
	turn chan struct{} // held by the one caller that asks for all

	mu        sync.Mutex
	begun     uint64 // counts catch-ups
	finished  uint64 // the newest of them that succeeded
	withdrawn uint64 // promises to catch-ups up to this one do not hold
	until     time.Duration
}

// promises is the leader's side.
type promises struct {
	mu       sync.Mutex
	term     uint64               // in which the promises of earlier leaders were last taken over
	until    map[string]time.Time // by node
	removals int                  // commands under way that may take something away
}

// Refresh returns when everything that this node's state has did exist at some moment of the call. Unlike after
// CatchUp, the state may lack what was added lately. Callers share their questions to the leader.
func (s *Store) Refresh(ctx context.Context) error {
	t := &s.trust
	t.mu.Lock()
	before := t.begun
	t.mu.Unlock()
	if s.fresh(before) {
		return nil
	}
	select {
	case t.turn <- struct{}{}:
		defer func() { <-t.turn }()
	case <-ctx.Done():
		return fmt.Errorf("catch up with the metadata leader: %w", ctx.Err())
	}
	if s.fresh(before) {
		return nil
	}
	t.mu.Lock()
	t.begun++
	own := t.begun
	t.mu.Unlock()
	asked := s.cfg.Clock()
	promised, err := s.catchUp(ctx, s.cfg.Self)
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.finished = own
	if promised && own > t.withdrawn {
		t.until = asked + promiseTrusted
	}
	return nil
}

// fresh says whether a promise holds, or a later catch-up than that one has succeeded.
func (s *Store) fresh(before uint64) bool {
	t := &s.trust
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.finished > before || s.cfg.Clock() < t.until
}

// end gives up the promise that is held, and one that is on its way.
func (t *trust) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.withdrawn = t.begun
	t.until = 0
}

// promise gives a node a promise if it may have one. The leadership must be verified afterwards.
func (s *Store) promise(node string) bool {
	if node == "" || !s.promising() || s.fences(request{WhileUp: node}) {
		return false
	}
	p := &s.promises
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.removals > 0 {
		return false
	}
	p.until[node] = time.Now().Add(promiseKept)
	return true
}

// promising says whether every node that may become leader keeps the promises of its predecessor.
func (s *Store) promising() (enabled bool) {
	s.View(func(st *state.State) { enabled = st.FeatureEnabled(state.FeatureRelease3) })
	return enabled
}

// withdraw returns when no node trusts a promise. None is given until resume is called, which must be when the fate
// of cmd is known.
func (s *Store) withdraw(cmd state.Command) (resume func()) {
	p := &s.promises
	p.mu.Lock()
	p.removals++
	p.mu.Unlock()
	for holders := s.holders(cmd); len(holders) > 0 && s.ctx.Err() == nil; holders = s.holders(cmd) {
		var telling sync.WaitGroup
		for node, until := range holders {
			telling.Go(func() { s.withdrawFrom(node, until) })
		}
		telling.Wait()
	}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.removals--
	}
}

// holders are the nodes that may trust a promise. A new leader does not know whom its predecessor gave one.
func (s *Store) holders(cmd state.Command) map[string]time.Time {
	p := &s.promises
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if term := s.raft.CurrentTerm(); term != p.term && s.IsLeader() && s.promising() {
		p.term = term
		s.View(func(st *state.State) {
			for _, n := range st.Nodes() {
				if n.Status.Up() {
					p.until[n.Name] = now.Add(promiseKept)
				}
			}
		})
	}
	if down, ok := cmd.(*state.NodesDown); ok {
		s.forgetEnded(down)
	}
	maps.DeleteFunc(p.until, func(_ string, until time.Time) bool { return !until.After(now) })
	return maps.Clone(p.until)
}

// forgetEnded spares a failover the wait for processes that have ended. promises.mu is held.
func (s *Store) forgetEnded(down *state.NodesDown) {
	s.View(func(st *state.State) {
		for _, d := range down.Nodes {
			if n, known := st.Node(d.Node); known && d.Fenced && n.Incarnation == d.Incarnation {
				delete(s.promises.until, d.Node)
			}
		}
	})
}

// withdrawFrom returns when a node has given up its promise, or that has run out.
func (s *Store) withdrawFrom(node string, until time.Time) {
	ctx, cancel := context.WithDeadline(s.ctx, until)
	defer cancel()
	if node == s.cfg.Self {
		s.trust.end()
	} else if !s.forward(ctx, node, request{Kind: kindWithdraw}).Yes {
		<-ctx.Done()
	}
	p := &s.promises
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.until[node].Equal(until) {
		delete(p.until, node)
	}
}
