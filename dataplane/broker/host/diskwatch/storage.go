// Package diskwatch keeps a node's message store over failures of its disk: it knows when the disk hangs or has failed, so that the others can
// go on without the node, and opens the store anew when the disk works again.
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

// Config of a Storage.
type Config struct {
	Dir   string // of the messages
	Files *vfs.Watched
	Log   *slog.Logger
	Pools memory.Pools
	// JournalFileSize bounds the files of messages, in bytes; 0: it follows from the size of the disk.
	JournalFileSize int64
	// OtherDirs are the other directories in which the node has to be able to write.
	OtherDirs []string
	// InPlace fails while the directories are not those that the node opened; see vfs.Anchored.Check. It may be nil.
	InPlace func() error
	// Low is called when bodies come faster than they are paged out, or the room on the disk changes fast. It must not wait.
	Low func()
	// Synced is told how long each commit took. It must not wait, and may be nil unless RunTimings is used.
	Synced func(took time.Duration, bytes int)
}

// Storage is a node's message store. Its methods may be called from any goroutine, but for Open, Failed, Recover and Close, which are for
// the one that runs the node.
type Storage struct {
	cfg     Config
	store   atomic.Pointer[store.Store]
	fatal   <-chan error            // why the present store has failed
	failure atomic.Pointer[failure] // nil: the disk works

	disproof atomic.Pointer[failure] // of the last test write; nil: it succeeded
	proofs   chan (<-chan struct{})  // receiving begins a test write, whose end closes what was received
	sluggish chan struct{}           // has a value after a test write that was slow
}

// failure is why a disk does not work, and since when.
type failure struct {
	err   error
	since time.Time
}

// DiskError ends an incarnation: a write or a sync has failed, and nobody knows what of the last messages is on disk.
type DiskError struct{ Err error }

// Error implements error.
func (e *DiskError) Error() string { return fmt.Sprintf("the disk failed: %v", e.Err) }

// Unwrap returns the cause.
func (e *DiskError) Unwrap() error { return e.Err }

// IsDisk says whether an incarnation has ended because of the disk.
func IsDisk(err error) bool {
	var disk *DiskError
	return errors.As(err, &disk) || errors.Is(err, backingqueue.ErrFatal)
}

// New makes a Storage; Open has to follow.
func New(cfg Config) *Storage {
	return &Storage{cfg: cfg, proofs: make(chan (<-chan struct{})), sluggish: make(chan struct{}, 1)}
}

// Open opens the store, whose bodies may use budget bytes of memory.
func (s *Storage) Open(budget int64) error {
	opening, fatal := time.Now(), make(chan error, 1)
	opened, err := store.Open(store.Options{
		Dir: s.cfg.Dir, FS: s.cfg.Files, Budget: budget, Burst: store.DefaultBurst, Log: s.cfg.Log,
		OnFatal: func(err error) { fatal <- err }, OnSynced: s.cfg.Synced,
		OnFlood: s.cfg.Low, OnLow: s.cfg.Low, Pools: s.cfg.Pools, JournalFileSize: s.cfg.JournalFileSize,
		Format: record.Version1, // until the metadata have reached the floor
	})
	if err != nil {
		return err
	}
	s.fatal = fatal
	s.store.Store(opened)
	s.cfg.Log.Info("message store opened", "took", time.Since(opening).Round(time.Millisecond))
	return nil
}

// Store is the present store, nil before Open. After a failure it is another one.
func (s *Storage) Store() *store.Store { return s.store.Load() }

// Failed has why the present store has failed, once it has.
func (s *Storage) Failed() <-chan error { return s.fatal }

// Note notes that the disk does not work, so that the node falls silent.
func (s *Storage) Note(cause error) {
	if disk := (*DiskError)(nil); errors.As(cause, &disk) {
		cause = disk.Err
	}
	s.failure.CompareAndSwap(nil, &failure{cause, time.Now()})
}

// Failure says why the disk has failed; "" if it has not.
func (s *Storage) Failure() string {
	if f := s.failing(); f != nil {
		return "its disk failed: " + f.err.Error()
	}
	return ""
}

// Hangs says whether closing the node's files would wait for nobody knows how long.
func (s *Storage) Hangs(stalled time.Duration) bool {
	return s.failing() == nil && stalled > Timeout || s.cfg.Files.Stalled() > Timeout
}

// AwaitClosing runs closeAll and waits for it, but gives up once the disk hangs: the end of the process, which follows, need not wait.
func (s *Storage) AwaitClosing(stalled func() time.Duration, closeAll func() error) error {
	closed := make(chan error, 1)
	go func() { closed <- closeAll() }()
	// A disk that has failed counts as stalled ever since. Whether it hangs as well shows only in how long the closing takes.
	for began := time.Now(); !s.Hangs(stalled()) && min(stalled(), time.Since(began)) <= Timeout; {
		select {
		case err := <-closed:
			return err
		case <-time.After(time.Second):
		}
	}
	return errHangs
}

var errHangs = errors.New("the disk does not respond: exiting without closing its files")

// stopTimeout is how long one call to the disk may hold up a node that was told to stop.
const stopTimeout = 30 * time.Second

// AwaitStop runs a node that stops when ctx ends, and gives up if a disk that hangs keeps it from that, as one can during its start.
func (s *Storage) AwaitStop(ctx context.Context, run func() error) error {
	ended := make(chan error, 1)
	go func() { ended <- run() }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}
	for began := time.Now(); min(s.cfg.Files.Stalled(), time.Since(began)) < stopTimeout; {
		select {
		case err := <-ended:
			return err
		case <-time.After(time.Second):
		}
	}
	return errHangs
}

// Stalled is for how long nothing could be written to the node's files.
func (s *Storage) Stalled() time.Duration {
	if f := s.failing(); f != nil {
		return time.Since(f.since)
	}
	return s.cfg.Files.Stalled()
}

// Recover opens the store again after a failure, as after a crash, and calls renew, which may fail as well. It tries until the disk lets it
// (true), or ctx ends.
func (s *Storage) Recover(ctx context.Context, cause error, budget func() int64, renew func() error) bool {
	s.Note(cause)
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
	s.noteProof(s.tryDisk())
	s.cfg.Log.Info("the disk works again")
	s.failure.Store(nil)
	return true
}

// awaitDirectory waits while the data directory is not the one that was opened: a store in another would be empty or old.
// The result is false if ctx has ended.
func (s *Storage) awaitDirectory(ctx context.Context) bool {
	for told := ""; ; {
		var displaced *vfs.DisplacedError
		if !errors.As(s.inPlace(), &displaced) {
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

func (s *Storage) inPlace() error {
	if s.cfg.InPlace == nil {
		return nil
	}
	return s.cfg.InPlace()
}

// Close closes the store. clean: everything is on disk.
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
func (s *Storage) Bodies() int64 { return s.Store().Bodies() }

// Flooded implements alarms.Store.
func (s *Storage) Flooded() bool { return s.Store().Flooded() }

// SetBudget implements alarms.Store.
func (s *Storage) SetBudget(bytes int64) { s.Store().SetBudget(bytes) }

// SetLow implements alarms.Store.
func (s *Storage) SetLow(diskFree uint64) { s.Store().SetLow(diskFree) }

// Asides implements quarantine.Store.
func (s *Storage) Asides() ([]store.AsideSet, error) { return s.Store().Asides() }

// ExpireAsides implements quarantine.Store.
func (s *Storage) ExpireAsides(expires func(*store.AsideSet) bool) { s.Store().ExpireAsides(expires) }

// OpenAside implements quarantine.Store.
func (s *Storage) OpenAside(name string) (*store.Aside, error) { return s.Store().OpenAside(name) }

// While is a context that ends once the disk could do something for as long as limit: time in which it hangs does not count, unless running
// has ended, that is, the node is to stop. stalled is for how long the disk has not answered.
func While(running context.Context, limit time.Duration, stalled func() time.Duration) (context.Context, context.CancelFunc) {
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
