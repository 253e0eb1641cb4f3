package adopt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/broker/bridge"
	"warren/metadata/base/retry"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// This file drives the move of a virtual host between the old cluster and Warren. The home is the cluster that serves the clients, and the
// record's Here says that Warren is the home. A move takes the messages from the home to the other cluster, and the cut (cutover) makes
// that one the home. Withheld queues are long ones that are moved ahead of the cut, and deliver nothing meanwhile. A move that is called
// off (Return) is first completed, to keep the messages in order, and then reversed.

const (
	// pollInterval is the time between two checks of the adoption's record, and between two attempts while clients wait.
	pollInterval = 50 * time.Millisecond
	// rest is the least time between two sweeps, and between other attempts.
	rest = time.Second
	// copyRounds limits the rounds of the copying phase, which would never end if publishers are as fast as the mover.
	copyRounds = 10
	// cutoverTimeout is how long a cut may keep failing before publishers are let in again; cutAttemptTimeout, how long one
	// attempt may take.
	cutoverTimeout    = 5 * time.Second
	cutAttemptTimeout = 30 * time.Second
	// stallTimeout is how long a move that was called off may make no progress before it is abandoned, which costs the order of its
	// messages.
	stallTimeout = 15 * time.Second
	// closeClientsTimeout is how long nodes have to close their clients' connections.
	closeClientsTimeout = 10 * time.Second
)

// job is the mover of one adopted virtual host. It runs on the node that the metadata names, and carries out the phase in the adoption's
// record: preparing, copying, cutting (the cutover, during which clients wait) or settled (late messages are swept to the serving cluster).
type job struct {
	*Service
	vhost             string
	term              uint64 // the Raft index at which this node was named the mover
	progress          *bridge.Progress
	ledger            *Ledger   // the tallies of the move, for the operator's account
	version           uint64    // the record's version in the last step
	since             time.Time // when the first step with that version began
	refused           time.Time // since when the import before the cut has been failing; zero if it has not
	lastStepSucceeded bool      // the last step succeeded
	// takenOver is when the job was taken from a node that may still be running it. It is zero once that node holds no messages.
	takenOver time.Time
}

// Job moves the messages of the virtual host of p, whatever the later versions of p ask for.
func (s *Service) Job(p *state.Parameter, ledgers *Ledgers) bridge.Job {
	j := &job{Service: s, vhost: p.Vhost, term: p.Term, ledger: ledgers.of(p)}
	if p.PreviousRunnerMayRun { // the previous mover may be at work until its leases expire
		j.takenOver = time.Now()
	}
	return bridge.Job{
		Key: bridge.Key{Kind: p.Component, VHost: p.Vhost, Name: p.Name}, Version: strconv.FormatUint(p.Term, 10),
		Retry: pollInterval, Run: j.run,
		Details: j.ledger,
		Clean: func(context.Context, *bridge.Progress) error {
			if now := s.parameter(p.Vhost); now == nil || now.Term != p.Term {
				ledgers.drop(p)
			}
			return nil
		},
	}
}

// run is one attempt of the job. It carries out one version of the record after the other, until a step fails or ctx ends.
func (j *job) run(ctx context.Context, progress *bridge.Progress) error {
	j.progress = progress
	for ctx.Err() == nil {
		r, err := j.record(j.vhost)
		if errors.Is(err, errNotAdopted) || err == nil && r.term != j.term {
			<-ctx.Done() // the node is about to end this job
			break
		}
		if err == nil {
			err = j.step(ctx, r)
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

var (
	errStalled    = errors.New("the move that was called off makes no progress")
	errNewResults = errors.New("the record lacks results of the move")
)

// step carries out the phase of one version of the record, and writes the next phase. A change of the record cancels the step. If the
// cutover keeps failing, the move returns to copying. If a move that was called off stalls, it is abandoned.
func (j *job) step(ctx context.Context, r record) error {
	repeats := r.version == j.version
	if !repeats {
		// Another node has begun the move if this ledger is new, and this node was named after the record's last change or finds the
		// messages split between the clusters.
		takesOver := !j.ledger.begun() && (r.term > r.version || r.MayBeSplit()) && r.Phase != parameter.Preparing
		j.version, j.since, j.refused = r.version, time.Now(), time.Time{}
		j.ledger.begin(r.Adoption)
		if takesOver {
			j.ledger.recordTakeover(r.Adoption)
			j.ledger.note(fmt.Sprintf("node %s has taken the work over: found and moved leave out what was moved before that, "+
				"and it has not checked that the destination still has it", j.Self))
		}
		j.Log.Info("adoption phase begins", "vhost", j.vhost, "home", r.home(), "phase", r.Phase, "withheld", len(r.Withheld))
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	current, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watching.Go(func() { j.keepQueuesAlive(current, r) })
	if repeats && r.Phase != parameter.Cutting {
		retry.Sleep(ctx, rest)
	}
	watching.Go(func() {
		for retry.Sleep(current, pollInterval) {
			if p := j.parameter(j.vhost); p == nil || p.Version != r.version {
				cancel(nil)
			} else if r.Return && j.ledger.idleFor() > stallTimeout {
				cancel(errStalled)
			}
		}
	})
	next, err := j.work(current, r)
	j.lastStepSucceeded = err == nil
	switch {
	case err != nil && r.Return && (errors.Is(context.Cause(current), errStalled) || j.stalls()):
		j.Log.Warn("move dropped; its messages return out of order", "vhost", j.vhost, "error", err)
		next = r.SettledAt(r.Here)
	case err != nil && current.Err() != nil:
		return nil
	case err != nil && j.overdue(r):
		return errors.Join(err, j.revertToCopying(ctx, r))
	case errors.Is(err, errNewResults):
		next = r.Adoption
	case err != nil:
		// In the other phases, a new version of the record would begin the move, or the cutover's timeout, anew.
		if _, differs := j.ledger.report(r.Report); differs && (r.Phase == parameter.Copying || r.Phase == parameter.Settled) {
			return errors.Join(err, j.save(ctx, r))
		}
		return err
	}
	j.progress.Connected("", "")
	r.Adoption = next
	return j.save(ctx, r)
}

// save writes the record with the results so far. If somebody else has changed it, the next step reads that.
func (j *job) save(ctx context.Context, r record) error {
	r.Report, _ = j.ledger.report(r.Report)
	if _, err := j.Propose(ctx, r.update()); !errors.Is(err, state.ErrStale) {
		return err
	}
	return nil
}

// stalls reports whether a move has come no nearer to its end for stallTimeout: nothing was moved or counted, or the import
// before the cut keeps failing.
func (j *job) stalls() bool {
	return j.ledger.idleFor() > stallTimeout || !j.refused.IsZero() && time.Since(j.refused) > stallTimeout
}

// overdue reports whether a failing cutover has kept clients waiting for longer than cutoverTimeout.
func (j *job) overdue(r record) bool {
	return r.Phase == parameter.Cutting && time.Since(j.since) > cutoverTimeout
}

// work carries out a phase and returns the next one.
func (j *job) work(ctx context.Context, r record) (next parameter.Adoption, err error) {
	if r.Phase == parameter.Cutting {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, cutAttemptTimeout)
		defer cancel()
	}
	if r.Phase == parameter.Preparing {
		j.progress.ResetCount()
	}
	// from is the home. Once the move is settled, late messages go the other way, to the home.
	from, to := j.sides(r)
	if r.Phase == parameter.Settled {
		from, to = to, from
	}
	if err := j.checkPredecessorGone(ctx, r, from); err != nil {
		return next, err
	}
	c, err := j.connect(ctx, from, to)
	if err != nil {
		return next, err
	}
	defer c.close()
	if r.Phase != parameter.Cutting || !j.lastStepSucceeded { // skip the check while clients wait, if the previous step has just used that node
		if err := j.old(r).checkSameCluster(ctx, c.oldClusterConn(from)); err != nil {
			return next, err
		}
	}
	if err := j.awaitClosedClients(ctx, r); err != nil {
		return next, err
	}
	if r.Phase == parameter.Settled {
		r.Handover, err = false, j.sweep(ctx, c, from, to, r)
		return r.Adoption, err
	}
	if err := j.prepareLinks(ctx, r); err != nil {
		return next, err
	}
	t, err := alignDuringMove(ctx, from, to)
	if err != nil {
		return next, err
	}
	j.ledger.noteMissing(t, r.Withheld)
	for _, note := range t.notes {
		j.ledger.note(note)
	}
	if differingQueues := t.differingQueues(); len(differingQueues) > 0 && r.Phase == parameter.Cutting {
		j.ledger.note("these queues have other arguments at the destination, so a client's declaration can fail: " + listNames(differingQueues))
	}
	c.shards = t.shards() // the queues behind consistent-hash exchanges
	// Return means that the operator has called the move off. If no message has moved, nothing has to be brought back.
	if r.Return && c.nothingArrived(ctx, names(t.Queues, queue.isMovable)) {
		return r.SettledAt(r.Here), nil
	}
	return j.moveMessages(ctx, c, r, t)
}

// moveMessages moves what a phase has to move of an aligned topology, and returns the next phase.
func (j *job) moveMessages(ctx context.Context, c *messageMover, r record, t topology) (next parameter.Adoption, err error) {
	from, to := j.sides(r)
	queues := names(t.Queues, queue.isMovable)
	c.noteSharded(queues)
	// the first read can find damaged messages, so Warren's loss counters are recorded before it
	firstRead := r.Here && r.Phase == parameter.Preparing
	if _, whole := j.ledger.partlyMoved(); r.Phase == parameter.Copying || !whole || firstRead {
		if _, err := c.listWithFigures(ctx, from); err != nil {
			return next, err
		}
	}
	c.avoidLimitedNewcomers(t.Queues, r.Withheld)
	// left is how many messages of a stream may remain to be copied after this phase.
	left := int64(cutMessages)
	if r.Phase == parameter.Cutting {
		left = 0
	}
	streams := names(t.Queues, queue.isStream)
	if err := c.copyStreams(ctx, streams, left); err != nil {
		return next, err
	}
	switch r.Phase {
	case parameter.Cutting:
		next = r.SettledAt(!r.Here)
		if r.Return { // the completed move is now reversed by a new one
			next.Phase = parameter.Preparing
		}
		for _, q := range t.Queues { // some queues may be new
			j.ledger.update(q.Name, func(t *tally) { t.Type, t.Arguments = q.Type, q.Arguments })
		}
		if err := drain(ctx, c, queues); err != nil {
			return next, err
		}
		c.recordShortfall(ctx, queues)
		return next, c.checkArrivals(ctx, from, to, t.Queues, t.destinationQueues)
	case parameter.Copying:
		follow := func(ctx context.Context) error { return j.keepAligning(ctx, r) }
		if err := bridge.RunWithWatcher(ctx, follow, func(ctx context.Context) error { return copyAhead(ctx, c, queues, r.Withheld) }); err != nil {
			return next, err
		}
		c.recordShortfall(ctx, r.Withheld)
	}
	if err := j.reimportSettings(ctx, &r); err != nil {
		j.refused = cmp.Or(j.refused, time.Now())
		return next, err
	}
	j.refused = time.Time{}
	return prepare(ctx, c, from, queues, r.Adoption)
}

// listWithFigures lists the source's queues with their sizes and policies, and enters them into the ledger.
func (c *messageMover) listWithFigures(ctx context.Context, from side) ([]queue, error) {
	all, err := from.queues(ctx, true)
	if err == nil {
		c.ledger.list(all, true)
	}
	return all, err
}

// connect opens a connection to each side, and returns the messageMover between them.
func (j *job) connect(ctx context.Context, from, to side) (c *messageMover, err error) {
	c = &messageMover{ledger: j.ledger, moved: j.progress.Moved, refused: j.progress.Refused, now: j.Now}
	if o, back := to.(rabbitSide); back {
		if c.impersonates, err = o.impersonates(ctx); err != nil {
			return nil, err
		}
	}
	if warren, isHere := to.(warrenSide); isHere {
		c.stalls = warren.stalls
	}
	if c.from, err = from.dial(ctx); err != nil {
		return nil, err
	}
	if c.to, err = to.dial(ctx); err != nil {
		c.from.Close()
		return nil, err
	}
	return c, nil
}

// oldClusterConn is the connection to the old cluster.
func (c *messageMover) oldClusterConn(from side) *bridge.Connection {
	if _, isOld := from.(rabbitSide); isOld {
		return c.from
	}
	return c.to
}

// awaitClosedClients waits until every running node has closed the client connections that this version of the record no longer allows.
func (j *job) awaitClosedClients(ctx context.Context, r record) error {
	ctx, cancel := context.WithTimeout(ctx, closeClientsTimeout)
	defer cancel()
	var nodes []*state.Node
	j.View(func(s *state.State) { nodes = s.Nodes() })
	for _, n := range nodes {
		for n.Status.Up() {
			answer, err := admin.AdoptionOfNode.Ask(ctx, j.Node(n.Name), admin.AdoptionVersion{VHost: j.vhost, Version: r.version})
			if err != nil {
				return fmt.Errorf("wait for node %s to close its clients' connections: %w", n.Name, err)
			}
			if answer.Obeys {
				break
			}
			if !retry.Sleep(ctx, pollInterval/10) {
				return fmt.Errorf("node %s has not closed its clients' connections yet", n.Name)
			}
		}
	}
	return nil
}

// sweep runs after the cutover. It keeps moving messages that arrive in the other cluster, such as delayed ones, or that the move has left
// there, to the serving cluster. If the operator's account is not yet complete, sweep also audits the source. It returns nil only when it
// has handed the shovels and upstreams over, and errNewResults when the record has to be saved.
func (j *job) sweep(ctx context.Context, c *messageMover, from, to side, r record) error {
	c.sweeping = true
	for waiting := []string(nil); ; {
		began := time.Now()
		// awaited means that the operator's account is not yet complete for this version of the record, and done marks it as complete.
		awaited, done := j.ledger.open(r.version)
		waited := waiting
		waiting = j.waitingLinks(r)
		if r.Handover && (awaited || !slices.Equal(waiting, waited)) {
			if all, err := j.handOverLinks(ctx, r); all || err != nil {
				return err
			}
		}
		found, err := j.sweepOnce(ctx, c, from, to, awaited)
		audited := err == nil && awaited && j.ledger.allDrained()
		if audited {
			err = c.audit(ctx, from)
		}
		if err == nil {
			err = c.checkArrivals(ctx, from, to, j.ledger.listedQueues(), nil)
		}
		if err != nil {
			return err
		}
		if _, differs := j.ledger.report(r.Report); differs { // the report counts as complete only once it is saved in the record
			return errNewResults
		}
		if audited {
			done()
		}
		j.progress.Connected("", "")
		wait := rest
		if found == 0 { // looking at many queues must not keep a cluster busy
			wait = min(max(rest, 10*time.Since(began)), time.Minute)
		}
		select {
		case <-time.After(wait):
		case <-j.ledger.wake:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// sweepOnce makes one round over the queues of the cluster that is not the home, and returns how many messages it found.
// thorough also refreshes the topology and the figures, and verifies that quorum queues are empty.
func (j *job) sweepOnce(ctx context.Context, c *messageMover, from, to side, thorough bool) (int64, error) {
	if thorough || c.shards.hashes == nil {
		t, err := warrenSide{Service: j.Service, vhost: j.vhost}.topology(ctx)
		if err == nil {
			t, err = t.withDivertingExchanges(ctx, to)
		}
		if err != nil {
			return 0, err
		}
		c.shards = t.shards()
	}
	if err := c.countAbandonedMove(ctx); err != nil {
		return 0, err
	}
	all, err := from.queues(ctx, thorough)
	if err != nil {
		return 0, err
	}
	j.ledger.list(all, thorough)
	return c.moveRound(ctx, names(all, queue.isMovable), thorough)
}

// prepare counts the queues in both clusters, so that a problem which would fail the cutover shows before clients are affected. It returns
// the next phase: copying if further queues are long enough to be withheld from their consumers, and otherwise cutting.
func prepare(ctx context.Context, c *messageMover, home side, queues []string, a parameter.Adoption) (parameter.Adoption, error) {
	all, err := c.listWithFigures(ctx, home)
	if err == nil {
		err = c.count(ctx, queues)
	}
	for i, q := range all { // the listed figures include what is unacknowledged, but may be old or missing
		all[i].Messages = max(q.Messages, c.ledger.tally(q.Name).left)
	}
	all = except(all, func(q queue) bool {
		_, withheld := slices.BinarySearch(a.Withheld, q.Name)
		return withheld || c.ledger.tally(q.Name).skipped
	})
	a.Phase = parameter.Cutting
	if more := longQueues(all); len(more) > 0 {
		a.Phase, a.Withheld = parameter.Copying, c.shards.withSiblings(slices.Concat(a.Withheld, more), queues)
	}
	return a, err
}

// copyAhead moves the messages of the withheld queues before the cutover, until few are left or copyRounds is reached.
func copyAhead(ctx context.Context, c *messageMover, queues, withheld []string) error {
	queues = except(queues, func(name string) bool { _, ok := slices.BinarySearch(withheld, name); return !ok })

	for range copyRounds {
		if found, err := c.moveRound(ctx, queues, false); err != nil || found <= cutMessages {
			return err
		}
	}
	return nil
}

// drain empties queues that no client uses. It ends only after a round that finds nothing, because dead letters can pass from queue to
// queue meanwhile.
func drain(ctx context.Context, c *messageMover, queues []string) error {
	for verifyEmpty := false; ; verifyEmpty = true {
		if found, err := c.moveRound(ctx, queues, verifyEmpty); err != nil || (found == 0 && verifyEmpty) {
			return err
		}
	}
}

// revertToCopying returns from a failing cutover to the copying phase, which admits clients again. It withholds from consumers the queues whose
// oldest messages have moved already. If another node began the move, any queue may be affected, so it withholds all that exist in Warren.
func (j *job) revertToCopying(ctx context.Context, r record) error {
	partlyMoved, known := j.ledger.partlyMoved()
	if !known {
		all, err := j.here(r).queues(ctx, false)
		if err != nil {
			return err
		}
		partlyMoved = names(all, queue.isMovable)
	}
	r.Phase, r.Withheld = parameter.Copying, slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.Withheld, partlyMoved))))
	return j.save(ctx, r)
}
