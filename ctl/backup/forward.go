package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/dataplane/mirror/snapshot"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// No restored message may move to another queue before the restore is complete, so that it can be counted in its own queue. Until then the
// queues hold back their letters, and the shovels that read them do not run. This file releases them, unless a gap in the routing could
// lose them (backup.md, Messages that move on).

const (
	// lettersTimeout is how long the restore waits for dead letters that make no progress, before it reports them as waiting for their
	// targets.
	lettersTimeout = 3 * time.Second
	// maxGapsListed is how many gaps of a virtual host a message to the operator lists.
	maxGapsListed = 3
	anywayCure    = "--forward-anyway accepts that messages may reach no queue"
)

// gaps lists, by virtual host, the backup's exchanges, queues, bindings and policies that route messages and are missing or different in
// the cluster.
type gaps map[string][]catalog.Object

func gapsOf(wanted, present []catalog.Object) gaps {
	g := gaps{}
	for _, o := range catalog.RoutingGaps(wanted, present) {
		g[o.VHost] = append(g[o.VHost], o)
	}
	return g
}

// in describes the gaps of the first of these virtual hosts that has any. It returns "" if none has.
func (g gaps) in(vhosts ...string) (text string) {
	i := slices.IndexFunc(vhosts, func(vhost string) bool { return len(g[vhost]) > 0 })
	if i < 0 {
		return ""
	}
	all := g[vhosts[i]]
	for _, o := range all[:min(len(all), maxGapsListed)] {
		text += ", " + catalog.Describe(o)
	}
	if len(all) > maxGapsListed {
		text += fmt.Sprintf(", and %d more", len(all)-maxGapsListed)
	}
	return "not in place as the backup has it: " + text[len(", "):]
}

// withShovelRoutes adds to the objects of some virtual hosts those of the others in which their shovels publish or read.
func withShovelRoutes(all, wanted []catalog.Object, vhosts []string) []catalog.Object {
	var others []string
	for _, t := range transfersOf(wanted) {
		others = append(others, t.LocalVHosts...) // the virtual hosts that are surely in the shovel's own cluster
	}
	others = slices.DeleteFunc(others, func(vhost string) bool { return len(vhosts) == 0 || slices.Contains(vhosts, vhost) })
	if len(others) == 0 {
		return wanted
	}
	return slices.Concat(wanted, catalog.OfVHosts(all, others))
}

// transfersOf describes the shovels and upstreams among objects.
func transfersOf(objects []catalog.Object) (transfers []catalog.Transfer) {
	for _, o := range objects {
		if t, ok := catalog.TransferOf(o); ok {
			transfers = append(transfers, t)
		}
	}
	return transfers
}

// readBy returns those of the queues from which a shovel may take messages.
func readBy(t catalog.Transfer, queues []*destination) []*destination {
	return filter(queues, func(q *destination) bool { return t.Reads(q.VHost, q.Name.Name) })
}

// forwarder decides when restored messages may move on, and lets them go. Of objects, it uses present (the cluster's objects), early and
// late (the missing ones that are created before and after the queues are filled), and routes (the wanted ones, with those of the virtual
// hosts to which their shovels lead). Of a queue, source describes the queue in the backup, rules gives its limits once the definitions are
// restored, and Moves says in both that it passes messages on. The option Queue is set in the restore of a single queue.
type forwarder struct {
	*attempt
	run     *run
	queues  *queueSet
	objects *objectSet
	writer  *queueWriter
	targets *targetWatch
	gaps    gaps
	waits   []string // reports of what cannot run because of gaps
}

// foreseeGaps finds the gaps that the restore will leave, and announces which queues, shovels and upstreams will wait because of them.
// refused describes the objects that the cluster does not accept.
func (f *forwarder) foreseeGaps(ctx context.Context, refused []string) error {
	isRefused, undeclared := map[string]bool{}, map[archive.Name]bool{}
	for _, subject := range refused {
		isRefused[subject] = true
	}
	present := slices.Clone(f.objects.present)
	for _, o := range f.objects.early {
		if len(refused) == 0 || !isRefused[catalog.Describe(o)] {
			present = append(present, o)
		} else if name, ok := catalog.DeclaredQueue(o); ok {
			undeclared[archive.Name{VHost: o.VHost, Name: name}] = true
		}
	}
	for _, q := range f.queues.active() {
		if _, exists := f.queues.records[q.Name]; !exists && undeclared[q.Name] {
			q.failure = errNoQueue
		}
	}
	f.gaps = gapsOf(f.objects.routes, present)
	if f.ForwardAnyway {
		return nil
	}
	f.holdBackShovelled()
	if err := f.holdBackExpiring(ctx); err != nil {
		return err
	}
	waits, err := f.describeGapWaits(ctx)
	for _, text := range waits {
		f.warnOnce(text)
	}
	if f.DryRun {
		f.out.Failures = append(f.out.Failures, waits...)
	}
	return err
}

// holdBackShovelled postpones each queue that a running shovel would empty into a gap. That can happen only in the restore of a single
// queue, which does not stop shovels.
func (f *forwarder) holdBackShovelled() {
	if f.Queue == "" {
		return
	}
	for _, t := range transfersOf(f.objects.present) {
		gap := f.gaps.in(t.VHosts...)
		if gap == "" {
			continue
		}
		for _, q := range readBy(t, f.queues.active()) {
			f.postpone(q, catalog.Describe(t.Object)+" is running, and this is "+gap)
		}
	}
}

// holdBackExpiring postpones each queue that had a dead letter exchange in the backup and lacks it now because a policy is
// missing, if some of its messages would expire or overflow.
func (f *forwarder) holdBackExpiring(ctx context.Context) error {
	for _, q := range f.queues.active() {
		i := slices.IndexFunc(f.gaps[q.VHost], catalog.IsPolicy)
		if i < 0 || !q.source.Moves || q.rules.Moves || isStream(q.source.Type) || state.IsHoldingQueue(q.Name.Name) {
			continue
		}
		if err := f.loadContents(ctx, q); err != nil {
			return err
		}
		if q.maxDeadLetters(q.rules) > 0 {
			f.postpone(q, "its dead letters may need "+catalog.Describe(f.gaps[q.VHost][i])+", which is not restored")
		}
	}
	return nil
}

// postpone leaves a queue to a later attempt.
func (f *forwarder) postpone(q *destination, reason string) {
	q.failure = fmt.Errorf("it is held back, because %s (%s)", reason, anywayCure)
	f.warnOnce(fmt.Sprintf("%s: %v", q.Name, q.failure))
}

// describeGapWaits returns a sentence for each queue, shovel and upstream that must wait because a gap could lose its messages.
func (f *forwarder) describeGapWaits(ctx context.Context) (waits []string, _ error) {
	for _, q := range f.queues.active() {
		gap := f.gaps.in(q.VHost)
		if gap == "" {
			continue
		}
		sends, err := f.sendsDeadLetters(ctx, q)
		if err != nil {
			return nil, err
		}
		if sends {
			waits = append(waits, fmt.Sprintf("%s keeps what is due or dead, because this is %s (%s)", q.Name, gap, anywayCure))
		}
	}
	movers := transfersOf(f.objects.late)
	if f.Queue == "" {
		movers = append(movers, f.readers(f.objects.present)...)
	}
	for _, t := range movers {
		if gap := f.gaps.in(t.VHosts...); gap != "" {
			waits = append(waits, fmt.Sprintf("%s does not run yet, because this is %s (%s)",
				catalog.Describe(t.Object), gap, anywayCure))
		}
	}
	return waits, nil
}

// sendsDeadLetters reports whether a queue will pass restored messages to other queues by itself, now or later, as dead letters or delayed
// messages.
func (f *forwarder) sendsDeadLetters(ctx context.Context, q *destination) (bool, error) {
	switch {
	// The queue sends nothing if its master has begun the restore (claimed) and holds no letters back, if it passes no messages on (Moves)
	// either in the backup or in the cluster, or if it is a stream.
	case q.claimed && !q.account.Holding, !q.claimed && !q.rules.Moves && !q.source.Moves, isStream(q.source.Type):
		return false, nil
	// Of the broker's internal queues, only those of delayed exchanges and MQTT's session table, with its wills, send messages.
	case state.IsHoldingQueue(q.Name.Name):
		return isDelayQueue(q.Name.Name) || q.Name.Name == state.SessionTable, nil
	case q.account.Waiting > 0, q.rules.Moves && q.rules.TTL != nil:
		return true, nil
	}
	if err := f.loadContents(ctx, q); err != nil {
		return false, err
	}
	return q.maxDeadLetters(q.rules) > 0, nil
}

// findGaps determines the gaps again, because clients may have deleted or declared objects since the plan.
func (f *forwarder) findGaps(ctx context.Context) error {
	holds := slices.ContainsFunc(f.queues.all, func(q *destination) bool { return q.account.Holding })
	if f.rehearsal || len(f.objects.wanted) == 0 || !holds && f.Queue != "" {
		return nil
	}
	present, err := presentObjects(ctx, f.cluster, f.out.Backup)
	if err != nil {
		return err
	}
	f.objects.present, f.gaps = present, gapsOf(f.objects.routes, present)
	return nil
}

// forward lets the queues send their letters if the restore is complete and no gap is in the way, and waits for those to
// leave. The counts that it takes may find that queues have to be filled anew.
func (f *forwarder) forward(ctx context.Context) (err error) {
	if err := f.findGaps(ctx); err != nil {
		return err
	}
	f.waits = nil
	if !f.ForwardAnyway {
		if f.waits, err = f.describeGapWaits(ctx); err != nil || f.unfinished() {
			return err
		}
	}
	holding := filter(f.queues.active(), func(q *destination) bool { return q.account.Holding })
	// A skipped queue may hold back the letters of a restore that was given up.
	left := filter(f.queues.all, func(q *destination) bool {
		return q.skipped && q.ownMessages > 0 && f.queues.current(q).Moves
	})
	if len(holding)+len(left) > 0 {
		f.targets.start(ctx)
		if err := f.releaseLetters(ctx, slices.Concat(holding, left)); err != nil {
			return err
		}
	}
	if err := f.awaitLetters(ctx); err != nil {
		return err
	}
	sent := filter(f.queues.active(), func(q *destination) bool { return q.filled && q.account.PassedOn > 0 })
	return f.queues.repeatRounds(ctx, sent, failureTimeout, f.saveCounts)
}

// saveCounts returns when the queue's counts are on disk. For transient messages nothing else forces a sync, and after a crash they would
// be passed on a second time.
func (f *forwarder) saveCounts(ctx context.Context, q *destination) error {
	_, err := f.queues.step(ctx, q, snapshot.RestoreRequest{Step: snapshot.StepSettle})
	return err
}

// releaseLetters tells the queues to send the letters that they have held, except those of other unfinished restores.
func (f *forwarder) releaseLetters(ctx context.Context, queues []*destination) error {
	others, err := f.run.otherRuns(ctx)
	if err != nil {
		return err
	}
	return f.queues.repeatRounds(ctx, queues, failureTimeout, func(ctx context.Context, q *destination) error {
		p, err := f.queues.sendRequest(ctx, q, snapshot.RestoreRequest{Step: snapshot.StepForward, Unfinished: others})
		if q.skipped {
			return nil // a skipped queue does not fail the restore, and is reported already
		}
		if err == nil && p.Waiting != "" {
			return waitingError(p.Waiting)
		}
		return err
	})
}

// awaitLetters polls the queues that have dead letters until those have left, or make no progress for lettersTimeout.
func (f *forwarder) awaitLetters(ctx context.Context) error {
	gone := func(q *destination) uint64 { return q.account.PassedOn + q.account.Unrouted }
	due := map[*destination]uint64{} // the target count; letters that fall due later are not awaited
	for _, q := range f.queues.active() {
		due[q] = gone(q) + q.account.Waiting
	}
	var most uint64
	for since := time.Now(); time.Since(since) < lettersTimeout; {
		sending := filter(f.queues.active(), func(q *destination) bool {
			return q.filled && q.account.Waiting > 0 && gone(q) < due[q]
		})
		if len(sending) == 0 {
			break
		}
		if !retry.Sleep(ctx, retryPause) {
			return ctx.Err()
		}
		if err := f.queues.repeatRounds(ctx, sending, failureTimeout, f.writer.count); err != nil {
			return err
		}
		var sum uint64
		for q := range due {
			sum += gone(q)
		}
		if sum != most {
			most, since = sum, time.Now()
		}
	}
	return nil
}

// leadsIntoGap reports whether an object is a shovel or an upstream that could lead into a gap.
func (f *forwarder) leadsIntoGap(o catalog.Object) bool {
	t, ok := catalog.TransferOf(o)
	return ok && !f.ForwardAnyway && f.gaps.in(t.VHosts...) != ""
}

// mustWaitForQueues reports whether an object is a shovel that must not be created yet, because it reads a queue of this restore,
// which is unfinished. With ForwardAnyway only the failed queues count.
func (f *forwarder) mustWaitForQueues(o catalog.Object) bool {
	t, ok := catalog.TransferOf(o)
	if !ok || !f.unfinished() {
		return false
	}
	queues := f.queues.toBeFilled()
	if f.ForwardAnyway {
		return slices.ContainsFunc(readBy(t, queues), func(q *destination) bool { return q.failure != nil })
	}
	return len(readBy(t, queues)) > 0
}

// accountForLetters reports the dead letters and due messages that have not reached another queue.
func (f *forwarder) accountForLetters(q *destination, line RestoredQueue) {
	switch {
	case line.Waiting == 0 || f.DryRun:
	case q.account.Holding:
		f.note("%s keeps %d due or dead messages until the restore is finished; %s", q.Name, line.Waiting, anywayCure)
	default:
		f.note("%s keeps %d due or dead messages until their targets take them; if that lasts, those are missing, "+
			"down, full or short of copies", q.Name, line.Waiting)
	}
	if n := min(q.earlier.Account.PassedOn, line.PassedOn); n > 0 && q.rewinds == 0 {
		f.note("%s had passed %d messages on in the earlier attempt; if their targets were purged since, restore it "+
			"again with --queue", q.Name, n)
	}
	if line.Unrouted == 0 {
		return
	}
	// MQTT promises nothing for a topic without subscribers, so this is no loss. But if a table is restored alone, its subscribers may just
	// not have been restored yet.
	if state.IsTable(q.Name.Name) && f.Queue == "" {
		f.note("%d wills or messages with QoS 2 of %s have found no subscriber", line.Unrouted, q.Name)
		return
	}
	text := fmt.Sprintf("%d due or dead messages of %s have reached no queue: their exchange leads to none, or that is full; "+
		"the backup still has them (make a way for them, and restore it again with --queue)", line.Unrouted, q.Name)
	if f.rehearsal { // a rehearsal has exactly the backup's routes, so no restore would do better
		f.note("%s", text)
	} else {
		f.out.Losses, f.out.Unrouted = append(f.out.Losses, text), append(f.out.Unrouted, text)
	}
}

// accountForGaps names the gaps that --forward-anyway has passed over.
func (f *forwarder) accountForGaps() {
	var texts []string
	for vhost := range f.gaps {
		texts = append(texts, "messages that move on may miss a queue, because this is "+f.gaps.in(vhost))
	}
	slices.Sort(texts)
	f.out.Losses = append(f.out.Losses, texts...)
}

// unfinished reports whether the restore has to be run again: something waits for a gap, or a queue has failed, is not
// filled, or has a mirror that is behind.
func (f *forwarder) unfinished() bool {
	return len(f.waits) > 0 || slices.ContainsFunc(f.queues.all, func(q *destination) bool {
		return !q.skipped && (q.failure != nil || q.behind || !q.filled)
	})
}
