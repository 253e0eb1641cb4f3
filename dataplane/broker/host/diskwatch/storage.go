// Package diskwatch carries a node's message store through failures of its disk. It detects when the disk hangs or has failed, so that the
// other nodes can go on without this one, and opens the store again when the disk works.
package diskwatch

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/memory"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
	"warren/dataplane/storage/store"
	"warren/metadata/base/retry"
)

// Timeout is how long the disk may leave a write or a read unanswered before it counts as hanging.
const Timeout = 5 * time.Second

// Pauses between attempts to use a disk that has failed.
const (
	pauseMin = time.Second
	pauseMax = 30 * time.Second
)

// Config configures a Storage.
type Config struct {
	Dir   string // the directory of the messages
	Files *vfs.WatchedFS
	Log   *slog.Logger
	Pools memory.Pools
	// JournalFileSize bounds the files of messages, in bytes. If it is 0, it follows from the size of the disk.
	JournalFileSize int64
	// OtherDirs are the other directories in which the node has to be able to write.
	OtherDirs []string
	// CheckDirs fails while the directories are not those that the node opened; see vfs.AnchoredFS.Check. It may be nil.
	CheckDirs func() error
	// OnPressure is called when message bodies arrive faster than they are paged out, or the free disk space changes fast. It must not block.
	OnPressure func()
	// OnCommit is told how long each commit took. It must not wait, and may be nil unless RunTimings is used.
	OnCommit func(took time.Duration, bytes int)
}

// Storage is a node's message store, which it reopens after a failure of the disk. Open, Failed, Recover and Close are only for the
// goroutine that runs the node. The other methods may be called from any goroutine.
type Storage struct {
	cfg     Config
	store   atomic.Pointer[store.Store]
	fatal   <-chan error            // receives the error with which the current store fails
	failure atomic.Pointer[failure] // nil while the disk works

	// A proof is a test write, which shows whether the node can still write to its directories.
	proofFailure  atomic.Pointer[failure] // the failure of the last test write; nil if it succeeded
	proofRequests chan (<-chan struct{})  // A receive starts a test write. The received channel is closed when the write ends.
	slowProof     chan struct{}           // signalled after a slow test write
}

// failure records why a disk does not work, and since when.
type failure struct {
	err   error
	since time.Time
}

// DiskError ends the node's current incarnation (life) because a write or a sync has failed, so it is unknown which of the last messages
// are on disk.
type DiskError struct{ Err error }

// Error implements error.
func (e *DiskError) Error() string { return fmt.Sprintf("the disk failed: %v", e.Err) }

// Unwrap returns the cause.
func (e *DiskError) Unwrap() error { return e.Err }

// IsDiskError says whether an incarnation has ended because of the disk.
func IsDiskError(err error) bool {
	var disk *DiskError
	return errors.As(err, &disk) || errors.Is(err, backingqueue.ErrFatal)
}

// New makes a Storage. The caller must call Open next.
func New(cfg Config) *Storage {
	return &Storage{cfg: cfg, proofRequests: make(chan (<-chan struct{})), slowProof: make(chan struct{}, 1)}
}

// Open opens the store, whose message bodies may use budget bytes of memory.
func (s *Storage) Open(budget int64) error {
	opening, fatal := time.Now(), make(chan error, 1)
	opened, err := store.Open(store.Options{
		Dir: s.cfg.Dir, FS: s.cfg.Files, Budget: budget, Log: s.cfg.Log,
		OnFatal: func(err error) { fatal <- err }, OnSynced: s.cfg.OnCommit,
		OnOverload: s.cfg.OnPressure, OnLow: s.cfg.OnPressure, Pools: s.cfg.Pools, JournalFileSize: s.cfg.JournalFileSize,
		Format: record.Version1, // the oldest format, until the cluster's feature flags allow a newer one
	})
	if err != nil {
		return err
	}
	s.fatal = fatal
	s.store.Store(opened)
	s.cfg.Log.Info("message store opened", "took", time.Since(opening).Round(time.Millisecond))
	return nil
}

// Store returns the current store, or nil before Open. The store is replaced after a failure.
func (s *Storage) Store() *store.Store { return s.store.Load() }

// Failed returns a channel that receives the error when the current store fails.
func (s *Storage) Failed() <-chan error { return s.fatal }

// RecordFailure records that the disk does not work, so that the node stops sending heartbeats.
func (s *Storage) RecordFailure(cause error) {
	if disk := (*DiskError)(nil); errors.As(cause, &disk) {
		cause = disk.Err
	}
	s.failure.CompareAndSwap(nil, &failure{cause, time.Now()})
}

// Failure returns why the disk has failed, or "" if it has not.
func (s *Storage) Failure() string {
	if f := s.currentFailure(); f != nil {
		return "its disk failed: " + f.err.Error()
	}
	return ""
}

// IsHanging reports whether the disk hangs, so that closing the node's files could block indefinitely. stalled is for how long the disk has not
// answered. It is ignored after a failure, because a failed disk counts as stalled even if its calls return at once.
func (s *Storage) IsHanging(stalled time.Duration) bool {
	return s.currentFailure() == nil && stalled > Timeout || s.cfg.Files.Stalled() > Timeout
}

// AwaitClosing runs closeAll and waits for it. It gives up once the disk hangs, because the process is about to end anyway.
func (s *Storage) AwaitClosing(stalled func() time.Duration, closeAll func() error) error {
	closed := make(chan error, 1)
	go func() { closed <- closeAll() }()
	// A disk that has failed counts as stalled ever since. Whether it also hangs shows only in how long the closing takes.
	for began := time.Now(); !s.IsHanging(stalled()) && min(stalled(), time.Since(began)) <= Timeout; {
		select {
		case err := <-closed:
			return err
		case <-time.After(time.Second):
		}
	}
	return errHangs
}

// HangsText is the reason of a node that exits while its disk hangs.
const HangsText = "the disk does not respond"

var errHangs = errors.New(HangsText + ": exiting without closing its files")

// Stalled returns for how long nothing could be written to the node's files.
func (s *Storage) Stalled() time.Duration {
	if f := s.currentFailure(); f != nil {
		return time.Since(f.since)
	}
	return s.cfg.Files.Stalled()
}

// Recover opens the store again after a failure, as after a crash, and then calls renew, which may fail as well. It retries until both
// succeed, and returns false if ctx ends first.
func (s *Storage) Recover(ctx context.Context, cause error, budget func() int64, renew func() error) bool {
	s.RecordFailure(cause)
	s.cfg.Log.Error("this node's copies of queues are closed until its disk works again", "error", cause)
	if err := s.Store().Close(); err != nil {
		s.cfg.Log.Debug("closing the message store after a failure of its disk", "error", err)
	}
	backoff := retry.Backoff{First: pauseMin, Max: pauseMax}
	for pause := backoff.Next(); ; {
		if !retry.Sleep(ctx, pause) {
			return false
		}
		if !s.awaitDirectory(ctx) {
			return false
		}
		err := s.Open(budget())
		if err == nil {
			if err = renew(); err == nil {
				break
			}
			err = errors.Join(err, s.Store().Close())
		}
		pause = backoff.Next()
		s.cfg.Log.Error("the disk still fails", "error", err, "again_in", pause)
	}
	s.recordProofResult(s.testWriteAll())
	s.cfg.Log.Info("the disk works again")
	s.failure.Store(nil)
	return true
}

// awaitDirectory waits while the data directory is not the one that was opened, because a store in another directory would be empty or old.
// It returns false if ctx has ended.
func (s *Storage) awaitDirectory(ctx context.Context) bool {
	for told := ""; ; {
		var displaced *vfs.DisplacedError
		if !errors.As(s.checkDirsInPlace(), &displaced) {
			return true
		}
		if told != displaced.Error() {
			told = displaced.Error()
			s.failure.Store(&failure{displaced, s.failure.Load().since})
			s.cfg.Log.Error("the node waits for its data directory", "error", displaced)
		}
		if !retry.Sleep(ctx, pauseMin) {
			return false
		}
	}
}

func (s *Storage) checkDirsInPlace() error {
	if s.cfg.CheckDirs == nil {
		return nil
	}
	return s.cfg.CheckDirs()
}

// Close closes the store. clean says that everything is on disk.
func (s *Storage) Close() (clean bool, err error) {
	opened := s.Store()
	if opened == nil {
		return false, nil
	}
	err = opened.Close()
	return err == nil && s.failure.Load() == nil, err
}

// Usage implements alarms.Store.
func (s *Storage) Usage() (store.Usage, error) { return s.Store().Usage() }

// Bodies implements alarms.Store.
func (s *Storage) Bodies() int64 { return s.Store().BodyBytes() }

// Flooded implements alarms.Store.
func (s *Storage) Flooded() bool { return s.Store().IsOverloaded() }

// SetBudget implements alarms.Store.
func (s *Storage) SetBudget(bytes int64) { s.Store().SetBudget(bytes) }

// SetLow implements alarms.Store.
func (s *Storage) SetLow(diskFree uint64) { s.Store().SetDiskFreeLimit(diskFree) }

// QuarantineSets implements quarantine.Store.
func (s *Storage) QuarantineSets() ([]store.QuarantineSet, error) { return s.Store().QuarantineSets() }

// ExpireQuarantineSets implements quarantine.Store.
func (s *Storage) ExpireQuarantineSets(expires func(*store.QuarantineSet) bool) {
	s.Store().ExpireQuarantineSets(expires)
}

// OpenQuarantineSet implements quarantine.Store.
func (s *Storage) OpenQuarantineSet(name string) (*store.QuarantineReader, error) {
	return s.Store().OpenQuarantineSet(name)
}

// WithDiskTimeout returns a context with a timeout of limit, towards which the time when the disk hangs does not count. Once running has ended, which
// means that the node is to stop, all time counts. stalled returns for how long the disk has not answered.
func WithDiskTimeout(running context.Context, limit time.Duration, stalled func() time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer cancel()
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for left := limit; left > 0; {
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
			if stalled() < time.Second || running.Err() != nil {
				left -= time.Second
			}
		}
	}()
	return ctx, cancel
}

// ReopenQuarantineSet is store.Store.ReopenQuarantineSet.
func (s *Storage) ReopenQuarantineSet(earlier *store.QuarantineReader) (*store.QuarantineReader, error) {
	return s.Store().ReopenQuarantineSet(earlier)
}

// CanSpare is store.Store.CanSpare.
func (s *Storage) CanSpare(bytes int64) bool { return s.Store().CanSpare(bytes) }

// CanRelocate is store.Store.CanRelocate.
func (s *Storage) CanRelocate(bytes int64) bool { return s.Store().CanRelocate(bytes) }
