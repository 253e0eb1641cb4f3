package raftstore

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"sync"
	"time"

	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// A promise is a read lease. A node catches up by asking the leader for its newest applied index. With the answer, the leader may promise
// that for a short time it will commit no removal (see state.OnlyAdds) without first telling that node. While the promise lasts, every
// object in the node's state still exists, so the node need not ask again (docs/design/metadata.md, Declarations that change nothing).
// Clients declare the same queues on every connection. With a promise, a node answers such a declaration from its own state, without a
// message to the leader.
const (
	// longestPromise is how long a node that falls silent can delay a removal.
	longestPromise = time.Second
	// shortPromise is the shortest promise.
	shortPromise = 50 * time.Millisecond
)

// holderDuration returns for how long a node relies on a promise that the leader keeps for kept. The node counts from when it asked, and the leader from
// when it promised. The tenth that is taken off allows for clocks of unequal speed.
func holderDuration(kept time.Duration) time.Duration { return kept * 9 / 10 }

// promiseDuration returns the length of a node's promises: two of its heartbeat intervals, within shortPromise and longestPromise. A new leader waits as
// long for the answers of all nodes anyway (Prober), so the promises of its predecessor do not delay a failover.
func (s *Store) promiseDuration(node string) time.Duration {
	of := state.NodeIncarnation{Node: node}
	s.View(func(st *state.State) {
		if n, known := st.Node(node); known {
			of.Incarnation = n.Incarnation
		}
	})
	return min(max(cmp.Or(2*s.cfg.Interval(of), longestPromise), shortPromise), longestPromise)
}

// heldPromise is a node's record of the promise that it holds. until is the end of that promise, by Config.Clock.
type heldPromise struct {
	coalescer retry.Coalescer // lets concurrent callers share one request to the leader

	mu        sync.Mutex
	begun     uint64 // number of catch-ups begun
	finished  uint64 // number of the newest catch-up that succeeded
	withdrawn uint64 // promises that answer catch-ups up to this number are void
	until     time.Duration
}

// promises is the leader's record of the promises that it has given, or has inherited from its predecessor.
type promises struct {
	mu       sync.Mutex
	term     uint64               // in which the promises of earlier leaders were last taken over
	until    map[string]time.Time // by node
	removals int                  // commands in flight that may remove something
}

// Refresh waits until every object in this node's state is known to have existed at some moment during the call. Unlike after CatchUp, the
// state may lack recent additions. Concurrent callers share one request to the leader.
func (s *Store) Refresh(ctx context.Context) error {
	t := &s.heldPromise
	t.mu.Lock()
	before := t.begun
	t.mu.Unlock()
	return t.coalescer.Ask(ctx, func() bool { return s.isRefreshed(before) }, func() error { return s.askPromise(ctx) })
}

// HasReadLease reports whether Refresh would return at once.
func (s *Store) HasReadLease() bool { return s.isRefreshed(math.MaxUint64) }

// askPromise catches up, and takes the promise that comes with the answer. One caller at a time may do so.
func (s *Store) askPromise(ctx context.Context) error {
	t := &s.heldPromise
	t.mu.Lock()
	t.begun++
	own := t.begun
	t.mu.Unlock()
	read := request{Kind: kindRead}
	if wanted := s.promiseDuration(s.cfg.Self); s.promiseIsUseful(wanted) {
		read.Name, read.Promise = s.cfg.Self, wanted
	}
	asked := s.cfg.Clock()
	rep, err := s.catchUp(ctx, read)
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.finished = own
	if rep.Yes && own > t.withdrawn { // Yes means that the leader has granted a promise
		t.until = asked + holderDuration(cmp.Or(rep.Promise, shortPromise))
	}
	return nil
}

// promiseIsUseful reports whether there is a leader whose promise would still have half of its time left when it arrives. A node that is farther
// away would gain little from a promise, and would delay every removal.
func (s *Store) promiseIsUseful(promise time.Duration) bool {
	leader, _ := s.Leader()
	return leader != "" && s.cfg.RoundTrip(leader) < holderDuration(promise)/2
}

// renewPromises renews this node's promise halfway through its time, while the node is up and can have clients. It runs until the Store is closed.
func (s *Store) renewPromises() {
	for {
		wanted, serves := s.promiseDuration(s.cfg.Self), false
		s.View(func(st *state.State) {
			n, known := st.Node(s.cfg.Self)
			serves = known && n.Status.Up() && !n.Witness
		})
		next := time.Now().Add(longestPromise / 2)
		if serves && s.promiseIsUseful(wanted) {
			next = time.Now().Add(holderDuration(wanted) / 2)
			ctx, cancel := context.WithTimeout(s.ctx, wanted) // a promise that came later would have expired
			_ = s.heldPromise.coalescer.Ask(ctx, func() bool { return false }, func() error { return s.askPromise(ctx) })
			cancel()
		}
		if !retry.Sleep(s.ctx, time.Until(next)) {
			return
		}
	}
}

// isRefreshed reports whether Refresh may return: a promise holds, or a catch-up with a number above before has succeeded.
func (s *Store) isRefreshed(before uint64) bool {
	t := &s.heldPromise
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.finished > before || s.cfg.Clock() < t.until
}

// end gives up the present promise, and any promise that is still in flight.
func (t *heldPromise) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.withdrawn = t.begun
	t.until = 0
}

// promise grants a node a promise if it may have one, and returns its duration, or 0. None is granted to a node that is not up, while a
// removal is in flight, or before the feature flags that this release takes for granted are enabled (atFloor). The caller must verify its
// leadership afterwards.
func (s *Store) promise(node string, wanted time.Duration) (kept time.Duration) {
	if node == "" || !s.atFloor() || !s.isUp(node) {
		return 0
	}
	kept = min(cmp.Or(wanted, shortPromise), s.promiseDuration(node))
	p := &s.promises
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.removals > 0 {
		return 0
	}
	p.extend(node, time.Now().Add(kept))
	return kept
}

// extend records that a node may rely on a promise until then, unless it has a longer one. mu is held.
func (p *promises) extend(node string, until time.Time) {
	if until.After(p.until[node]) {
		p.until[node] = until
	}
}

// withdrawPromises takes back all promises before the leader commits cmd, which may remove something. It returns when every holder has
// given up its promise, or the promise has run out. No promise is given until resume is called, which the caller does once the outcome of
// cmd is known.
func (s *Store) withdrawPromises(cmd state.Command) (resume func()) {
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

// holders returns the nodes that may still rely on a promise, with the time at which each promise ends. At the first call in a term, every
// node that is up counts as a holder, because a new leader does not know its predecessor's promises. If cmd is a NodesDown, the nodes that
// it declares fenced are left out.
func (s *Store) holders(cmd state.Command) map[string]time.Time {
	p := &s.promises
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if term := s.raft.CurrentTerm(); term != p.term && s.IsLeader() {
		p.term = term
		var nodes []*state.Node
		s.View(func(st *state.State) { nodes = st.Nodes() })
		for _, n := range nodes {
			if n.Status.Up() {
				p.extend(n.Name, now.Add(s.promiseDuration(n.Name)))
			}
		}
	}
	if down, ok := cmd.(*state.NodesDown); ok {
		s.forgetEnded(down)
	}
	maps.DeleteFunc(p.until, func(_ string, until time.Time) bool { return !until.After(now) })
	return maps.Clone(p.until)
}

// forgetEnded drops the promises of the processes that down declares ended for certain, so that a failover does not wait for them. promises.mu is
// held.
func (s *Store) forgetEnded(down *state.NodesDown) {
	s.View(func(st *state.State) {
		for _, d := range down.Nodes {
			if n, known := st.Node(d.Node); known && d.Fenced && n.Incarnation == d.Incarnation {
				delete(s.promises.until, d.Node)
			}
		}
	})
}

// withdrawFrom returns when a node has given up its promise, or its process has ended, or the promise has run out.
func (s *Store) withdrawFrom(node string, until time.Time) {
	p := &s.promises
	// held reports whether the leader's record still has the promise that is being withdrawn.
	held := func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.until[node].Equal(until)
	}
	ctx, cancel := context.WithCancel(s.ctx) // cancelled by a timer, because a call would outlast a deadline
	defer cancel()
	defer time.AfterFunc(time.Until(until), cancel).Stop()
	_ = retry.WhileWanted(ctx, held, func(ctx context.Context) error {
		if node == s.cfg.Self {
			s.heldPromise.end()
		} else if !s.forward(ctx, node, request{Kind: kindWithdraw}).Yes {
			return errNotWithdrawn
		}
		return nil
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.until[node].Equal(until) {
		delete(p.until, node)
	}
}

var errNotWithdrawn = errors.New("the node has not given up its promise")
