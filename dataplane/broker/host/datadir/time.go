package datadir

import (
	"context"
	"log/slog"
	"time"

	"warren/metadata/base/clock"
	"warren/metadata/base/retry"
)

// The cluster's time is the clock on which the nodes agree, and by which messages expire. It may differ from this machine's clock. The node
// stores the difference and the last time reached, so that after a restart the cluster's time neither jumps nor goes back.

const (
	// minOffsetChange is the smallest change in the offset between the cluster's time and this machine's clock that is stored. It is less than
	// nodes may differ by, so that a restart adds little to that difference.
	minOffsetChange = 100 * time.Millisecond
	// timePoll is how often FollowTime checks the time.
	timePoll = time.Second
	// timeStoreInterval is how often Identity.TimeReached is stored, and so how far it may lag after a crash. Each write costs an idle node two
	// syncs.
	timeStoreInterval = 5 * time.Minute
)

// SetTime stores the cluster's time, unless that is 0, and its offset from this machine's clock. Small changes, which happen all the time,
// are not written.
func (d *Dir) SetTime(cluster clock.Even) error { return d.setTime(cluster, timeStoreInterval) }

// setTime is SetTime, but writes an unchanged offset only if the time has moved by stride since the last write.
func (d *Dir) setTime(cluster clock.Even, stride time.Duration) error {
	within := func(millis int64, limit time.Duration) bool { return max(millis, -millis) < limit.Milliseconds() }
	known := d.Identity()
	// Milliseconds by which the cluster's time is ahead of this machine's clock.
	ahead := -clock.Reading{Even: cluster, Real: clock.RealOf(d.now())}.Offset()
	if within(ahead-known.TimeAhead, minOffsetChange) {
		ahead = known.TimeAhead
	}
	if cluster == 0 || ahead == known.TimeAhead && within(cluster.Sub(known.TimeReached), stride) {
		return nil
	}
	_, err := d.update(func(id *Identity) { id.TimeAhead, id.TimeReached = ahead, cluster })
	return err
}

// FollowTime remembers the cluster's time as SetTime does, and once more when ctx ends.
func (d *Dir) FollowTime(ctx context.Context, cluster func() clock.Even, log *slog.Logger) {
	failing := false
	for stride := timeStoreInterval; stride == timeStoreInterval; {
		if !retry.Sleep(ctx, timePoll) {
			stride = minOffsetChange // the last round, which stores even a small advance
		}
		err := d.setTime(cluster(), stride)
		if err != nil && !failing {
			log.Warn("could not store the cluster's time; after a restart, messages may expire early or late", "error", err)
		}
		failing = err != nil
	}
}
