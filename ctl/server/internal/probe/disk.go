package probe

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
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
	// A node with many queues has many files. It rests walkRest times as long as it took to add them up, and does so
	// only when the free space has changed by a walkStep-th of what is left above the limit.
	walkRest = 200
	walkStep = 2000
)

// WatchDisk measures how fast the disk fills, and how much of that is the node's doing, until ctx ends.
func (p *Prober) WatchDisk(ctx context.Context) {
	own := append([]string{p.cfg.DataDir}, p.cfg.LogFiles...)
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
		s.At, s.Free = time.Now(), int64(r.DiskFree)
		switch change := max(s.Free-walked.Free, walked.Free-s.Free); {
		case !s.OwnAt.IsZero() && change <= max(0, s.Free-int64(r.DiskFreeLimit))/walkStep:
			s.OwnAt = s.At
		case machine.IsReal(p.cfg.Machine) && s.At.After(rested):
			if size, err := awaitSpaceOf(ctx, own); err == nil {
				s.Own, s.OwnAt, walked = size, s.At, s
			}
			rested = s.At.Add(walkRest * time.Since(s.At))
		}
		p.trend.Add(s)
	}
}

// awaitSpaceOf is spaceOf, but a disk that hangs does not keep the node from stopping.
func awaitSpaceOf(ctx context.Context, paths []string) (int64, error) {
	type result struct {
		size int64
		err  error
	}
	done := make(chan result, 1)
	go func() {
		size, err := spaceOf(ctx, paths)
		done <- result{size, err}
	}()
	select {
	case r := <-done:
		return r.size, r.err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// spaceOf adds up what files and directories take of the file system of the first one.
func spaceOf(ctx context.Context, paths []string) (size int64, _ error) {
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
				// it has just gone, or is not the node's
			case err != nil:
				return err
			case about.Sys().(*syscall.Stat_t).Dev == home.Sys().(*syscall.Stat_t).Dev:
				size += about.Sys().(*syscall.Stat_t).Blocks * 512
			}
			return ctx.Err()
		})
		if err != nil {
			return 0, err
		}
	}
	return size, nil
}

func (p *Prober) diskFilling(limit uint64) *admin.DiskFilling {
	f, soon := p.trend.Forecast(int64(limit))
	if !soon {
		return nil
	}
	return &admin.DiskFilling{Left: f.Left, Period: f.Period, Rate: f.Rate, OwnRate: f.OwnRate, OwnKnown: f.OwnKnown}
}

// diskFault makes a test write, and says why it has failed.
func (p *Prober) diskFault(ctx context.Context, _ admin.None) (string, error) {
	err := p.n.ProveDisk(ctx)
	if err == nil || ctx.Err() != nil {
		return "", ctx.Err()
	}
	return withoutPaths(err), nil
}

// withoutPaths is the text of a disk's error for those who have not logged in.
func withoutPaths(err error) string {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error()
	}
	if errors.Is(err, diskwatch.ErrSlow) {
		return err.Error()
	}
	return "a write has failed"
}

// quarantine lists the sets of messages that a queue has continued without, and those of deleted queues.
func (p *Prober) quarantine(context.Context, admin.None) (all []admin.AsideSet, _ error) {
	sets, err := p.n.Salvage.Sets()
	for _, s := range sets {
		if s.Owed != nil || s.Why == mirror.WhyLate || s.Why == mirror.WhyUnconfirmed || s.Why == mirror.WhyDeleted {
			all = append(all, admin.AsideSet{
				Name: s.Name, VHost: s.VHost, Queue: s.Label.Name, ID: uint64(s.Queue), Messages: s.Messages, Bytes: s.Bytes, Reason: s.Why,
				Owed: p.n.Salvage.GoesBack(&s),
			})
		}
	}
	return all, err
}
