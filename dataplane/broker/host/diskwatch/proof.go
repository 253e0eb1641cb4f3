package diskwatch

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs"
)

// A node that has nothing to write would not learn that its disk has failed until the other nodes need it. So it regularly makes a test
// write, called a proof or probe: it creates a small file, syncs it and removes it. Each proof costs the disk several blocks. So unless
// Probe is called or a failure has been seen, the node tests only one of its directories at a time, in turn.

const (
	// ProbeFile is the name of the test file. It has the suffix of a dropped journal file, which a start of any version removes without a
	// warning.
	ProbeFile = "write-test.dropped"
	// proofSize is large enough that no file system keeps the content in the inode.
	proofSize = 4 << 10

	proofInterval = 15 * time.Second
	proofRetry    = time.Second // after a proof that failed
	// proofTimeout is how long Probe waits.
	proofTimeout = 3 * time.Second
)

// ErrSlow is the error of Probe on a disk that may be hanging.
var ErrSlow = errors.New("a small write has not finished after " + proofTimeout.String())

// RunProbes tests the disk at intervals, and whenever Probe asks for it, until ctx ends. A disk that hangs shows in Stalled.
func (s *Storage) RunProbes(ctx context.Context) {
	dirs := s.proofDirs()
	for turn := 0; ; {
		pause, tried := proofInterval, dirs
		if s.WriteError() != nil {
			pause = proofRetry
		}
		done := make(chan struct{})
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
			if s.WriteError() == nil {
				tried, turn = dirs[turn:turn+1], (turn+1)%len(dirs)
			}
		case s.proofRequests <- done: // a caller of Probe has received done, and waits for it
		}
		if len(tried) == len(dirs) { // only a test of all directories can answer Probe
			s.shareProof(done)
		}
		if s.failure.Load() == nil { // otherwise Recover tests the disk
			began := time.Now()
			s.recordProofResult(s.testWriteDirs(tried))
			s.signalIfSlow(time.Since(began))
		}
		close(done)
	}
}

func (s *Storage) proofDirs() []string {
	return append([]string{s.cfg.Dir + "/journal", s.cfg.Dir}, s.cfg.OtherDirs...)
}

// shareProof lets all waiting callers of Probe share the proof that is about to begin.
func (s *Storage) shareProof(done <-chan struct{}) {
	for {
		select {
		case s.proofRequests <- done:
		default:
			return
		}
	}
}

// Probe makes a test write that begins during the call, and then returns the result of WriteError. It returns ErrSlow if the write takes
// too long.
func (s *Storage) Probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, proofTimeout, ErrSlow)
	defer cancel()
	select {
	case done := <-s.proofRequests:
		select {
		case <-done:
		case <-ctx.Done():
		}
	case <-ctx.Done():
	}
	if err := s.WriteError(); err != nil {
		return err
	}
	return context.Cause(ctx)
}

// WriteError returns why the last write to the disk has failed, or nil if it succeeded.
func (s *Storage) WriteError() error {
	if f := s.currentFailure(); f != nil {
		return f.err
	}
	return s.NoRoom()
}

// NoRoom returns an error if the disk works but is too full for new data, whatever it reports as free.
func (s *Storage) NoRoom() error {
	if f := s.proofFailure.Load(); f != nil && isDiskFull(f.err) {
		return f.err
	}
	return s.Store().Full()
}

// currentFailure returns the failure of the store or of the last proof, or nil. A lack of room does not count as a failure, since consumers have
// to go on.
func (s *Storage) currentFailure() *failure {
	if f := s.failure.Load(); f != nil {
		return f
	}
	if f := s.proofFailure.Load(); f != nil && !isDiskFull(f.err) {
		return f
	}
	return nil
}

func isDiskFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// recordProofResult records the result of a test write. If the disk's state has changed, it logs that and makes the alarms check at once.
func (s *Storage) recordProofResult(err error) {
	before := s.proofFailure.Load()
	switch {
	case errors.Is(err, unix.EMFILE), errors.Is(err, unix.ENFILE), errors.Is(err, unix.ENOMEM):
		return // these say nothing about the disk
	case err == nil && before == nil:
		return
	case err == nil:
		s.proofFailure.Store(nil)
		s.cfg.Log.Info("the disk takes a test write again")
	case before != nil && isDiskFull(before.err) == isDiskFull(err):
		return
	default:
		s.proofFailure.Store(&failure{err, time.Now()})
		s.cfg.Log.Error("the disk refuses a test write", "error", err)
		if isDiskFull(err) {
			s.Store().NoteNoRoom(proofSize)
		}
	}
	s.cfg.OnPressure()
}

func (s *Storage) testWriteAll() error { return s.testWriteDirs(s.proofDirs()) }

// testWriteDirs makes a test write in each of the directories, concurrently, and returns the worst error.
func (s *Storage) testWriteDirs(dirs []string) (worst error) {
	errs := make([]error, len(dirs))
	var trying sync.WaitGroup
	for i, dir := range dirs {
		trying.Go(func() {
			errs[i] = s.testWriteDir(dir)
			if errs[i] != nil { // Retry, so that a single error takes no node out of service.
				errs[i] = s.testWriteDir(dir)
			}
		})
	}
	trying.Wait()
	if err := s.checkDirsInPlace(); err != nil { // Checked after the writes, because those are watched in case the disk hangs.
		return err
	}
	for i, err := range errs {
		// A simulated machine may keep its metadata elsewhere, so these directories may be absent. Where they are needed, checkDirsInPlace reports
		// their absence.
		absent := errors.Is(err, fs.ErrNotExist) && slices.Contains(s.cfg.OtherDirs, dirs[i])
		if err != nil && !absent && (worst == nil || isDiskFull(worst)) {
			worst = err
		}
	}
	return worst
}

// testWriteDir writes, syncs and removes the test file in one directory.
func (s *Storage) testWriteDir(dir string) error {
	name := dir + "/" + ProbeFile
	err := vfs.WriteFile(s.cfg.Files, name, make([]byte, proofSize))
	if errors.Is(err, fs.ErrExist) { // a crash has left the file
		if err = vfs.RemoveIfExists(s.cfg.Files, name); err == nil {
			err = vfs.WriteFile(s.cfg.Files, name, make([]byte, proofSize))
		}
	}
	removal := vfs.RemoveIfExists(s.cfg.Files, name)
	if err != nil {
		return err
	}
	return removal
}
