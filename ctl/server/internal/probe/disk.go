package probe

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/broker/host/alarms"
	"warren/dataplane/broker/host/diskwatch"
	"warren/dataplane/broker/host/machine"
	"warren/dataplane/mirror"
)

const (
	diskInterval = 5 * time.Second
	// Adding up the sizes of a node's files is expensive if it has many queues. After each walk over them, the node therefore pauses
	// walkPauseFactor times as long as the walk took. It walks again only when the free space has changed by 1/walkStep of what is left above the
	// limit.
	walkPauseFactor = 200
	walkStep        = 2000
)

// WatchDisk measures how fast the disk fills, and how much of that the node's own files cause, until ctx ends. The node's status uses these
// samples to predict the disk alarm. A walk is one pass over the node's files that adds up their sizes.
func (p *Prober) WatchDisk(ctx context.Context) {
	own := append([]string{p.cfg.DataDir}, p.cfg.LogFiles...)
	// s is the current sample, and walked the sample at the last walk. No walk begins before rested.
	var s, walked alarms.DiskSample
	var rested time.Time
	tick := time.NewTicker(diskInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		r, err := p.n.Alarms.Resources()
		if err != nil || r.DiskUnmeasured != nil {
			continue
		}
		kept := r.Kept.Bytes() // The node frees this space before its alarm, so the space does not bring the alarm closer.
		s.At, s.Free = time.Now(), int64(r.DiskFree)+kept
		switch change := max(s.Free-walked.Free, walked.Free-s.Free); {
		case !s.OwnAt.IsZero() && change <= max(0, s.Free-int64(r.DiskFreeLimit))/walkStep:
			s.OwnAt = s.At // the free space has hardly changed, so the last size still counts
		case machine.IsReal(p.cfg.Machine) && s.At.After(rested):
			if size, err := cancellableDiskUsage(ctx, own); err == nil {
				s.Own, s.OwnAt, walked = size-kept, s.At, s
			}
			rested = s.At.Add(walkPauseFactor * time.Since(s.At))
		}
		p.trend.Add(s)
	}
}

// cancellableDiskUsage is diskUsage, but a disk that hangs does not keep the node from stopping.
func cancellableDiskUsage(ctx context.Context, paths []string) (int64, error) {
	type result struct {
		size int64
		err  error
	}
	done := make(chan result, 1)
	go func() {
		size, err := diskUsage(ctx, paths)
		done <- result{size, err}
	}()
	select {
	case r := <-done:
		return r.size, r.err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// diskUsage adds up the disk space that the paths use on the file system of the first path.
func diskUsage(ctx context.Context, paths []string) (size int64, _ error) {
	home, err := os.Stat(paths[0])
	if err != nil {
		return 0, err
	}
	for _, path := range paths {
		if target, err := filepath.EvalSymlinks(path); err == nil {
			path = target
		}
		err := filepath.WalkDir(path, func(_ string, entry fs.DirEntry, err error) error {
			var about fs.FileInfo
			if err == nil {
				about, err = entry.Info()
			}
			switch {
			case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission):
				// The file has just been deleted, or does not belong to the node.
			case err != nil:
				return err
			case about.Sys().(*syscall.Stat_t).Dev == home.Sys().(*syscall.Stat_t).Dev:
				size += about.Sys().(*syscall.Stat_t).Blocks * 512 // stat counts blocks of 512 bytes
			}
			return ctx.Err()
		})
		if err != nil {
			return 0, err
		}
	}
	return size, nil
}

// diskFilling predicts when the free space will fall to limit. It returns nil unless that is soon.
func (p *Prober) diskFilling(limit uint64) *admin.DiskForecast {
	f, soon := p.trend.Forecast(int64(limit))
	if !soon {
		return nil
	}
	return &admin.DiskForecast{Left: f.Left, Period: f.Period, Rate: f.Rate, OwnRate: f.OwnRate, OwnKnown: f.OwnKnown}
}

// diskFault makes a test write, and returns why it failed, or "" if it succeeded.
func (p *Prober) diskFault(ctx context.Context, _ admin.None) (string, error) {
	err := p.n.ProbeDisk(ctx)
	if err == nil || ctx.Err() != nil {
		return "", ctx.Err()
	}
	return withoutPaths(err), nil
}

// withoutPaths describes a disk error without file names, because clients that have not logged in may see the text.
func withoutPaths(err error) string {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error()
	}
	if errors.Is(err, diskwatch.ErrSlow) {
		return err.Error()
	}
	return "a write has failed"
}

// quarantine lists the quarantined sets of messages that a queue has continued without, and those of deleted queues. Owed marks a set that
// the node returns automatically.
func (p *Prober) quarantine(context.Context, admin.None) (all []admin.QuarantineSet, _ error) {
	sets, err := p.n.Salvage.Sets()
	for _, s := range sets {
		// GiveBack marks messages that are to return to their queue automatically. WhyLate and WhyUnconfirmed mean that the queue has continued
		// from a shorter copy.
		if s.GiveBack != nil || slices.Contains([]string{mirror.WhyLate, mirror.WhyUnconfirmed, mirror.WhyOutgrown, mirror.WhyDeleted}, s.Why) {
			all = append(all, admin.QuarantineSet{
				Name: s.Name, VHost: s.VHost, Queue: s.Label.Name, ID: uint64(s.Queue), Messages: s.Messages, Bytes: s.Bytes, Reason: s.Why,
				Owed: p.n.Salvage.IsAutoGivenBack(&s),
			})
		}
	}
	return all, err
}
