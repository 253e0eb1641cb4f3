package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/metadata/state"
)

// IfNotEmpty is what a restore does with a queue that has messages.
type IfNotEmpty string

// The choices of IfNotEmpty.
const (
	Refuse  IfNotEmpty = ""
	Append  IfNotEmpty = "append"
	Replace IfNotEmpty = "replace"
	Skip    IfNotEmpty = "skip"
)

// RestoreOptions say what Restore brings back, and how.
type RestoreOptions struct {
	Dial Dial
	Selection
	IfNotEmpty IfNotEmpty
	MapNodes   map[string]string // see admin.DefinitionsFile
	DryRun     bool
	// AllowOverflow lets the restore push other messages over a length limit.
	AllowOverflow bool
	// ResetExpiry removes the messages' expiry, so that only their queue's time to live applies, counted from now. It requires Queue.
	ResetExpiry bool
	// Sealed says that the cluster has no clients during the restore. SkipVerify makes a dry run skip reading the messages to find damage.
	Sealed, SkipVerify bool
	// ForwardAnyway lets messages move on to other queues although the restore is incomplete.
	ForwardAnyway bool
	// StartShovels starts all restored shovels and federation links, also those that take messages from another broker.
	StartShovels bool
	// RestoreRights brings back the users and permissions that were removed from the cluster since the backup.
	RestoreRights bool
	// Reread, if not nil, is asked for the records of a block that is damaged in the directory. It returns none if they are gone for good.
	// It may be called from several goroutines.
	Reread func(context.Context, *archive.Queue, archive.Block) ([]byte, error)
	Meter
	// OnWaiting, if not nil, is told why a queue has begun to wait. It may be called from several goroutines.
	OnWaiting func(queue archive.Name, reason string)
	// OnObstacle, if not nil, is told what cannot work in the cluster, with the cure, before the first message moves.
	OnObstacle func(text string)
	// OnChange, if not nil, is told what the restore changes for users and queues that the cluster has, before it does.
	OnChange func(text string)
	// Report, if not nil, gets the result before the restore's record is cleared in the cluster. If the caller dies before it has shown the
	// result, repeating the call therefore resumes the restore instead of beginning a new one.
	Report func(*RestoreResult)
}

// RestoreResult is the result of a restore, or the plan of a dry run.
type RestoreResult struct {
	Backup  *archive.Backup
	Resumed bool
	// Definitions is the number of definitions that were created.
	Definitions int
	Queues      []RestoredQueue
	// Targets are the queues that have, or may have, dropped messages since restored messages were passed on to them.
	Targets []TargetDrops
	// Notes are for the operator. Losses name what the backup, or the cluster, cannot give back.
	Notes, Losses []string
	// NotInBackup and Unrouted are subsets of Losses: messages that the backup never had, and messages that were passed on but reached no
	// queue.
	NotInBackup, Unrouted []string
	// Overflows say how many messages length limits have cost, or would. The restore is finished all the same.
	Overflows []string
	// NoRoom names the nodes whose disks are too small.
	NoRoom []string
	// TooFewCopies is true if some queues get their messages, but have too few copies to accept publishes.
	TooFewCopies bool
	// Failures name the queues that are not finished. Repeating the restore resumes them.
	Failures []string
	// TakeoverAdvice is advice for the operator if another restore has taken over some of those queues, so that a repeat would not resume them.
	TakeoverAdvice string
	// Refused is true if the single queue that was requested cannot be declared. No unfinished restore is then left in the cluster.
	Refused bool
}

// RestoredQueue is the account of a queue that was to get messages.
type RestoredQueue struct {
	archive.Name
	InBackup uint64
	// Messages were restored: they were counted in the queue, or are among the Consumed.
	Messages, Consumed uint64
	// PassedOn have reached another queue, as dead letters or when they were due. Waiting are still to go there.
	PassedOn, Waiting uint64
	// Dropped have expired or exceeded a limit of the queue, and are in no queue. Of them, Unrouted were to be passed on.
	Dropped, Unrouted uint64
}

// Unaccounted is how many of the backup's messages are not accounted for.
func (q RestoredQueue) Unaccounted() uint64 {
	return q.InBackup - q.Messages - q.PassedOn - q.Waiting - q.Dropped
}

// NotEmptyError refuses a restore because queues have messages. Nothing was changed.
type NotEmptyError struct{ Queues []RestoredQueue }

// Error implements error.
func (e *NotEmptyError) Error() string {
	const most = 20
	var b strings.Builder
	for _, q := range e.Queues[:min(len(e.Queues), most)] {
		fmt.Fprintf(&b, "%s has %d messages\n", q.Name, q.Messages)
	}
	if len(e.Queues) > most {
		fmt.Fprintf(&b, "and %d more queues\n", len(e.Queues)-most)
	}
	return b.String() + "nothing was restored: say what to do with --if-not-empty append, replace or skip, or use --queue with --to-queue"
}

// restoreJob is one call of Restore: it makes the plan, and has its parts carry that out in order.
type restoreJob struct {
	*attempt
	run            *run // the record in the cluster by which a later attempt resumes
	queues         *queueSet
	objects        *objectSet   // the definitions; late ones, such as shovels, publish to queues
	queueWriter    *queueWriter // writes the messages to the queues, and counts them there
	targets        *targetWatch // counts drops in the queues to which messages are passed on
	limits         *limitCheck  // predicts which messages the queues' limits will drop
	twinPlanner    *twinPlanner // for shovels and upstreams that the cluster has as duplicates
	forwarder      *forwarder   // decides when restored messages may move on to other queues
	endAfterReport bool         // the restore is complete, and its record is to be cleared after Report
}

// newRestoreJob creates the parts of a restore, which all share the attempt a.
func newRestoreJob(a *attempt) *restoreJob {
	r := &restoreJob{attempt: a}
	r.run = &run{attempt: a}
	r.queues = &queueSet{attempt: a, run: r.run}
	r.objects = &objectSet{attempt: a}
	r.queueWriter = &queueWriter{attempt: a, queues: r.queues, objects: r.objects, lossByVHost: map[string]lossKind{}}
	r.targets = &targetWatch{attempt: a, queues: r.queues, objects: r.objects}
	r.limits = &limitCheck{attempt: a, queues: r.queues, objects: r.objects}
	r.twinPlanner = &twinPlanner{attempt: a, run: r.run, queues: r.queues, objects: r.objects}
	r.forwarder = &forwarder{
		attempt: a, run: r.run, queues: r.queues, objects: r.objects, writer: r.queueWriter, targets: r.targets,
	}
	return r
}

// Restore brings a backup back into a running cluster. It creates the definitions that the cluster lacks, and changes none that exists.
// After an error or a crash, repeating the call resumes the restore. Errors: *SelectionError, *NotEmptyError, and others.
func Restore(ctx context.Context, dir *archive.Dir, o RestoreOptions) (*RestoreResult, error) {
	if err := o.Normalise(); err != nil {
		return nil, err
	}
	if o.ResetExpiry && (o.Queue == "" || state.IsHoldingQueue(o.Queue)) {
		return nil, badSelection("--reset-expiry needs --queue, with a queue that clients consume")
	}
	sh, err := o.findCandidates(dir)
	if err != nil {
		return nil, err
	}
	return newRestoreJob(&attempt{RestoreOptions: o, dir: dir}).planAndExecute(ctx, sh)
}

// planAndExecute connects, plans the restore, carries it out unless it is a dry run, and makes the result.
func (r *restoreJob) planAndExecute(ctx context.Context, sh *candidates) (_ *RestoreResult, err error) {
	if r.cluster, err = connect(ctx, r.Dial); err != nil {
		return nil, err
	}
	defer r.cluster.close()
	r.meter, r.warned = r.start(), map[string]bool{}
	if err := r.run.find(ctx, sh); err != nil {
		return nil, err
	}
	if err := r.plan(ctx, sh); err != nil {
		return nil, err
	}
	if r.DryRun {
		err = r.define(ctx, slices.Concat(r.objects.early, r.objects.late),
			defineMode{dryRun: true, warnOnce: true, count: true})
	} else {
		err = r.executePlan(ctx)
		r.queueWriter.countFailed(ctx)
		r.out.Refused = (err == nil || isPermanent(err)) && r.nothingToResume()
		if r.out.Refused {
			err = cmp.Or(err, r.run.end(ctx))
		}
	}
	if err == nil && !r.DryRun {
		r.targets.count(ctx)
	}
	if err == nil && r.rehearsal { // a rehearsal is a trial restore into a temporary cluster
		err = r.objects.compare(ctx)
	}
	if err != nil {
		return nil, err
	}
	r.account()
	if err := r.accountForOverflows(ctx); err != nil {
		return nil, err
	}
	if r.Report != nil {
		r.Report(&r.out)
	}
	if r.endAfterReport {
		if err := r.run.end(ctx); err != nil {
			return nil, err
		}
	}
	return &r.out, nil
}

// nothingToResume reports whether the restore is of a single queue that was never found or declared. Its record then protects nothing, and
// would stay for ever if the operator retried with another name.
func (r *restoreJob) nothingToResume() bool {
	return r.Queue != "" && slices.ContainsFunc(r.queues.all, func(q *destination) bool {
		return q.id == 0 && r.queues.current(q).ID == 0
	})
}

// executePlan does what the plan has found. It records the run, creates the early objects, fills and counts the queues,
// creates the late objects, and counts once more. If that count finds a loss, it fills again.
func (r *restoreJob) executePlan(ctx context.Context) error {
	if err := r.begin(ctx); err != nil {
		return err
	}
	if err := r.objects.revokeGuest(ctx); err != nil {
		return err
	}
	if err := r.define(ctx, r.objects.early, defineMode{warnOnce: true, count: true}); err != nil {
		return err
	}
	// A dry run warns of late objects that will not work, before any message moves.
	if len(r.objects.late) > 0 {
		if err := r.define(ctx, r.objects.late, defineMode{dryRun: true, warnOnce: true}); err != nil {
			return err
		}
	}
	if err := r.queues.list(ctx); err != nil {
		return err
	}
	// a rehearsal skips the survey of limits, which would do this
	for _, q := range filter(r.queues.active(), func(*destination) bool { return r.rehearsal }) {
		if err := r.planLimitExemption(ctx, q, r.queues.current(q)); err != nil {
			return err
		}
	}
	// Counted is set in the run's record once all queues were found complete. It is put back if the next count finds a loss.
	for before := r.run.Counted; ; {
		if err := r.fillAndForward(ctx); err != nil {
			return err
		}
		if err := r.checkNotTakenOver(ctx); err != nil {
			return err
		}
		if err := r.defineLate(ctx); err != nil || r.forwarder.unfinished() {
			return err
		}
		if err := r.targets.awaitRetention(ctx); err != nil {
			return err
		}
		if err := r.recordCounted(ctx); err != nil {
			return err
		}
		// A node may have crashed while the metadata were changed.
		if err := r.queues.repeatRounds(ctx, r.queues.active(), failureTimeout, r.queueWriter.count); err != nil {
			return err
		}
		if !r.forwarder.unfinished() {
			return r.finish(ctx, before)
		}
		if err := r.checkNotTakenOver(ctx); err != nil {
			return err
		}
		r.run.Counted = before
		if err := r.begin(ctx); err != nil {
			return err
		}
	}
}

// finish ends a restore whose queues are counted. If an object that the restore created has vanished, it instead resets the record's
// Counted to counted, so that a repeat resumes as after any other failure.
func (r *restoreJob) finish(ctx context.Context, counted uint64) (err error) {
	if r.forwarder.waits, err = r.objects.findVanished(ctx); err != nil {
		return err
	}
	if len(r.forwarder.waits) > 0 {
		r.run.Counted = counted
		return r.run.record(ctx)
	}
	r.queueWriter.forgetRun(ctx)
	r.endAfterReport = r.Report != nil
	if r.endAfterReport {
		return nil
	}
	return r.run.end(ctx)
}

// fillAndForward returns when each queue has failed, or was counted and has its messages or has passed them on.
func (r *restoreJob) fillAndForward(ctx context.Context) error {
	for {
		if err := r.queueWriter.fillAndCount(ctx); err != nil {
			return err
		}
		if err := r.forwarder.forward(ctx); err != nil || len(r.queues.unfilled()) == 0 {
			return err
		}
	}
}

// defineLate creates the objects that publish to queues, such as shovels, except those that must wait because the restore is unfinished.
func (r *restoreJob) defineLate(ctx context.Context) error {
	failed := map[string]bool{} // by name alone: a shovel's address may lead to any virtual host
	for _, q := range r.queues.all {
		failed[q.Name.Name] = failed[q.Name.Name] || q.failure != nil
	}
	var now, tried, waiting []catalog.Object
	for _, o := range r.objects.late {
		switch {
		case r.rehearsal && catalog.IsTransfer(o):
			tried = append(tried, o)
		case slices.ContainsFunc(catalog.QueuesOf(o), func(name string) bool { return failed[name] }):
			r.out.Failures = append(r.out.Failures, catalog.Describe(o)+" starts when its queues have their messages")
			waiting = append(waiting, o)
		case r.forwarder.leadsIntoGap(o): // the result reports this already
			waiting = append(waiting, o)
		case r.forwarder.mustWaitForQueues(o):
			r.out.Failures = append(r.out.Failures, catalog.Describe(o)+" starts when the restore is finished")
			waiting = append(waiting, o)
		default:
			now = append(now, o)
		}
	}
	r.objects.late, r.objects.present = nil, append(r.objects.present, now...)
	if err := r.define(ctx, now, defineMode{count: true}); err != nil {
		return err
	}
	if err := r.releaseHolds(ctx, waiting); err != nil {
		return err
	}
	return r.define(ctx, tried, defineMode{dryRun: true, count: true})
}

// defineMode says what define does.
type defineMode struct {
	dryRun bool
	// warnOnce reports the objects that will not work to OnObstacle. count adds the outcome to the result.
	warnOnce, count bool
}

// define creates objects. An object that the cluster refuses is left out and reported, because in an emergency the operator needs the rest
// all the more.
func (r *restoreJob) define(ctx context.Context, objects []catalog.Object, mode defineMode) error {
	// The survey predicts which messages the limits will drop, and which will have to wait. It goes with the one call that both warns and
	// counts.
	survey := mode.warnOnce && mode.count && !r.rehearsal
	if len(objects) == 0 && !survey {
		return nil
	}
	defined, err := r.objects.askToDefine(ctx, objects, mode.dryRun, survey)
	if err != nil {
		return err
	}
	if !mode.dryRun {
		r.objects.noteCreated(objects, slices.Concat(defined.Refused, defined.Kept))
	}
	for _, subject := range defined.Kept {
		r.note("%s was set during the restore, differs from the backup, and stays as it is", subject)
	}
	if mode.warnOnce {
		r.warnOfReport(defined.Report)
	}
	if survey {
		if err := r.limits.warnOfDrops(ctx, defined); err != nil {
			return err
		}
		if err := r.forwarder.foreseeGaps(ctx, defined.Refused); err != nil {
			return err
		}
	}
	for _, line := range defined.Report.Lines {
		if mode.count && line.Outcome == admin.ImportRefused {
			r.out.Losses = append(r.out.Losses, line.String())
		}
	}
	if mode.count {
		r.out.Definitions += defined.Report.Created
	}
	return nil
}
