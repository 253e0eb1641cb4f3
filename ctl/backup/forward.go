package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/dataplane/snapshot"
	"warren/metadata/state"
	"warren/retry"
)

// No message of the backup moves on before the restore is whole: until then it is in the queue that counts it. The queues
// hold their dead letters and due messages, and the shovels that read them do not run (backup.md, Messages that move on).

const (
	// lettersPatience is how long dead letters may stand still before they count as waiting for their targets.
	lettersPatience = 3 * time.Second
	// gapsNamed is how many gaps of a virtual host a sentence names.
	gapsNamed  = 3
	anywayCure = "--forward-anyway accepts that messages may reach no queue"
)

// gaps are the objects of the backup that route messages and are not in place, by virtual host.
type gaps map[string][]catalog.Object

func gapsOf(wanted, present []catalog.Object) gaps {
	g := gaps{}
	for _, o := range catalog.Gaps(wanted, present) {
		g[o.VHost] = append(g[o.VHost], o)
	}
	return g
}

// in names the first gaps of the first of some virtual hosts that has any; empty: none has.
func (g gaps) in(vhosts ...string) (text string) {
	i := slices.IndexFunc(vhosts, func(vhost string) bool { return len(g[vhost]) > 0 })
	if i < 0 {
		return ""
	}
	all := g[vhosts[i]]
	for _, o := range all[:min(len(all), gapsNamed)] {
		text += ", " + catalog.Describe(o)
	}
	if len(all) > gapsNamed {
		text += fmt.Sprintf(", and %d more", len(all)-gapsNamed)
	}
	return "not in place as the backup has it: " + text[len(", "):]
}

// routesOf adds to the objects of some virtual hosts those of the others in which their shovels publish or read.
func routesOf(all, wanted []catalog.Object, vhosts []string) []catalog.Object {
	var others []string
	for _, t := range transfersOf(wanted) {
		others = append(others, t.Near...)
	}
	others = slices.DeleteFunc(others, func(vhost string) bool { return len(vhosts) == 0 || slices.Contains(vhosts, vhost) })
	if len(others) == 0 {
		return wanted
	}
	return slices.Concat(wanted, catalog.OfVHosts(all, others))
}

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

// foreseeGaps names what is going to wait for an obstacle. refused are the descriptions of the objects that the cluster
// does not take.
func (r *restoration) foreseeGaps(ctx context.Context, refused []string) error {
	isRefused, undeclared := map[string]bool{}, map[archive.Name]bool{}
	for _, subject := range refused {
		isRefused[subject] = true
	}
	present := slices.Clone(r.present)
	for _, o := range r.early {
		if len(refused) == 0 || !isRefused[catalog.Describe(o)] {
			present = append(present, o)
		} else if name, ok := catalog.DeclaredQueue(o); ok {
			undeclared[archive.Name{VHost: o.VHost, Name: name}] = true
		}
	}
	for _, q := range r.active() {
		if _, exists := r.records[q.Name]; !exists && undeclared[q.Name] {
			q.failure = errNoQueue
		}
	}
	r.gaps = gapsOf(r.routes, present)
	if r.ForwardAnyway {
		return nil
	}
	r.holdBackShovelled()
	if err := r.holdBackExpiring(ctx); err != nil {
		return err
	}
	waits, err := r.waitsForGaps(ctx)
	for _, text := range waits {
		r.announce(text)
	}
	if r.DryRun {
		r.out.Failures = append(r.out.Failures, waits...)
	}
	return err
}

// holdBackShovelled gives no message to a queue from which a shovel that is not held would pour it into a gap.
func (r *restoration) holdBackShovelled() {
	if r.Queue == "" {
		return
	}
	for _, t := range transfersOf(r.present) {
		gap := r.gaps.in(t.VHosts...)
		if gap == "" {
			continue
		}
		for _, q := range readBy(t, r.active()) {
			r.postpone(q, catalog.Describe(t.Object)+" is running, and this is "+gap)
		}
	}
}

// holdBackExpiring gives no message to a queue that would drop it for want of the policy with its dead letter exchange.
func (r *restoration) holdBackExpiring(ctx context.Context) error {
	for _, q := range r.active() {
		i := slices.IndexFunc(r.gaps[q.VHost], catalog.IsPolicy)
		if i < 0 || !q.source.Moves || q.rules.Moves || isStream(q.source.Type) || state.IsHoldingQueue(q.Name.Name) {
			continue
		}
		if err := r.readAhead(ctx, q); err != nil {
			return err
		}
		if q.letters(q.rules) > 0 {
			r.postpone(q, "its dead letters may need "+catalog.Describe(r.gaps[q.VHost][i])+", which is not restored")
		}
	}
	return nil
}

// postpone leaves a queue to a later attempt.
func (r *restoration) postpone(q *destination, reason string) {
	q.failure = fmt.Errorf("it is held back, because %s (%s)", reason, anywayCure)
	r.announce(fmt.Sprintf("%s: %v", q.Name, q.failure))
}

// waitsForGaps has a sentence for each queue, shovel and upstream whose messages could fall into a gap.
func (r *restoration) waitsForGaps(ctx context.Context) (waits []string, _ error) {
	for _, q := range r.active() {
		gap := r.gaps.in(q.VHost)
		if gap == "" {
			continue
		}
		sends, err := r.sendsLetters(ctx, q)
		if err != nil {
			return nil, err
		}
		if sends {
			waits = append(waits, fmt.Sprintf("%s keeps what is due or dead, because this is %s (%s)", q.Name, gap, anywayCure))
		}
	}
	movers := transfersOf(r.late)
	if r.Queue == "" {
		movers = append(movers, r.readers(r.present)...)
	}
	for _, t := range movers {
		if gap := r.gaps.in(t.VHosts...); gap != "" {
			waits = append(waits, fmt.Sprintf("%s does not run yet, because this is %s (%s)",
				catalog.Describe(t.Object), gap, anywayCure))
		}
	}
	return waits, nil
}

// sendsLetters reports whether restored messages leave a queue for others without a client's doing, now or later.
func (r *restoration) sendsLetters(ctx context.Context, q *destination) (bool, error) {
	switch {
	case q.claimed && !q.account.Holding, !q.claimed && !q.rules.Moves && !q.source.Moves, isStream(q.source.Type):
		return false, nil
	case state.IsHoldingQueue(q.Name.Name):
		return holdsDelayed(q.Name.Name) || q.Name.Name == state.SessionTable, nil
	case q.account.Waiting > 0, q.rules.Moves && q.rules.TTL != nil:
		return true, nil
	}
	if err := r.readAhead(ctx, q); err != nil {
		return false, err
	}
	return q.letters(q.rules) > 0, nil
}

// findGaps looks at the cluster again: clients may have deleted or declared something since the plan.
func (r *restoration) findGaps(ctx context.Context) error {
	holds := slices.ContainsFunc(r.queues, func(q *destination) bool { return q.account.Holding })
	if r.rehearsal || len(r.wanted) == 0 || !holds && r.Queue != "" {
		return nil
	}
	present, err := presentObjects(ctx, r.cluster, r.out.Backup)
	if err != nil {
		return err
	}
	r.present, r.gaps = present, gapsOf(r.routes, present)
	return nil
}

// forward lets the messages move on if the restore is whole, and counts where they go. Queues may be unfilled afterwards.
func (r *restoration) forward(ctx context.Context) (err error) {
	if err := r.findGaps(ctx); err != nil {
		return err
	}
	if r.waits = nil; !r.ForwardAnyway {
		if r.waits, err = r.waitsForGaps(ctx); err != nil || r.unfinished() {
			return err
		}
	}
	holding := filter(r.active(), func(q *destination) bool { return q.account.Holding })
	// A queue that is left as it is may hold the letters of a restore that was given up.
	left := filter(r.queues, func(q *destination) bool { return q.skipped && q.occupied > 0 && r.moves(q) })
	if len(holding)+len(left) > 0 {
		r.watchTargets(ctx)
		if err := r.releaseLetters(ctx, slices.Concat(holding, left)); err != nil {
			return err
		}
	}
	if err := r.awaitLetters(ctx); err != nil {
		return err
	}
	return r.insist(ctx, filter(r.active(), func(q *destination) bool { return q.filled && q.account.PassedOn > 0 }),
		patience, r.saveCounts)
}

// saveCounts returns when the queue's counts are on disk. Nothing else hurries them there if the messages were transient,
// and a crash would have those passed on a second time.
func (r *restoration) saveCounts(ctx context.Context, q *destination) error {
	_, err := r.step(ctx, q, snapshot.RestoreRequest{Step: snapshot.StepSettle})
	return err
}

func (r *restoration) moves(q *destination) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.records[q.Name].Moves
}

func (r *restoration) releaseLetters(ctx context.Context, queues []*destination) error {
	others, err := r.otherRuns(ctx)
	if err != nil {
		return err
	}
	return r.insist(ctx, queues, patience, func(ctx context.Context, q *destination) error {
		p, err := r.ask(ctx, q, snapshot.RestoreRequest{Step: snapshot.StepForward, Unfinished: others})
		if q.skipped {
			return nil // it holds up no restore, and its own line says that it was left
		}
		if err == nil && p.Waiting != "" {
			return waitingError(p.Waiting)
		}
		return err
	})
}

// awaitLetters counts the queues that have dead letters until those have left, or stand still.
func (r *restoration) awaitLetters(ctx context.Context) error {
	gone := func(q *destination) uint64 { return q.account.PassedOn + q.account.Unrouted }
	due := map[*destination]uint64{} // what falls due later does not make the restore longer
	for _, q := range r.active() {
		due[q] = gone(q) + q.account.Waiting
	}
	var most uint64
	for since := time.Now(); time.Since(since) < lettersPatience; {
		sending := filter(r.active(), func(q *destination) bool { return q.filled && q.account.Waiting > 0 && gone(q) < due[q] })
		if len(sending) == 0 {
			break
		}
		if !retry.Sleep(ctx, retryPause) {
			return ctx.Err()
		}
		if err := r.insist(ctx, sending, patience, r.count); err != nil {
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

// waitsForGap reports whether an object is a shovel or an upstream that could lead into a gap.
func (r *restoration) waitsForGap(o catalog.Object) bool {
	t, ok := catalog.TransferOf(o)
	return ok && !r.ForwardAnyway && r.gaps.in(t.VHosts...) != ""
}

// withholds reports whether an object is a shovel that reads a queue of an unfinished restore.
func (r *restoration) withholds(o catalog.Object) bool {
	t, ok := catalog.TransferOf(o)
	if !ok || !r.unfinished() {
		return false
	}
	queues := r.toBeFilled()
	if r.ForwardAnyway {
		return slices.ContainsFunc(readBy(t, queues), func(q *destination) bool { return q.failure != nil })
	}
	return len(readBy(t, queues)) > 0
}

// accountForLetters says what has become of the dead letters and due messages that no other queue has got.
func (r *restoration) accountForLetters(q *destination, line RestoredQueue) {
	switch {
	case line.Waiting == 0 || r.DryRun:
	case q.account.Holding:
		r.note("%s keeps %d due or dead messages until the restore is finished; %s", q.Name, line.Waiting, anywayCure)
	default:
		r.note("%s keeps %d due or dead messages until their targets take them; if that lasts, those are missing, "+
			"down, full or short of copies", q.Name, line.Waiting)
	}
	if n := min(q.earlier.Account.PassedOn, line.PassedOn); n > 0 && q.rewinds == 0 {
		r.note("%s had passed %d messages on in the earlier attempt; if their targets were purged since, restore it again "+
			"with --queue", q.Name, n)
	}
	if line.Unrouted == 0 {
		return
	}
	// MQTT promises nothing for a topic without subscribers. But those of a table that is restored alone may only be missing still.
	if state.IsTable(q.Name.Name) && r.Queue == "" {
		r.note("%d wills or messages with QoS 2 of %s have found no subscriber", line.Unrouted, q.Name)
		return
	}
	text := fmt.Sprintf("%d due or dead messages of %s have reached no queue: their exchange leads to none, or that is full; "+
		"the backup still has them (make a way for them, and restore it again with --queue)", line.Unrouted, q.Name)
	if r.rehearsal { // its node has the backup's own routes, so no restore would do better
		r.note("%s", text)
	} else {
		r.out.Losses = append(r.out.Losses, text)
	}
}

// accountForGaps names the gaps that --forward-anyway has passed over.
func (r *restoration) accountForGaps() {
	var texts []string
	for vhost := range r.gaps {
		texts = append(texts, "messages that move on may miss a queue, because this is "+r.gaps.in(vhost))
	}
	slices.Sort(texts)
	r.out.Losses = append(r.out.Losses, texts...)
}
