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

// A node that has nothing to write would not learn that its disk has failed until the others need it. So it proves that
// it can write: it makes a small file, syncs it and removes it. Each such write costs the disk several blocks, so a
// node that nobody asks, and that has seen no failure, tries its directories in turn.

const (
	// ProofFile ends like the remains of a dropped journal file, which a start of any version removes without a warning.
	ProofFile = "write-test.dropped"
	// proofSize is too large for a file system to keep it in the inode.
	proofSize = 4 << 10

	proofInterval = 15 * time.Second
	proofRetry    = time.Second // after a proof that failed
	// proofTimeout is how long Prove waits.
	proofTimeout = 3 * time.Second
)

// ErrSlow is the error of Prove on a disk that may be hanging.
var ErrSlow = errors.New("a small write has not finished after " + proofTimeout.String())

// RunProofs tries the disk at intervals and for Prove, until ctx ends. A disk that hangs shows in Stalled.
func (s *Storage) RunProofs(ctx context.Context) {
	dirs := s.proofDirs()
	for turn := 0; ; {
		pause, tried := proofInterval, dirs
		if s.Unwritable() != nil {
			pause = proofRetry
		}
		done := make(chan struct{})
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
			if s.Unwritable() == nil {
				tried, turn = dirs[turn:turn+1], (turn+1)%len(dirs)
			}
		case s.proofs <- done:
		}
		if len(tried) == len(dirs) {
			s.shareProof(done)
		}
		if s.failure.Load() == nil { // otherwise Recover tries the disk
			began := time.Now()
			s.noteProof(s.tryDirs(tried))
			s.noteProofTime(time.Since(began))
		}
		close(done)
	}
}

func (s *Storage) proofDirs() []string {
	return append([]string{s.cfg.Dir + "/journal", s.cfg.Dir}, s.cfg.OtherDirs...)
}

// shareProof lets all who wait for a proof have the one that begins.
func (s *Storage) shareProof(done <-chan struct{}) {
	for {
		select {
		case s.proofs <- done:
		default:
			return
		}
	}
}

// Prove is Unwritable after a write that began during the call.
func (s *Storage) Prove(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, proofTimeout, ErrSlow)
	defer cancel()
	select {
	case done := <-s.proofs:
		select {
		case <-done:
		case <-ctx.Done():
		}
	case <-ctx.Done():
	}
	if err := s.Unwritable(); err != nil {
		return err
	}
	return context.Cause(ctx)
}

// Unwritable is why the disk took no write when it was last tried; nil if it did.
func (s *Storage) Unwritable() error {
	if f := s.failing(); f != nil {
		return f.err
	}
	return s.NoRoom()
}

// NoRoom is why the disk takes nothing new although it works, whatever it reports as free; nil if it has room.
func (s *Storage) NoRoom() error {
	if f := s.disproof.Load(); f != nil && noRoom(f.err) {
		return f.err
	}
	return s.Store().Full()
}

// failing is the failure of the store or of the last proof. A lack of room is none, since consumers have to go on.
func (s *Storage) failing() *failure {
	if f := s.failure.Load(); f != nil {
		return f
	}
	if f := s.disproof.Load(); f != nil && !noRoom(f.err) {
		return f
	}
	return nil
}

func noRoom(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

func (s *Storage) noteProof(err error) {
	before := s.disproof.Load()
	switch {
	case errors.Is(err, unix.EMFILE), errors.Is(err, unix.ENFILE), errors.Is(err, unix.ENOMEM):
		return // these say nothing about the disk
	case err == nil && before == nil:
		return
	case err == nil:
		s.disproof.Store(nil)
		s.cfg.Log.Info("the disk takes a test write again")
	case before != nil && noRoom(before.err) == noRoom(err):
		return
	default:
		s.disproof.Store(&failure{err, time.Now()})
		s.cfg.Log.Error("the disk refuses a test write", "error", err)
		if noRoom(err) {
			s.Store().NoteNoRoom(proofSize)
		}
	}
	s.cfg.Low()
}

func (s *Storage) tryDisk() error { return s.tryDirs(s.proofDirs()) }

// tryDirs writes in some directories at once. The result is the worst error.
func (s *Storage) tryDirs(dirs []string) (worst error) {
	errs := make([]error, len(dirs))
	var trying sync.WaitGroup
	for i, dir := range dirs {
		trying.Go(func() {
			errs[i] = s.tryDir(dir)
			if errs[i] != nil { // one error alone takes no node out of service
				errs[i] = s.tryDir(dir)
			}
		})
	}
	trying.Wait()
	if err := s.inPlace(); err != nil { // after the writes, which are watched in case the disk hangs
		return err
	}
	for i, err := range errs {
		// Not every machine keeps its metadata in these files. On one that does, inPlace reports their absence.
		absent := errors.Is(err, fs.ErrNotExist) && slices.Contains(s.cfg.OtherDirs, dirs[i])
		if err != nil && !absent && (worst == nil || noRoom(worst)) {
			worst = err
		}
	}
	return worst
}

func (s *Storage) tryDir(dir string) error {
	name := dir + "/" + ProofFile
	err := vfs.WriteFile(s.cfg.Files, name, make([]byte, proofSize))
	if errors.Is(err, fs.ErrExist) { // a crash has left it
		if err = vfs.Forget(s.cfg.Files, name); err == nil {
			err = vfs.WriteFile(s.cfg.Files, name, make([]byte, proofSize))
		}
	}
	removal := vfs.Forget(s.cfg.Files, name)
	if err != nil {
		return err
	}
	return removal
}
