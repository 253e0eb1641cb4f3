package backup

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/dataplane/mirror/snapshot"
	"warren/metadata/state"
)

// This file plans a restore before any message moves. r.queues.records are the queues that the cluster has, and a destination is a queue
// that is to get messages. r.run is the restore's record in the cluster, by which a later attempt resumes. Queue IDs only grow, so a queue
// above run.Newest was declared after the first attempt began, and a queue up to run.Counted was found complete by an earlier attempt.

// queryTimeout is how long the plan waits for a queue to report whether it is empty. It is short because the whole restore waits meanwhile.
const queryTimeout = 10 * time.Second

// plan works out what the restore has to do, and warns the operator of obstacles. It changes nothing in the cluster, except that it removes
// the defaults from the configuration.
func (r *restoreJob) plan(ctx context.Context, sh *candidates) error {
	if err := r.queues.list(ctx); err != nil {
		return err
	}
	if !r.out.Resumed {
		for _, record := range r.queues.records {
			r.run.Newest = max(r.run.Newest, record.ID)
		}
	}
	if err := r.checkNewName(); err != nil {
		return err
	}
	if err := r.planTime(ctx); err != nil {
		return err
	}
	r.noteMissing(sh)
	r.noteLostBefore(sh)
	r.selectQueues(sh)
	if err := r.checkServesClients(); err != nil {
		return err
	}
	r.checkTypes()
	r.checkDefaultType()
	if err := r.checkEmpty(ctx); err != nil {
		return err
	}
	if err := r.verify(ctx); err != nil {
		return err
	}
	if err := r.objects.clearConfigDefaults(ctx); err != nil {
		return err
	}
	if err := r.planObjects(ctx); err != nil {
		return err
	}
	if err := r.queueWriter.planResend(ctx); err != nil {
		return err
	}
	if err := r.limits.predictLimits(ctx); err != nil {
		return err
	}
	if err := r.limits.checkRoom(ctx); err != nil {
		return err
	}
	// Twins are the cluster's shovels and upstreams that the backup has too. They get their sites and stream positions from the backup, so
	// that they continue the same work.
	if err := r.twinPlanner.planSites(); err != nil {
		return err
	}
	if err := r.limits.checkReach(ctx); err != nil { // holds back what could push out a queue's own messages
		return err
	}
	if err := r.twinPlanner.planPositions(); err != nil {
		return err
	}
	if err := r.objects.planForeignSources(ctx); err != nil {
		return err
	}
	if err := r.targets.predictDrops(ctx); err != nil {
		return err
	}
	r.planKeeps() // the queues that must not expire during the restore
	r.run.targets = holdsOn(r.targets.limitWaived, func(q admin.BackupQueue) (string, string) { return q.VHost, q.Name })
	r.forwarder.reportHeldShovels()
	r.run.noteOtherRestores()
	r.foreseeOffsets()
	return nil
}

// checkServesClients refuses a sealed cluster, whose clients have left for another site. It also refuses a virtual host whose messages an adoption
// would pass on to the old cluster, because the restore cannot see that cluster's queues and limits.
func (r *restoreJob) checkServesClients() error {
	// A cluster that is sealed as "filling" is the target of a standby's take-over, which needs this restore.
	if seal := r.cluster.info.Seal; seal.IsSet() && seal.Role != state.SealFilling {
		return admin.Errorf(admin.CodeRefused, "nothing was restored: this cluster is sealed, because %s. "+
			"Restore into that cluster, or run warren standby unseal first", seal.Reason())
	}
	for _, q := range r.queues.all {
		if slices.Contains(r.cluster.info.Away, q.VHost) {
			return admin.Errorf(admin.CodeRefused, "nothing was restored: vhost %q is served by the old cluster, or is moving (warren adopt status). "+
				"Restore after the switch, or choose other virtual hosts with --vhost", q.VHost)
		}
	}
	return nil
}

// checkNewName refuses to declare a queue that no application could declare.
func (r *restoreJob) checkNewName() error {
	if r.ToQueue == "" {
		return nil
	}
	if _, exists := r.queues.records[archive.Name{VHost: r.VHosts[0], Name: r.ToQueue}]; exists {
		return nil
	}
	if strings.HasPrefix(r.ToQueue, "amq.") {
		return badSelection("--to-queue %q has the reserved prefix \"amq.\"; choose another name", r.ToQueue)
	}
	if len(r.ToQueue) > math.MaxUint8 || !utf8.ValidString(r.ToQueue) || strings.ContainsAny(r.ToQueue, "\r\n") {
		return badSelection("--to-queue %q is no name that a client can use; choose up to 255 bytes of UTF-8 without a line break",
			r.ToQueue)
	}
	return nil
}

// selectQueues makes a destination for each selected queue that has messages in the backup.
func (r *restoreJob) selectQueues(sh *candidates) {
	b, total := r.out.Backup, uint64(0)
	for i := range b.Queues {
		if q := &b.Queues[i]; r.includes(q.Name) && len(q.Blocks) > 0 {
			name := archive.Name{VHost: q.VHost, Name: cmp.Or(r.ToQueue, q.Name.Name)}
			r.queues.all = append(r.queues.all, &destination{Name: name, source: q, damaged: map[int]error{}})
			total += q.Messages()
		}
	}
	r.meter.expect(total)
	if len(r.VHosts) == 0 && len(b.VHosts) > 0 {
		r.note("backup %s has only the vhosts %q", b.ID, b.VHosts)
	}
	if r.Queue == "" {
		return
	}
	if len(r.queues.all) == 0 {
		r.note("the backup has no message of the queue; %s", sh.earlierBackupHint(b, archive.Name{VHost: r.VHosts[0], Name: r.Queue}))
	}
	if hint := r.otherVHostsHint(b); hint != "" {
		r.note("the queue is taken from vhost %q of the backup; %s", r.VHosts[0], hint)
	}
}

// checkTypes refuses to restore a stream into a queue or the reverse, because a stream's messages store their timestamp in the field where
// others store their expiry.
func (r *restoreJob) checkTypes() {
	for _, q := range r.queues.all {
		if r.ResetExpiry && isStream(q.source.Type) {
			r.note("%s is a stream, so --reset-expiry has no effect", q.Name)
		}
		if now, exists := r.queues.records[q.Name]; exists && isStream(now.Type) != isStream(q.source.Type) {
			r.refuseQueue(q, "it is of type %s, and the messages are from one of type %s; delete it and restore it with --queue, or "+
				"use --queue with --to-queue and a new name", cmp.Or(now.Type, "classic"), cmp.Or(q.source.Type, "classic"))
		}
	}
}

// checkDefaultType warns if the backup's nodes had another default_queue_type, without which applications may fail to declare their queues
// again.
func (r *restoreJob) checkDefaultType() {
	was := r.out.Backup.DefaultType
	if was != "" && was != state.Classic.String() && was != r.cluster.info.DefaultType {
		r.warnOnce(fmt.Sprintf("the backup's nodes had default_queue_type = %s, and %s has not, so applications that "+
			"declare their queues without a type may get a 406 (set it in the configuration of all nodes)",
			was, r.cluster.info.Node))
	}
}

func isStream(queueType string) bool { return queueType == state.Stream.String() }

// checkEmpty applies IfNotEmpty to the queues that hold messages which are not from this restore.
func (r *restoreJob) checkEmpty(ctx context.Context) error {
	existing := filter(r.queues.active(), func(q *destination) bool { _, ok := r.queues.records[q.Name]; return ok })
	err := r.queues.repeatRounds(ctx, existing, queryTimeout, func(ctx context.Context, q *destination) error {
		p, err := r.queues.sendRequest(ctx, q, snapshot.RestoreRequest{Step: snapshot.StepStatus})
		if err == nil && !p.Begun {
			q.ownMessages, q.bytes = uint64(p.Messages), p.Bytes
		}
		q.turn, q.earlier = p.Turn, p
		return err
	})
	if err != nil {
		return err
	}
	var refused NotEmptyError
	for _, q := range existing {
		if q.failure != nil {
			r.warnOnce(fmt.Sprintf("%s does not answer, and is tried again later: %v (start its nodes, or delete it)", q.Name, q.failure))
			q.failure, q.unknown, q.stall = nil, true, stall{}
		}
		if q.earlier.Begun && (r.IfNotEmpty == Replace || r.IfNotEmpty == Skip) {
			r.note("%s was begun by the earlier attempt, so --if-not-empty has no effect on it: it has had %d messages "+
				"of the backup, and keeps the %d of others", q.Name, q.earlier.Number, q.earlier.Others)
		}
		if q.ownMessages == 0 {
			continue
		}
		if q.id <= r.run.Counted {
			q.skipped = true
			r.note("%s was restored and counted by the earlier attempt, and has %d messages now", q.Name, q.ownMessages)
			continue
		}
		if r.IfNotEmpty == Replace && r.out.Resumed && r.spareFromPurge(q) {
			continue
		}
		if r.IfNotEmpty == Refuse {
			refused.Queues = append(refused.Queues, RestoredQueue{Name: q.Name, Messages: q.ownMessages})
		}
		q.skipped = r.IfNotEmpty == Skip
		r.note("%s has %d messages: %s", q.Name, q.ownMessages, r.IfNotEmpty)
		if r.IfNotEmpty == Append && state.IsTable(q.Name.Name) {
			r.note("%s keeps what it has for a topic or a client, and takes only the rest from the backup", q.Name)
		}
	}
	if len(refused.Queues) > 0 {
		return &refused
	}
	return nil
}

// spareFromPurge is called when a restore with replace is resumed, for a queue that has messages and no record of this restore. Those
// messages may have been published since the first attempt. It reports whether they must not be purged; the queue is then appended to, or
// fails.
func (r *restoreJob) spareFromPurge(q *destination) bool {
	// The queue was declared after the first attempt, or a failover has lost its messages (LossEpoch).
	renewed := q.id > r.run.Newest || r.queues.records[q.Name].LossEpoch > 0
	switch {
	case renewed && q.turn == 0: // with another turn, the messages may come from another restore
		q.noPurge = true
		r.note("%s is newer than the earlier attempt, or has lost its messages once, so --if-not-empty has no effect "+
			"on it: it keeps its %d messages, and those of the backup go behind them", q.Name, q.ownMessages)
	case r.run.Replaced: // an earlier attempt has already run with replace
		q.failure = errUnpurged
		r.warnOnce(fmt.Sprintf("%s gets no message: %v", q.Name, q.failure))
	default:
		return false
	}
	return true
}

// refuseProtected takes the queues out of the restore that it would purge, and that are protected before it begins.
func (r *restoreJob) refuseProtected(ctx context.Context) error {
	purged := filter(r.queues.active(), func(q *destination) bool { return r.willPurge(q) && !q.earlier.Begun })
	if len(purged) == 0 {
		return nil
	}
	present, err := presentObjects(ctx, r.cluster, r.out.Backup)
	protected := map[archive.Name]bool{}
	for _, o := range present {
		if o.Kind == catalog.QueueProtection {
			protected[archive.Name{VHost: o.VHost, Name: o.Name}] = true
		}
	}
	for _, q := range purged {
		if protected[q.Name] {
			r.refuseQueue(q, "its messages cannot be replaced, because %s", state.ProtectedQueueText)
		}
	}
	return err
}

// verify reads the messages of the queues that are to be purged, and in a dry run those of all.
func (r *restoreJob) verify(ctx context.Context) error {
	if err := r.refuseProtected(ctx); err != nil {
		return err
	}
	queues := filter(r.queues.active(), func(q *destination) bool { return r.DryRun && !r.SkipVerify || r.willPurge(q) })
	err := forEachParallel(ctx, parallelReads, queues, r.loadContents)
	if err != nil {
		return err
	}
	partial := map[archive.Name]bool{}
	for _, m := range r.out.Backup.Missing {
		partial[m.Name] = true
	}
	for _, q := range filter(queues, r.willPurge) {
		switch {
		case partial[q.source.Name]:
			r.refuseQueue(q, "the backup lacks some of its messages; choose another backup with --id, or take what this one "+
				"has with --if-not-empty append, or after a purge")
		case len(q.damaged) > 0:
			r.refuseQueue(q, "%s; bring the file back, choose another backup with --id, or take what is left with --if-not-empty append",
				q.damage()[0])
		}
	}
	return nil
}

// planObjects finds the objects of the selection that the cluster lacks.
func (r *restoreJob) planObjects(ctx context.Context) error {
	b := r.out.Backup
	intoExisting := false
	if r.Queue != "" && !r.out.Resumed {
		var record admin.BackupQueue
		record, intoExisting = r.queues.records[archive.Name{VHost: r.VHosts[0], Name: cmp.Or(r.ToQueue, r.Queue)}]
		if intoExisting && !r.completes(record) {
			return cmp.Or(r.objects.noteDifferences(nil, false), r.objects.noteWiderRights(ctx), r.objects.noteMissingBindings(ctx))
		}
	}
	all, lost, err := catalogOf(b)
	if err != nil {
		return err
	}
	if r.Queue == "" {
		r.objects.wanted = catalog.OfVHosts(all, r.VHosts)
		r.out.Losses = append(r.out.Losses, lost...)
	} else {
		hasVHost := slices.Contains(r.cluster.info.VHosts, r.VHosts[0])
		if r.objects.wanted, err = catalog.OfQueue(all, r.VHosts[0], r.Queue, r.ToQueue, hasVHost); err != nil {
			return err
		}
	}
	present, err := presentObjects(ctx, r.cluster, b)
	if err != nil {
		return err
	}
	if err := r.objects.checkLoadedDefinitions(ctx, present); err != nil {
		return err
	}
	if err := r.objects.leaveOutRemovedRights(ctx, present); err != nil {
		return err
	}
	r.objects.leaveOutSuperseded(present)
	r.objects.present, r.objects.routes = present, withShovelRoutes(all, r.objects.wanted, r.VHosts)
	// In another cluster than the backup's, an object that is still a new cluster's default counts as absent.
	foreign := b.Cluster != r.cluster.info.ID
	absent, _ := catalog.Compare(r.objects.wanted, present, foreign)
	if err := r.objects.noteDifferences(present, foreign); err != nil {
		return err
	}
	if !intoExisting { // an operator may choose a transient queue as the target of a single queue
		r.checkTransient(present)
	}
	r.warnOfUnboundDelayed(slices.Concat(present, absent))
	if err := r.twinPlanner.findTwins(ctx); err != nil {
		return err
	}
	r.objects.planRights(all, present, absent)
	for _, o := range absent {
		if o.Kind == catalog.QueuePause && !r.pauses(archive.Name{VHost: o.VHost, Name: o.Name}) {
			continue
		}
		r.reportShovelQueues(o)
		if catalog.StartsPublishing(o) {
			r.objects.late = append(r.objects.late, o)
		} else {
			r.objects.early = append(r.objects.early, o)
		}
	}
	if !r.out.Resumed {
		return nil
	}
	// An earlier attempt may have restored the limits of a virtual host, and the backup can exceed them. So they are lifted while the
	// missing objects are created.
	lacking := len(r.objects.early)
	r.objects.early, err = catalog.WithLimitsLifted(r.objects.early, r.objects.wanted, present)
	r.out.Definitions -= len(r.objects.early) - lacking // the limits exist, and do not count as created
	return err
}

// pauses reports whether a queue that is paused in the backup is to be paused, and tells the operator. A queue that the restore neither
// creates nor fills stays as it is.
func (r *restoreJob) pauses(name archive.Name) bool {
	record, exists := r.queues.records[name]
	pauses := !exists || record.ID > r.run.Newest || slices.ContainsFunc(r.queues.active(), func(q *destination) bool { return q.Name == name })
	if pauses {
		r.tellOperator("%s is paused, as it is in the backup; rabbitmqctl resume_queue ends that", name)
	} else {
		r.note("%s is paused in the backup, but gets no message, and so goes on delivering", name)
	}
	return pauses
}

// checkTransient gives up each queue whose name is used by a transient queue in the cluster.
func (r *restoreJob) checkTransient(present []catalog.Object) {
	transient := map[archive.Name]bool{}
	for _, o := range present {
		if catalog.IsTransientQueue(o) {
			transient[archive.Name{VHost: o.VHost, Name: o.Name}] = true
		}
	}
	for _, q := range r.queues.active() {
		if transient[q.Name] {
			q.failure = errTransient
			r.warnOnce(fmt.Sprintf("%s gets no message, because a transient queue has its name (delete that and restore again, "+
				"or use --queue with --to-queue)", q.Name))
		}
	}
}

// warnOfUnboundDelayed warns of delayed exchanges that get restored messages and have no binding. objects are all objects that the cluster will have.
func (r *restoreJob) warnOfUnboundDelayed(objects []catalog.Object) {
	bound := map[archive.Name]bool{}
	for _, o := range objects {
		if source, ok := catalog.SourceOf(o); ok {
			bound[archive.Name{VHost: o.VHost, Name: state.HoldingQueue(source)}] = true
		}
	}
	for _, q := range r.queues.active() {
		if isDelayQueue(q.Name.Name) && !bound[q.Name] {
			r.warnOnce(fmt.Sprintf("%s: its exchange has no binding, so messages that are due reach no queue, except through "+
				"an alternate exchange (bind the queues, and restore it again)", q.Name))
		}
	}
}

// isDelayQueue reports whether a name is that of the queue of a delayed exchange.
func isDelayQueue(name string) bool {
	return state.IsHoldingQueue(name) && !state.IsHistoryQueue(name) && !state.IsTable(name)
}

// reportShovelQueues names the queues of the cluster that a new shovel is going to use.
func (r *restoreJob) reportShovelQueues(o catalog.Object) {
	for _, name := range catalog.QueuesOf(o) {
		if _, exists := r.queues.records[archive.Name{VHost: o.VHost, Name: name}]; exists && !r.out.Resumed {
			r.tellOperator("%s is created, and moves messages from or to queue %q, which is in the cluster already",
				catalog.Describe(o), name)
		}
	}
}
