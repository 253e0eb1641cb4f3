package bridge

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/logs/logcategory"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// Key names a job: a shovel, or a link of federation.
type Key struct{ Kind, VHost, Name string }

// States of jobs, as RabbitMQ names them. A job that has failed is Terminated until an attempt has opened both ends.
const (
	Starting   = "starting"
	Running    = "running"
	Blocked    = "blocked"
	Terminated = "terminated"
)

// Job is a shovel, link or adoption that this node runs for the cluster, until it is done, edited, or given to another
// node.
type Job struct {
	Key Key
	// Version distinguishes a job from an earlier one with the same key, which it replaces.
	Version string
	// Details is passed on unchanged in the job's Status.
	Details any
	// HoldReason, if not empty, is the reason why the job must make no attempts at present. A held job stays the same job, and keeps its state.
	HoldReason string
	// StartDelay delays the first attempt, because another node may still be at work on the job.
	StartDelay time.Duration
	// Retry is the wait after a failure; 0: the first failure ends the job.
	Retry time.Duration
	// Run makes one attempt. It returns nil when the job is finished for good.
	Run func(ctx context.Context, p *Progress) error
	// Done is called after Run has returned nil, and is repeated until it succeeds.
	Done func(ctx context.Context) error
	// Clean, if not nil, is called when the job has been replaced or taken from this node. It checks whether the queue and bindings that
	// the job has declared at a broker are still needed, and removes them if not. It is repeated for a while if it fails. The next job with
	// the same key waits for the first call, so Clean must move no messages until it has once returned ErrEmptying. From then on it is
	// called with a non-nil emptying, and has no time limit.
	Clean func(ctx context.Context, emptying *Progress) error

	// WithHistory sets crashes, the number of nodes in a row that have died while they ran the job, and report, which records in the
	// metadata that the job has begun or is steady.
	crashes int
	report  func(ctx context.Context, steady bool) error
	// Sources.Record sets source, at which the job has a queue of its own, and noteSource, which records that in the metadata.
	source     state.JobSource
	noteSource func(ctx context.Context, cleaned bool) error
}

// Status is what operators see of a job.
type Status struct {
	Key     Key
	State   string
	Reason  string // the last failure, or why the job ended
	Changed time.Time
	// From and To are the addresses in use, without passwords; empty while there is no connection.
	From, To string
	Moved    uint64 // messages since the job began on this node
	Details  any    // a copy of Job.Details
}

// Progress is where an attempt reports its state and its counts, for the job's Status. Its methods may be called from any goroutine.
type Progress struct {
	log    *slog.Logger
	mu     sync.Mutex
	status Status
	logged string // the last refusal that was logged
	drops  drops
	// unbound is the reason why the job's queue is not bound to the source exchange, or nil if it is bound.
	unbound error
	shared  error               // not nil while somebody else reads the job's queue
	kept    map[*run]keptStatus // of the runs that keep unroutable messages
}

// DiscardProgress returns a Progress for work whose status is neither shown nor logged.
func DiscardProgress() *Progress { return &Progress{log: slog.New(slog.DiscardHandler)} }

// Set changes the state.
func (p *Progress) Set(state string) { p.change(func(s *Status) { s.State = state }) }

// Connected says that both ends are open.
func (p *Progress) Connected(from, to string) {
	p.change(func(s *Status) { s.State, s.Reason, s.From, s.To = Running, "", from, to })
}

// Refused reports why messages wait although both ends are open. A nil error means that they move again.
func (p *Progress) Refused(why error) {
	p.change(func(s *Status) {
		if why == nil {
			s.State, s.Reason = Running, ""
			return
		}
		s.State, s.Reason = Blocked, why.Error()
		if s.Reason != p.logged {
			p.logged = s.Reason
			p.log.Warn("messages wait for their destination", "error", why)
		}
	})
}

// Warn logs something that does not hold the job up.
func (p *Progress) Warn(event string, cause error) { p.log.Warn(event, "error", cause) }

// ResetCount resets the count of moved messages to zero.
func (p *Progress) ResetCount() { p.change(func(s *Status) { s.Moved = 0 }) }

// Moved adds n to the count of moved messages.
func (p *Progress) Moved(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status.Moved += uint64(n)
}

// change edits the status under the lock, and notes the time.
func (p *Progress) change(f func(*Status)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f(&p.status)
	p.status.Changed = time.Now()
}

// read returns the status as operators see it. A running job shows as blocked if it lacks a binding, shares its queue,
// keeps unroutable messages, or drops messages.
func (p *Progress) read() Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.status
	switch {
	case s.State != Running:
	case p.unbound != nil:
		s.State, s.Reason = Blocked, "the source exchange is gone, or its queue cannot be bound: "+p.unbound.Error()
	case p.shared != nil:
		s.State, s.Reason = Blocked, "only a part of the messages arrives: "+p.shared.Error()
	case len(p.kept) > 0:
		s.State, s.Reason = Blocked, p.keptReason()
	case p.drops.shown():
		s.State, s.Reason = Blocked, p.drops.reason()
	}
	return s
}

// Runner runs the jobs of this node. All methods may be called from any goroutine.
type Runner struct {
	log  *slog.Logger
	mu   sync.Mutex
	jobs map[Key]*running
	last map[Key]chan struct{} // closed when the key's newest job has ended, even if it is no longer in jobs
	end  bool                  // Close has been called
	all  sync.WaitGroup

	leftovers map[Key][]leftover // queues of replaced jobs whose Clean is still at work
	sources   map[sourceKey]int  // for each source, how many of this node's jobs have yet to clean it

	life context.Context // ends with Close
	stop context.CancelFunc
}

// running is a job that this node has started, with its state.
type running struct {
	Job
	progress Progress
	cancel   context.CancelFunc
	again    chan struct{} // signals a restart; has a buffer of one
	hold     *hold         // the current value of Job.HoldReason
	onTrial  atomic.Bool   // the job has begun after deaths of its earlier nodes, and is not steady yet
}

// NewRunner makes a runner without jobs.
func NewRunner(log *slog.Logger) *Runner {
	life, stop := context.WithCancel(context.Background())
	return &Runner{
		log: log, jobs: map[Key]*running{}, last: map[Key]chan struct{}{}, leftovers: map[Key][]leftover{},
		sources: map[sourceKey]int{}, life: life, stop: stop,
	}
}

// Set replaces the set of this node's jobs. A job with the same key and version keeps running. Other jobs are stopped, without waiting for
// them.
func (r *Runner) Set(jobs []Job) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.end {
		return
	}
	wanted := map[Key]bool{}
	for _, j := range jobs {
		wanted[j.Key] = true
		now, ok := r.jobs[j.Key]
		if ok && now.Version == j.Version {
			now.hold.set(j.HoldReason)
			continue
		}
		if ok {
			now.cancel()
		}
		r.start(j)
	}
	for key, now := range r.jobs {
		if !wanted[key] {
			now.cancel()
			delete(r.jobs, key)
		}
	}
}

// newRunning makes the state of a job that starts. The caller holds mu. If the job has a Clean, the caller must later call Runner.clean.
func (r *Runner) newRunning(j Job, cancel context.CancelFunc) *running {
	now := &running{Job: j, cancel: cancel, again: make(chan struct{}, 1), hold: newHold(j.HoldReason)}
	now.progress.status = Status{Key: j.Key, State: Starting, Changed: time.Now(), Details: j.Details}
	now.progress.log = r.log.With("component", j.Key.Kind, "vhost", j.Key.VHost, "name", j.Key.Name)
	if strings.HasPrefix(j.Key.Kind, "federated ") {
		now.progress.log = logcategory.Federation.Of(now.progress.log)
	}
	if j.Clean != nil {
		r.sources[sourceKey{j.Key, j.source}]++
	}
	return now
}

// lineUpBehindPredecessor puts a job in line behind the last one of its key. It returns the channel that is closed when the predecessor has
// ended, or nil, and the function that lets the successor begin. The caller holds mu.
func (r *Runner) lineUpBehindPredecessor(key Key) (before chan struct{}, end func()) {
	before, ended := r.last[key], make(chan struct{})
	r.last[key] = ended
	return before, sync.OnceFunc(func() { r.ended(key, ended) })
}

// start launches the goroutine of a job. It waits for the predecessor of the same key, runs the attempts, and calls the
// job's Clean once the job is cancelled. The caller holds mu.
func (r *Runner) start(j Job) {
	ctx, cancel := context.WithCancel(context.Background())
	now := r.newRunning(j, cancel)
	before, ended := r.lineUpBehindPredecessor(j.Key)
	r.jobs[j.Key] = now
	r.all.Go(func() {
		defer cancel()
		r.claimSource(now)
		if before != nil {
			<-before
		}
		if retry.Sleep(ctx, j.StartDelay) && r.delayAfterCrashes(ctx, now) {
			r.work(ctx, now)
		}
		if j.Clean == nil {
			ended()
			return
		}
		<-ctx.Done()
		r.clean(now, ended)
	})
}

// ended lets the next job of the key begin, and forgets the key if none waits.
func (r *Runner) ended(key Key, ended chan struct{}) {
	close(ended)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last[key] == ended {
		delete(r.last, key)
	}
}

// work makes attempts until one completes the job or ctx ends. After a failure it waits for Job.Retry. A restart by an
// operator, or a change of the hold, cancels the current attempt.
func (r *Runner) work(ctx context.Context, now *running) {
	log, last := now.progress.log, ""
	for now.awaitRelease(ctx) {
		attempt, cancel := context.WithCancel(ctx)
		anew := make(chan bool, 1) // whether a restart or the hold has cancelled the attempt
		go func() {                // ends with the attempt
			select {
			case <-now.again:
				cancel()
				anew <- true
			case <-now.hold.changed:
				cancel()
				anew <- true
			case <-attempt.Done():
				anew <- false
			}
		}()
		err := now.attempt(attempt)
		cancel()
		asked := <-anew
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			r.finish(ctx, now, log)
			return
		case asked:
			continue
		}
		if text := err.Error(); text != last {
			log.Warn("message transfer interrupted", "error", err, "retry_after", now.Retry)
			last = text
		}
		now.progress.change(func(s *Status) { s.State, s.Reason, s.From, s.To = Terminated, err.Error(), "", "" })
		wait := now.Retry
		if wait == 0 {
			wait = forever // until an operator restarts the job
		}
		if !retry.SleepOr(ctx, wait, now.again) {
			return
		}
	}
}

// finish ends a job that has nothing left to do. It waits until the queues of its earlier definitions are emptied, and then
// calls Job.Done until that succeeds.
func (r *Runner) finish(ctx context.Context, now *running, log *slog.Logger) {
	if !r.awaitLeftovers(ctx, now) {
		return
	}
	if moved, lost := now.progress.read().Moved, now.progress.readDrops(); lost.count > 0 {
		log.Warn("shovel is done, and has dropped messages", "messages", moved, "error", lost.reason())
	} else {
		log.Info("counted messages moved", "messages", moved)
	}
	now.progress.change(func(s *Status) { s.State, s.Reason = Terminated, "done" })
	for {
		err := now.Done(ctx)
		if err == nil {
			return
		}
		if ctx.Err() != nil {
			return
		}
		log.Warn("could not remove a finished job; trying again", "error", err)
		if !retry.Sleep(ctx, time.Second) {
			return
		}
	}
}

// Restart makes a job start a new attempt at once. It returns false if this node has no job with that key.
func (r *Runner) Restart(key Key) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	now, ok := r.jobs[key]
	if ok {
		now.progress.dismissDrops()
		select {
		case now.again <- struct{}{}:
		default:
		}
	}
	return ok
}

// Statuses returns the statuses of this node's jobs of the given kinds, sorted by virtual host and name.
func (r *Runner) Statuses(kinds ...string) (all []Status) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, now := range slices.Collect(maps.Values(r.jobs)) {
		if slices.Contains(kinds, now.Key.Kind) {
			all = append(all, r.withLeftovers(now.progress.read()))
		}
	}
	slices.SortFunc(all, func(a, b Status) int {
		return cmp.Or(cmp.Compare(a.Key.VHost, b.Key.VHost), cmp.Compare(a.Key.Name, b.Key.Name))
	})
	return all
}

// Close stops all jobs and waits until they have ended. No job starts afterwards.
func (r *Runner) Close() {
	r.mu.Lock()
	r.end = true
	r.stop()
	for _, now := range r.jobs {
		now.cancel()
	}
	r.mu.Unlock()
	r.all.Wait()
}
