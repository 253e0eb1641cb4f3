package backup

import (
	"context"
	"slices"

	"warren/ctl/backup/catalog"
)

// A restore can be interrupted after messages have moved on to other queues, and nothing records which queues received them. So when a
// queue turns out to have lost messages, everything that was passed on in its virtual host is restored again, because a duplicate is better
// than a loss.

// lossKind says which kind of messages a queue may have lost.
type lossKind int

const (
	// transientMessages means that only transient messages may be lost. That excludes the dead letters of a restore, which their targets
	// keep on disk.
	transientMessages lossKind = iota + 1
	anyMessages
)

// noteLoss records that a queue of a virtual host has lost restored messages, for resendPassedOn.
func (f *queueWriter) noteLoss(q *destination) {
	f.emptiedMu.Lock()
	defer f.emptiedMu.Unlock()
	lost := transientMessages
	// A purge, or a failover with loss (LossEpoch), can remove persistent messages too.
	if q.account.Purged > 0 || f.queues.current(q).LossEpoch > 0 { // account counts what became of the restored messages
		lost = anyMessages
	}
	f.lossByVHost[q.VHost] = max(f.lossByVHost[q.VHost], lost)
}

// planResend prepares a resumed restore whose earlier attempt has passed messages on. If a queue of their virtual host has
// been deleted since or is going to be purged, their senders are filled anew.
func (f *queueWriter) planResend(ctx context.Context) error {
	if !slices.ContainsFunc(f.queues.active(), func(q *destination) bool {
		return q.earlier.Account.PassedOn+q.earlier.Account.Consumed > 0
	}) {
		return nil
	}
	defined, err := f.objects.askToDefine(ctx, f.objects.early, true, false) // a dry run, without a survey of limits
	if err != nil {
		return err
	}
	// objects.early are the missing objects that are created before the queues are filled. A queue among them has been deleted since the
	// earlier attempt.
	for _, o := range f.objects.early {
		if _, declares := catalog.DeclaredQueue(o); declares && !slices.Contains(defined.Refused, catalog.Describe(o)) {
			f.lossByVHost[o.VHost] = anyMessages
		}
	}
	for _, q := range f.queues.active() {
		q.account = q.earlier.Account
		if f.willPurge(q) {
			f.lossByVHost[q.VHost] = anyMessages
		}
	}
	f.resendPassedOn()
	return nil
}

// resendPassedOn rewinds the queues whose messages may have moved to a queue that has lost messages, so that they are filled again.
func (f *queueWriter) resendPassedOn() {
	if len(f.lossByVHost) == 0 {
		return
	}
	hasLost := func(vhost string) bool { return f.lossByVHost[vhost] >= transientMessages }
	shovelled := map[*destination]bool{}
	for _, t := range transfersOf(f.objects.present) {
		// The shovel reads a queue of this cluster, and one of its virtual hosts here (LocalVHosts) has lost messages.
		if t.ReadsLocally && slices.ContainsFunc(t.LocalVHosts, hasLost) {
			for _, q := range readBy(t, f.queues.active()) {
				shovelled[q] = q.account.Consumed > 0
			}
		}
	}
	for _, q := range f.queues.active() {
		rewinding := q.rewinds > 0 && !q.claimed // it was rewound already, and its filling has not begun again
		lettersMayBeLost := f.lossByVHost[q.VHost] == anyMessages && q.account.PassedOn > 0
		if !rewinding && (shovelled[q] || lettersMayBeLost) {
			q.rewind()
			f.note("%s is restored anew, since what it had passed on may have been in a queue that has lost messages; "+
				"some may come twice", q.Name)
		}
	}
	clear(f.lossByVHost)
}
