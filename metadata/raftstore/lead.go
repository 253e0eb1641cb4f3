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

const (
	// prepareAttempts bounds how often the leader matches names anew because policies or queues changed meanwhile.
	prepareAttempts = 10
	// matchTimeout bounds the matching of one policy against all names of a vhost.
	matchTimeout = 5 * time.Second
	// timePerMatch is added for each object of an import.
	timePerMatch = 100 * time.Microsecond
	// enqueueTimeout bounds the wait for a place in Raft's queue.
	enqueueTimeout = 5 * time.Second
	// serveTimeout bounds a request at the leader; the asking node repeats it.
	serveTimeout = 30 * time.Second
	// timePerByte is added for a large request: to repeat one makes more work for a leader that is slow already.
	timePerByte = 10 * time.Microsecond
)

// leading is what this node knows of leadership, its own and others'.
type leading struct {
	mu      sync.Mutex
	ready   chan struct{} // closed once this node leads and has taken the term's first steps
	isReady bool
	// term is the term in which this node last completed the first steps of a leader.
	term      atomic.Uint64
	listeners map[int]func()
	next      int

	// gate orders the commands that are matched against policies. Each takes one unit. A change of policies that is tried again takes all units, so
	// that no object is created while it is matched.
	gate *semaphore.Weighted
}

// wholeGate is the weight of all of leading.gate. It exceeds any number of concurrent commands.
const wholeGate = 1 << 30

func (l *leading) init() {
	l.ready = make(chan struct{})
	l.listeners, l.gate = map[int]func(){}, semaphore.NewWeighted(wholeGate)
}

// setReady records whether this node leads and has taken its first steps, and releases the requests that wait for that.
func (l *leading) setReady(ready bool) {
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
func (l *leading) wait(ctx context.Context) error {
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
func (l *leading) onChange(fn func()) (stop func()) {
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
func (l *leading) changed() {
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
		if seen.LeaderID != "" { // here, since the channel drops observations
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
					s.takeOver(term)
					steps.Go(func() { s.compareLoop(term) })
					steps.Go(func() { s.leadFromNearby(term) })
					s.tend(term)
				})
			}
		}
	}
}

// takeOver repeats firstSteps until they succeed or the leadership ends. After a success, ordinary proposals and reads are served.
func (s *Store) takeOver(ctx context.Context) {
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
	if err := s.await(ctx, func() raft.Future { return s.raft.Barrier(enqueueTimeout) }); err != nil {
		return fmt.Errorf("barrier: %w", err)
	}
	s.holders(nil) // the promises of its predecessor run out from now on
	var up []state.Place
	first := false
	s.View(func(st *state.State) {
		first = st.ClusterID() == ""
		for _, n := range st.Nodes() {
			if n.Status.Up() {
				up = append(up, state.Place{Node: n.Name, Incarnation: n.Incarnation})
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
	gone := s.cfg.Prober.Gone(ctx, up)
	if ctx.Err() != nil || len(gone) == 0 {
		return ctx.Err()
	}
	s.log.Info("declaring nodes down: they do not answer the new leader", "nodes", gone)
	if _, err := s.commit(ctx, &state.NodesDown{Nodes: gone}, state.Request{}); err != nil {
		return fmt.Errorf("close %d nodes: %w", len(gone), err)
	}
	return nil
}

// commit has Raft commit a prepared command, and returns the result of applying it. Before a command that may remove something, it withdraws the
// promises. If ctx ends first, the command may still be committed.
func (s *Store) commit(ctx context.Context, cmd state.Command, req state.Request) (state.Result, error) {
	data, err := state.Encode(cmd, req)
	if err != nil {
		return state.Result{}, err
	}
	var f raft.ApplyFuture
	err = s.await(ctx, func() raft.Future {
		if !state.OnlyAdds(cmd) {
			resume := s.withdraw(cmd)
			defer resume()
		}
		f = s.raft.ApplyLog(raft.Log{Data: data, Extensions: s.instant()}, enqueueTimeout)
		_ = f.Error() // await reads it again; no promise is given until it is known, even if ctx ends
		return f
	})
	if err != nil {
		return state.Result{}, fmt.Errorf("commit %T: %w", cmd, err)
	}
	s.committed(f.Index())
	r, ok := f.Response().(state.Result)
	if !ok {
		return state.Result{}, fmt.Errorf("commit %T: unexpected response %T", cmd, f.Response())
	}
	return r, nil
}

// serve answers a request of this node or another one. Every node answers the requests about marks, differing states, promises and distance. For all
// others, a node that does not lead answers Retry. Reads and ordinary proposals wait for the leader's first steps.
func (s *Store) serve(ctx context.Context, req request) reply {
	ctx, cancel := context.WithTimeout(ctx, serveTimeout+time.Duration(len(req.Data))*timePerByte)
	defer cancel()
	switch { // what any node answers
	case req.Kind == kindMarks:
		return reply{Marks: s.marks.all(s.fsm)}
	case req.Kind == kindDiffers:
		s.differs(req.Name)
		return reply{}
	case req.Kind == kindWithdraw:
		s.trust.end()
		return reply{Yes: true}
	case req.Kind == kindDistance:
		distance, known := s.toMajority()
		return reply{Yes: known, Distance: distance}
	case !s.IsLeader():
		return reply{Retry: true}
	}
	ordinaryProposal := req.Kind == kindPropose && !req.Early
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
		if s.fences(req) {
			return reply{Down: true}
		}
		return s.lead(ctx, req.Data)
	case kindRead:
		return s.read(ctx, req)
	case kindAdd:
		return configured(s.await(ctx, func() raft.Future {
			return s.raft.AddVoter(raft.ServerID(req.Name), raft.ServerAddress(req.Addr), 0, enqueueTimeout)
		}))
	case kindRemove:
		if req.Name == s.cfg.Self {
			return s.passOn(ctx)
		}
		return configured(s.await(ctx, func() raft.Future { return s.raft.RemoveServer(raft.ServerID(req.Name), 0, enqueueTimeout) }))
	case kindAdmit:
		return s.admit(ctx, req)
	case kindKnows:
		return s.knows(ctx, req)
	case kindDemote:
		if req.Name == s.cfg.Self {
			return s.passOn(ctx)
		}
		return configured(s.await(ctx, func() raft.Future { return s.raft.DemoteVoter(raft.ServerID(req.Name), 0, enqueueTimeout) }))
	}
	return reply{Failed: fmt.Sprintf("unknown request %d", req.Kind)}
}

// passOn answers a request to remove or demote the leader itself: it hands the leadership over, and has the request repeated at the successor. If
// the leader alone stored that change and stopped, no leader could be elected again. hashicorp/raft would not let it stand, and it would refuse the
// other voters for their shorter logs.
func (s *Store) passOn(ctx context.Context) reply {
	if err := s.StepDown(ctx, s.Voters()); err != nil && !unsettled(err) {
		return reply{Failed: "the leader keeps its vote: " + err.Error()}
	}
	return reply{Retry: true}
}

// configured turns the outcome of a change of Raft's configuration into a reply.
func configured(err error) reply {
	switch {
	case err == nil:
		return reply{}
	case unsettled(err):
		return reply{Retry: true}
	}
	return reply{Failed: err.Error()}
}

// unsettled says whether the same request may get another answer from another leader, or later.
func unsettled(err error) bool {
	for _, e := range []error{raft.ErrNotLeader, raft.ErrLeadershipLost, raft.ErrLeadershipTransferInProgress, raft.ErrAbortedByRestore,
		raft.ErrEnqueueTimeout, raft.ErrRaftShutdown, ErrClosed, context.DeadlineExceeded, context.Canceled} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// lead prepares and commits a command. A change of policies is matched against all objects of its vhost: at first while others
// are created, and if that made it stale, while they are held back. Commands that need no preparation wait for nobody.
func (s *Store) lead(ctx context.Context, data []byte) reply {
	cmd, req, _, err := state.Decode(data)
	if err != nil || cmd == nil {
		return reply{Failed: fmt.Sprintf("the leader cannot read the command: %v", err)}
	}
	release, refused := s.reserveQueues(cmd)
	if refused != nil {
		return reply{Refused: refused}
	}
	defer release()
	for attempt := 1; ; attempt++ {
		rep, again := s.tryLead(ctx, cmd, req, attempt > 1)
		if !again || attempt == prepareAttempts {
			return rep
		}
	}
}

// tryLead checks the command's feature flags, matches names against policies where the command needs that, and commits it. With alone, a change of
// policies holds back all other matched commands meanwhile. again is true if the command was refused as stale and must be matched anew.
func (s *Store) tryLead(ctx context.Context, cmd state.Command, req state.Request, alone bool) (rep reply, again bool) {
	if rep, refused := s.unsupported(cmd); refused {
		return rep, false
	}
	var p *state.Preparation
	gather := func() { s.View(func(st *state.State) { p = state.Gather(cmd, st) }) }
	gather()
	if p != nil {
		part := int64(1)
		if state.Rematches(cmd) && alone {
			part = wholeGate
		}
		if err := s.leading.gate.Acquire(ctx, part); err != nil {
			return reply{Failed: fmt.Sprintf("wait for the change of a policy: %v", err)}, false
		}
		defer s.leading.gate.Release(part)
		gather() // what was there before the gate opened may be old
	}
	ready := cmd
	if p != nil {
		ctx, cancel := context.WithTimeout(ctx, matchTimeout+time.Duration(state.ImportedObjects(cmd))*timePerMatch)
		defer cancel()
		var err error
		if ready, err = p.Complete(ctx.Err); err != nil {
			return unprepared(err), false
		}
	}
	r, err := s.commit(ctx, ready, req)
	switch {
	case err != nil && unsettled(err):
		return reply{Retry: true}, false
	case err != nil:
		return reply{Failed: err.Error()}, false
	}
	return reply{Result: r}, p != nil && errors.Is(r.Refusal(), state.ErrStale)
}

// unsupported refuses a command that belongs to a feature flag which is not enabled (upgrades.md): a node that does not know it
// could not go on.
func (s *Store) unsupported(cmd state.Command) (rep reply, refused bool) {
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
			switch node, missing := st.Unsupported(f); {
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

// unprepared turns an error of matching names against policies into a reply.
func unprepared(err error) reply {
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
