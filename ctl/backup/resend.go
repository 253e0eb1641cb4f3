package backup

import (
	"context"
	"slices"

	"warren/ctl/backup/catalog"
)

// A restore can be interrupted after messages have moved on to other queues, and nothing records which queues received them. So when a
// queue turns out to have lost messages, everything that was passed on in its virtual host is restored again, because a duplicate is better
// than a loss.

// shortfall says which kind of messages a queue may have lost.
type shortfall int

const (
	// transientMessages means that only transient messages may be lost. That excludes the dead letters of a restore, which their targets
	// keep on disk.
	transientMessages shortfall = iota + 1
	anyMessages
)

// noteLoss records that a queue of a virtual host has lost restored messages, for resendPassedOn.
func (f *filler) noteLoss(q *destination) {
	f.losing.Lock()
	defer f.losing.Unlock()
	lost := transientMessages
	if q.account.Purged > 0 || f.queues.current(q).LossEpoch > 0 {
		lost = anyMessages
	}
	f.emptied[q.VHost] = max(f.emptied[q.VHost], lost)
}

// planResend prepares a resumed restore whose earlier attempt has passed messages on. If a queue of their virtual host has
// been deleted since or is going to be purged, their senders are filled anew.
func (f *filler) planResend(ctx context.Context) error {
	if !slices.ContainsFunc(f.queues.active(), func(q *destination) bool {
		return q.earlier.Account.PassedOn+q.earlier.Account.Consumed > 0
	}) {
		return nil
	}
	defined, err := f.objects.askToDefine(ctx, f.objects.early, true, false)
	if err != nil {
		return err
	}
	for _, o := range f.objects.early {
		if _, declares := catalog.DeclaredQueue(o); declares && !slices.Contains(defined.Refused, catalog.Describe(o)) {
			f.emptied[o.VHost] = anyMessages
		}
	}
	for _, q := range f.queues.active() {
		q.account = q.earlier.Account
		if f.purges(q) {
			f.emptied[q.VHost] = anyMessages
		}
	}
	f.resendPassedOn()
	return nil
}

// resendPassedOn rewinds the queues whose messages may have moved to a queue that has lost messages, so that they are filled again.
func (f *filler) resendPassedOn() {
	if len(f.emptied) == 0 {
		return
	}
	hasLost := func(vhost string) bool { return f.emptied[vhost] >= transientMessages }
	shovelled := map[*destination]bool{}
	for _, t := range transfersOf(f.objects.present) {
		if t.Local && slices.ContainsFunc(t.Near, hasLost) {
			for _, q := range readBy(t, f.queues.active()) {
				shovelled[q] = q.account.Consumed > 0
			}
		}
	}
	for _, q := range f.queues.active() {
		rewinding := q.rewinds > 0 && !q.claimed
		lettersMayBeLost := f.emptied[q.VHost] == anyMessages && q.account.PassedOn > 0
		if !rewinding && (shovelled[q] || lettersMayBeLost) {
			q.rewind()
			f.note("%s is restored anew, since what it had passed on may have been in a queue that has lost messages; "+
				"some may come twice", q.Name)
		}
	}
	clear(f.emptied)
}
