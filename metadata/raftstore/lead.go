package raftstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"warren/metadata/base/retry"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// This file has the leader's side of the Store: the first steps after an election, and the serving of requests. To prepare a command is to
// match the names of queues and exchanges against the patterns of policies before the commit. The command is refused as stale if policies
// or objects have changed in between.

const (
	// prepareAttempts limits how often the leader matches names against policies again because policies or queues have changed meanwhile.
	prepareAttempts = 10
	// matchTimeout bounds the matching of one policy against all names of a vhost.
	matchTimeout = 5 * time.Second
	// timePerMatch is added for each object of an import.
	timePerMatch = 100 * time.Microsecond
	// enqueueTimeout bounds the wait for a place in Raft's queue.
	enqueueTimeout = 5 * time.Second
	// serveTimeout limits how long the leader works on a request. The asking node then retries.
	serveTimeout = 30 * time.Second
	// timePerByte extends serveTimeout for a large request, because a retry makes more work for a leader that is already slow.
	timePerByte = 10 * time.Microsecond
)

// leaderReadiness tracks whether this node is ready to serve as leader, and notifies listeners when the leader changes.
type leaderReadiness struct {
	mu      sync.Mutex
	ready   chan struct{} // closed once this node leads and has completed firstSteps
	isReady bool
	// term is the term in which this node last completed the first steps of a leader.
	term      atomic.Uint64
	listeners map[int]func()
	next      int

	// gate, which is not the transport's gate, orders the commands that are matched against policies. Each acquires one unit. A change of
	// policies that is being retried acquires all units, so that no object is created while it is matched.
	gate *semaphore.Weighted
}

// exclusiveGateWeight is the weight of all of leaderReadiness.gate. It exceeds any number of concurrent commands.
const exclusiveGateWeight = 1 << 30

func (l *leaderReadiness) init() {
	l.ready = make(chan struct{})
	l.listeners, l.gate = map[int]func(){}, semaphore.NewWeighted(exclusiveGateWeight)
}

// setReady records whether this node leads and has taken its first steps, and releases the requests that wait for that.
func (l *leaderReadiness) setReady(ready bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case ready && !l.isReady:
		close(l.ready)
	case !ready && l.isReady:
		l.ready = make(chan struct{})
	}
	l.isReady = ready
}

// wait returns when this node leads and has taken its first steps, or with ctx's error.
func (l *leaderReadiness) wait(ctx context.Context) error {
	l.mu.Lock()
	ready := l.ready
	l.mu.Unlock()
	select {
	case <-ready:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// onChange calls fn whenever the known leader changes, until stop is called.
func (l *leaderReadiness) onChange(fn func()) (stop func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	id := l.next
	l.next++
	l.listeners[id] = fn
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.listeners, id)
	}
}

// changed calls the listeners of onChange.
func (l *leaderReadiness) changed() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, fn := range l.listeners {
		fn()
	}
}

// watchLeadership runs until the Store is closed, and tells the listeners of each change of the leader. When this node becomes leader, it takes the
// first steps and starts the leader's background work, which ends with the leadership.
func (s *Store) watchLeadership(notify <-chan bool) {
	obs := make(chan raft.Observation, 64)
	o := raft.NewObserver(obs, false, func(o *raft.Observation) bool {
		seen, ok := o.Data.(raft.LeaderObservation)
		if seen.LeaderID != "" { // stored in the filter, since the channel may drop observations
			s.lastLeader.Store(&knownLeader{name: string(seen.LeaderID)})
		}
		return ok
	})
	s.raft.RegisterObserver(o)
	defer s.raft.DeregisterObserver(o)
	var steps sync.WaitGroup
	cancel := func() {}
	defer func() { cancel(); steps.Wait() }()
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-obs:
			s.leading.changed()
		case leader := <-notify:
			s.leading.setReady(false)
			cancel()
			steps.Wait()
			if leader {
				term, stop := context.WithCancel(s.ctx)
				cancel = stop
				steps.Go(func() {
					defer stop()
					s.becomeReadyLeader(term)
					steps.Go(func() { s.compareLoop(term) }) // compares the nodes' states periodically
					steps.Go(func() { s.handOverIfDistant(term) })
					s.maintainMembers(term)
				})
			}
		}
	}
}

// becomeReadyLeader repeats firstSteps until they succeed or the leadership ends. After a success, ordinary proposals and reads are served.
func (s *Store) becomeReadyLeader(ctx context.Context) {
	for ctx.Err() == nil {
		term := s.raft.CurrentTerm()
		err := s.firstSteps(ctx)
		if err == nil {
			s.leading.term.Store(term)
			s.leading.setReady(true)
			return
		}
		if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipLost) || errors.Is(err, raft.ErrRaftShutdown) {
			return
		}
		s.log.Warn("new metadata leader is not ready yet, trying again", "error", err)
		retry.Sleep(ctx, 100*time.Millisecond)
	}
}

// firstSteps does what a new leader must do before any other change. It waits until all earlier entries are applied, initialises a new cluster, and
// declares down, in one command, the incarnations that count as up and do not answer (metadata.md, NodesDown).
func (s *Store) firstSteps(ctx context.Context) error {
	if err := s.awaitFuture(ctx, func() raft.Future { return s.raft.Barrier(enqueueTimeout) }); err != nil {
		return fmt.Errorf("barrier: %w", err)
	}
	s.holders(nil) // starts waiting out the read leases (promises) of the previous leader
	var up []state.NodeIncarnation
	first := false
	s.View(func(st *state.State) {
		first = st.ClusterID() == ""
		for _, n := range st.Nodes() {
			if n.Status.Up() {
				up = append(up, state.NodeIncarnation{Node: n.Name, Incarnation: n.Incarnation})
			}
		}
	})
	if first && s.cfg.Init != nil {
		init := *s.cfg.Init
		if id := s.cluster.get(); id != "" {
			init.ID = id
		}
		if _, err := s.commit(ctx, &init, state.Request{}); err != nil {
			return fmt.Errorf("initialise cluster: %w", err)
		}
	}
	if len(up) == 0 || s.cfg.Prober == nil {
		return nil
	}
	gone := s.cfg.Prober.FindFailed(ctx, up)
	if ctx.Err() != nil || len(gone) == 0 {
		return ctx.Err()
	}
	s.log.Info("declaring nodes down: they do not answer the new leader", "nodes", gone)
	if _, err := s.commit(ctx, &state.NodesDown{Nodes: gone}, state.Request{}); err != nil {
		return fmt.Errorf("close %d nodes: %w", len(gone), err)
	}
	return nil
}

// commit has Raft commit a prepared command, and returns the result of applying it. Before a command that may remove something, it
// withdraws the nodes' read leases (promise.go). If ctx ends first, the command may still be committed.
func (s *Store) commit(ctx context.Context, cmd state.Command, req state.Request) (state.Result, error) {
	data, err := state.Encode(cmd, req)
	if err != nil {
		return state.Result{}, err
	}
	var f raft.ApplyFuture
	err = s.awaitFuture(ctx, func() raft.Future {
		if !state.OnlyAdds(cmd) {
			resume := s.withdrawPromises(cmd)
			defer resume()
		}
		f = s.raft.ApplyLog(raft.Log{Data: data, Extensions: s.timestampExtension()}, enqueueTimeout)
		_ = f.Error() // waits for the outcome even if ctx ends, so that no lease is granted before it is known
		return f
	})
	if err != nil {
		return state.Result{}, fmt.Errorf("commit %T: %w", cmd, err)
	}
	s.notifyCommitted(f.Index())
	r, ok := f.Response().(state.Result)
	if !ok {
		return state.Result{}, fmt.Errorf("commit %T: unexpected response %T", cmd, f.Response())
	}
	return r, nil
}

// serve answers a request from this node or another one. Any node answers the requests about state hashes (marks), differing states, read
// leases (promises) and distance. For all other requests, a node that does not lead answers Retry. Reads and ordinary proposals wait until
// the leader has completed firstSteps.
func (s *Store) serve(ctx context.Context, req request) reply {
	ctx, cancel := context.WithTimeout(ctx, serveTimeout+time.Duration(len(req.Data))*timePerByte)
	defer cancel()
	switch { // requests that any node answers
	case req.Kind == kindMarks:
		return reply{Marks: s.marks.all(s.fsm)}
	case req.Kind == kindDiffers:
		s.handleDivergence(req.Name)
		return reply{}
	case req.Kind == kindWithdraw:
		s.heldPromise.end()
		return reply{Yes: true}
	case req.Kind == kindDistance:
		distance, known := s.roundTripToMajority()
		return reply{Yes: known, Distance: distance}
	case !s.IsLeader():
		return reply{Retry: true}
	}
	ordinaryProposal := req.Kind == kindPropose && !req.Early // an Early command need not wait for firstSteps
	if ordinaryProposal || req.Kind == kindRead {
		ready, cancelReady := context.WithCancel(ctx)
		stop := s.leading.onChange(cancelReady)
		err := s.leading.wait(ready)
		stop()
		cancelReady()
		if err != nil {
			return reply{Retry: true}
		}
	}
	switch req.Kind {
	case kindPropose:
		if s.proposerIsDown(req) {
			return reply{Down: true}
		}
		return s.prepareAndCommit(ctx, req.Data)
	case kindRead:
		return s.read(ctx, req)
	case kindAdd:
		return configured(s.awaitFuture(ctx, func() raft.Future {
			return s.raft.AddVoter(raft.ServerID(req.Name), raft.ServerAddress(req.Addr), 0, enqueueTimeout)
		}))
	case kindRemove:
		if req.Name == s.cfg.Self {
			return s.stepDownAndRetry(ctx)
		}
		return configured(s.awaitFuture(ctx, func() raft.Future { return s.raft.RemoveServer(raft.ServerID(req.Name), 0, enqueueTimeout) }))
	case kindAdmit:
		return s.admit(ctx, req)
	case kindKnows:
		return s.knows(ctx, req)
	case kindDemote:
		if req.Name == s.cfg.Self {
			return s.stepDownAndRetry(ctx)
		}
		return configured(s.awaitFuture(ctx, func() raft.Future { return s.raft.DemoteVoter(raft.ServerID(req.Name), 0, enqueueTimeout) }))
	}
	return reply{Failed: fmt.Sprintf("unknown request %d", req.Kind)}
}

// stepDownAndRetry answers a request to remove or demote the leader itself: it hands the leadership over, and has the request retried at the
// successor. If only the leader stored that change and then stopped, no leader could be elected again: hashicorp/raft would not let that
// node be a candidate, and the node would refuse its vote to the others because their logs are shorter.
func (s *Store) stepDownAndRetry(ctx context.Context) reply {
	if err := s.StepDown(ctx, s.Voters()); err != nil && !isRetryable(err) {
		return reply{Failed: "the leader keeps its vote: " + err.Error()}
	}
	return reply{Retry: true}
}

// configured turns the outcome of a change of Raft's configuration into a reply.
func configured(err error) reply {
	switch {
	case err == nil:
		return reply{}
	case isRetryable(err):
		return reply{Retry: true}
	}
	return reply{Failed: err.Error()}
}

// isRetryable reports whether an error is temporary, so that a retry may succeed later or at another leader.
func isRetryable(err error) bool {
	for _, e := range []error{raft.ErrNotLeader, raft.ErrLeadershipLost, raft.ErrLeadershipTransferInProgress, raft.ErrAbortedByRestore,
		raft.ErrEnqueueTimeout, raft.ErrRaftShutdown, ErrClosed, context.DeadlineExceeded, context.Canceled} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// prepareAndCommit prepares and commits a command at the leader. A change of policies is matched against all objects of its vhost. The first attempt
// runs concurrently with declarations. If a declaration makes it stale, the further attempts hold declarations back. A command that needs
// no preparation never waits.
func (s *Store) prepareAndCommit(ctx context.Context, data []byte) reply {
	cmd, req, _, err := state.Decode(data)
	if err != nil || cmd == nil {
		return reply{Failed: fmt.Sprintf("the leader cannot read the command: %v", err)}
	}
	release, refused := s.reserveQueues(cmd) // counts the queues that the command declares against the limits
	if refused != nil {
		return reply{Refused: refused}
	}
	defer release()
	for attempt := 1; ; attempt++ {
		rep, again := s.tryPrepareAndCommit(ctx, cmd, req, attempt > 1)
		if !again || attempt == prepareAttempts {
			return rep
		}
	}
}

// tryPrepareAndCommit checks the command's feature flags, matches names against policies where the command needs that, and commits it. With
// alone, a change of policies holds back all other matched commands meanwhile. again is true if the command was refused as stale and must
// be matched anew.
func (s *Store) tryPrepareAndCommit(ctx context.Context, cmd state.Command, req state.Request, alone bool) (rep reply, again bool) {
	if rep, refused := s.refuseUnsupported(cmd); refused {
		return rep, false
	}
	var p *state.Preparation
	gather := func() { s.View(func(st *state.State) { p = state.BeginPreparation(cmd, st) }) }
	gather()
	if p != nil {
		part := int64(1)
		if state.Rematches(cmd) && alone { // Rematches: the command may change the policies of existing objects
			part = exclusiveGateWeight
		}
		if err := s.leading.gate.Acquire(ctx, part); err != nil {
			return reply{Failed: fmt.Sprintf("wait for the change of a policy: %v", err)}, false
		}
		defer s.leading.gate.Release(part)
		gather() // the state may have changed during the wait for the gate
	}
	ready := cmd
	if p != nil {
		ctx, cancel := context.WithTimeout(ctx, matchTimeout+time.Duration(state.ImportedObjects(cmd))*timePerMatch)
		defer cancel()
		var err error
		if ready, err = p.Complete(ctx.Err); err != nil {
			return preparationFailure(err), false
		}
	}
	r, err := s.commit(ctx, ready, req)
	switch {
	case err != nil && isRetryable(err):
		return reply{Retry: true}, false
	case err != nil:
		return reply{Failed: err.Error()}, false
	}
	return reply{Result: r}, p != nil && errors.Is(r.Refusal(), state.ErrStale)
}

// refuseUnsupported refuses a command whose feature flag is not enabled (upgrades.md), because a node that does not know the command would have
// to stop. It also refuses to enable a flag that some node does not support.
func (s *Store) refuseUnsupported(cmd state.Command) (rep reply, refused bool) {
	var names []string
	if flag := state.FeatureOf(cmd); flag != "" {
		names = []string{flag}
	}
	enable, enabling := cmd.(*state.EnableFeature)
	if enabling {
		names = enable.Names
	}
	s.View(func(st *state.State) {
		for _, f := range names {
			switch node, missing := st.NodeLackingFeature(f); {
			case enabling && missing:
				rep.Refused = &state.Error{Code: state.CodeFeature, Kind: state.KindFeature, Name: f, Detail: "not supported by node " + node}
			case !enabling && !st.FeatureEnabled(f):
				rep.Refused = &state.Error{Code: state.CodeFeature, Kind: state.KindFeature, Name: f,
					Detail: "not enabled; enable it with enable_feature_flag once every node runs a version that supports it"}
			}
		}
	})
	return rep, rep.Refused != nil
}

// preparationFailure turns an error of matching names against policies into a reply.
func preparationFailure(err error) reply {
	var invalid *policy.ValidationError
	var refused *state.Error
	switch {
	case errors.As(err, &invalid):
		return reply{Invalid: invalid.Text}
	case errors.As(err, &refused):
		return reply{Refused: refused}
	case errors.Is(err, context.DeadlineExceeded):
		return reply{Refused: &state.Error{Code: state.CodePattern, Kind: state.KindPolicy, Detail: "matching all names takes too long; simplify the pattern"}}
	}
	return reply{Failed: err.Error()}
}
