package backup

import (
	"context"
	"time"

	"warren/ctl/admin"
	"warren/retry"
)

// A mirror that has missed messages of a restore does not catch up by itself if ha-sync-mode is manual.

// waitingForMirrors takes the place of snapshot.WaitingForSync while the queue has running mirrors that are behind.
const waitingForMirrors waitingError = "too few of its copies are in sync, so its mirrors are being synchronised; " +
	"if that does not end, see the alarms and the logs of their nodes"

// lags reports whether a queue has a mirror that runs and is not synchronised.
func (r *restoration) lags(q *destination) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.records[q.Name].Behind > 0
}

// syncMirrors has the mirrors of queues synchronised, and waits a while for that. The masters go on afterwards.
func (r *restoration) syncMirrors(ctx context.Context, queues []*destination) {
	// An error shows as a queue that is still behind.
	_ = each(ctx, queuesAtOnce, queues, func(ctx context.Context, q *destination) error {
		_ = r.cluster.through(ctx, callTimeout, func(ctx context.Context, n admin.Node) error {
			return admin.SyncQueue.Do(ctx, n, admin.Named{VHost: q.VHost, Name: q.Name.Name})
		})
		return nil
	})
}

// synchronise returns when every copy of the restored queues whose node is up has all messages, or no queue has got
// there for waitPatience.
func (r *restoration) synchronise(ctx context.Context) error {
	fewest := len(r.queues)
	for since := time.Now(); ; {
		if err := r.list(ctx); err != nil {
			return err
		}
		for _, q := range r.active() {
			q.behind = r.lags(q)
		}
		behind := filter(r.active(), func(q *destination) bool { return q.behind })
		if len(behind) < fewest {
			fewest, since = len(behind), time.Now()
		}
		if len(behind) == 0 || time.Since(since) > waitPatience {
			return nil
		}
		if time.Since(since) > callTimeout {
			for _, q := range behind {
				r.sayWaiting(q, "its mirrors are being synchronised")
			}
		}
		r.syncMirrors(ctx, behind)
		if !retry.Sleep(ctx, retryPause) {
			return ctx.Err()
		}
	}
}
