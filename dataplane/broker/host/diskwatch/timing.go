package diskwatch

import (
	"context"
	"errors"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/info/vitals"
	"warren/metadata/base/retry"
)

// This file measures a slow disk's latency. A node whose mirrors were dropped because of its slow disk commits nothing, so nobody would
// know whether that disk is still slow. The regular test write (proof.go) cannot tell, since creating a file takes several commits. But a
// slow test write triggers the timing of single commits.

// timingFile is the name of the test file. Like ProbeFile, it has a suffix that makes every start remove it.
const timingFile = "time-test.dropped"

// signalIfSlow wakes RunTimings if a test write has succeeded, but slowly.
func (s *Storage) signalIfSlow(took time.Duration) {
	if took < vitals.SlowDisk || s.WriteError() != nil {
		return
	}
	select {
	case s.slowProof <- struct{}{}:
	default:
	}
}

// RunTimings times small commits while the disk is slow, until ctx ends.
func (s *Storage) RunTimings(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.slowProof:
		}
		if err := s.timeCommits(ctx); err != nil { // the test writes report a disk that fails
			s.cfg.Log.Debug("could not time the disk", "error", err)
		}
		retry.Sleep(ctx, vitals.Period)
	}
}

// timeCommits overwrites a block as the journal does, once in each period, and reports each duration, until a write is quick.
func (s *Storage) timeCommits(ctx context.Context) (err error) {
	name, block := s.cfg.Dir+"/journal/"+timingFile, vfs.Buffer(0)[:vfs.BlockSize]
	defer func() { err = errors.Join(err, vfs.RemoveIfExists(s.cfg.Files, name)) }()
	f, err := s.cfg.Files.Create(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	// false means that the block need not stay in the page cache.
	if err := vfs.WriteSync(f, 0, false, block); err != nil { // not timed, because the first write also allocates
		return err
	}
	for {
		began := time.Now()
		if err := vfs.WriteSync(f, 0, false, block); err != nil {
			return err
		}
		took := time.Since(began)
		s.cfg.OnCommit(took, len(block))
		if took < vitals.SlowDisk || !retry.Sleep(ctx, vitals.Period) {
			return nil
		}
	}
}
