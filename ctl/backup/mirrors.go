package backup

import (
	"context"
	"time"

	"warren/ctl/admin"
	"warren/metadata/base/retry"
)

// A mirror that has missed messages of a restore does not catch up by itself if ha-sync-mode is manual, so the restore asks for its
// synchronisation.

// waitingForMirrors takes the place of snapshot.WaitingForSync while the queue has running mirrors that are behind.
const waitingForMirrors waitingError = "too few of its copies are in sync, so its mirrors are being synchronised; " +
	"if that does not end, see the alarms and the logs of their nodes"

// syncMirrors asks for the mirrors of the queues to be synchronised, and waits up to callTimeout for each. A synchronisation continues
// after that timeout.
func (s *queueSet) syncMirrors(ctx context.Context, queues []*destination) {
	// Errors are ignored, because the caller sees that the queue is still behind.
	_ = forEachParallel(ctx, queuesAtOnce, queues, func(ctx context.Context, q *destination) error {
		_ = s.cluster.withAnyNode(ctx, callTimeout, func(ctx context.Context, n admin.Node) error {
			return admin.SyncQueue.Do(ctx, n, admin.ObjectName{VHost: q.VHost, Name: q.Name.Name})
		})
		return nil
	})
}

// awaitMirrors waits until all running mirrors of the restored queues have all messages. It gives up when no further queue has caught up for
// waitTimeout, and leaves behind set in the remaining queues.
func (s *queueSet) awaitMirrors(ctx context.Context) error {
	fewest := len(s.all)
	for since := time.Now(); ; {
		if err := s.list(ctx); err != nil {
			return err
		}
		for _, q := range s.active() {
			q.behind = s.current(q).Behind > 0
		}
		behind := filter(s.active(), func(q *destination) bool { return q.behind })
		if len(behind) < fewest {
			fewest, since = len(behind), time.Now()
		}
		if len(behind) == 0 || time.Since(since) > waitTimeout {
			return nil
		}
		if time.Since(since) > callTimeout {
			for _, q := range behind {
				s.reportWaiting(q, "its mirrors are being synchronised")
			}
		}
		s.syncMirrors(ctx, behind)
		if !retry.Sleep(ctx, retryPause) {
			return ctx.Err()
		}
	}
}
