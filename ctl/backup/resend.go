package backup

import (
	"context"
	"slices"

	"warren/ctl/backup/catalog"
)

// A restore can be interrupted after messages have moved on. Nobody knows which queues have got them. So when a queue
// turns out to have been emptied, all that was passed on in its virtual host is sent again: twice is better than never.

// loss is which messages a queue may have lost.
type loss int

const (
	// transientMessages do not include the letters of a restore, which their targets keep on disk.
	transientMessages loss = iota + 1
	anyMessages
)

// noteLoss is for a queue whose count has fallen short.
func (r *restoration) noteLoss(q *destination) {
	r.mu.Lock()
	defer r.mu.Unlock()
	lost := transientMessages
	if q.account.Purged > 0 || r.records[q.Name].LossEpoch > 0 {
		lost = anyMessages
	}
	r.emptied[q.VHost] = max(r.emptied[q.VHost], lost)
}

// planResend is about the queues that have gone since an earlier attempt, or are going to be purged.
func (r *restoration) planResend(ctx context.Context) error {
	r.emptied = map[string]loss{}
	if !slices.ContainsFunc(r.active(), func(q *destination) bool {
		return q.earlier.Account.PassedOn+q.earlier.Account.Consumed > 0
	}) {
		return nil
	}
	defined, err := r.askToDefine(ctx, r.early, true, false)
	if err != nil {
		return err
	}
	for _, o := range r.early {
		if _, declares := catalog.DeclaredQueue(o); declares && !slices.Contains(defined.Refused, catalog.Describe(o)) {
			r.emptied[o.VHost] = anyMessages
		}
	}
	for _, q := range r.active() {
		q.account = q.earlier.Account
		if r.purges(q) {
			r.emptied[q.VHost] = anyMessages
		}
	}
	r.resendPassedOn()
	return nil
}

// resendPassedOn begins the queues anew whose messages may have gone to a queue that was emptied.
func (r *restoration) resendPassedOn() {
	if len(r.emptied) == 0 {
		return
	}
	shovelled := map[*destination]bool{}
	for _, t := range transfersOf(r.present) {
		if t.Local && slices.ContainsFunc(t.Near, func(vhost string) bool { return r.emptied[vhost] >= transientMessages }) {
			for _, q := range readBy(t, r.active()) {
				shovelled[q] = q.account.Consumed > 0
			}
		}
	}
	for _, q := range r.active() {
		rewinding := q.rewinds > 0 && !q.claimed
		if !rewinding && (shovelled[q] || r.emptied[q.VHost] == anyMessages && q.account.PassedOn > 0) {
			q.rewind()
			r.note("%s is restored anew, since what it had passed on may have been in a queue that has lost messages; "+
				"some may come twice", q.Name)
		}
	}
	clear(r.emptied)
}
