package server

import (
	"cmp"
	"context"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

const (
	// countTimeout keeps a master that does not answer from holding up set_policy. Its queues are reported as uncounted.
	countTimeout = 3 * time.Second
	// maxNamedSingleCopies is the largest number of queues in admin.SingleCopies.Names.
	maxNamedSingleCopies = 5
)

// figuresFunc asks the masters of queues for their figures; see queueadmin.Masters.Figures.
type figuresFunc func(ctx context.Context, queues []*state.Queue, row func(*state.Queue, info.Figures) error) (complete bool, err error)

// policySingleCopies counts the messages that still have only one copy in the queues to which a policy applies, so that set_policy can warn
// of them. Under ha-sync-mode manual, a new mirror gets only new messages, so the older ones stay on one disk until an operator runs
// sync_queue.
func (a policyAdmin) policySingleCopies(ctx context.Context, t admin.PolicyTrial) (admin.SingleCopies, error) {
	var queues []*state.Queue
	a.n.View(func(s *state.State) { queues = s.VhostQueues(t.Policy.VHost) })
	return countSingleCopies(ctx, queuesUnderPolicy(queues, t), a.n.Masters.Figures)
}

// countSingleCopies counts the messages that have only one copy because all mirrors of their queue wait for sync_queue, and names the
// queues with the most.
func countSingleCopies(ctx context.Context, queues []*state.Queue, figures figuresFunc) (admin.SingleCopies, error) {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	type backlog struct {
		queue    string
		messages uint64
	}
	var backlogs []backlog
	out := admin.SingleCopies{Names: []string{}}
	waiting := slices.DeleteFunc(slices.Clone(queues), func(q *state.Queue) bool { return !waitsForSyncQueue(q) })
	_, err := figures(ctx, waiting, func(q *state.Queue, f info.Figures) error {
		switch {
		case !f.Known:
			out.Uncounted++
		case f.Messages > 0:
			out.Queues++
			out.Messages += f.Messages
		default:
			return nil
		}
		backlogs = append(backlogs, backlog{q.Name, f.Messages})
		return nil
	})
	slices.SortFunc(backlogs, func(a, b backlog) int {
		return cmp.Or(cmp.Compare(b.messages, a.messages), cmp.Compare(a.queue, b.queue))
	})
	for _, b := range backlogs[:min(len(backlogs), maxNamedSingleCopies)] {
		out.Names = append(out.Names, b.queue)
	}
	return out, err
}

// waitsForSyncQueue reports whether the backlog of a mirrored queue gets no second copy until an operator runs sync_queue.
func waitsForSyncQueue(q *state.Queue) bool {
	ha := q.Effective.HA()
	if ha.Mode == "" || ha.SyncMode == "automatic" || q.Type.ByMajority() || q.Exclusive {
		return false
	}
	hasMirror := false
	for _, m := range q.Members {
		if m.Node == q.Master {
			continue
		}
		if m.Synchronised || q.SyncsAutomatically(m) { // SyncsAutomatically: the master copies the backlog without a request
			return false
		}
		hasMirror = hasMirror || q.WaitsForSyncQueue(m)
	}
	if q.Status == state.QueueDown { // the queue may get its mirrors only when it returns
		return len(q.LastSynchronised) < 2
	}
	return hasMirror
}
