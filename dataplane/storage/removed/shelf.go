package removed

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
	"warren/metadata/base/clock"
)

// Options connects a Shelf to its store.
type Options struct {
	FS  vfs.FS
	Dir string // created by Start
	// StoreDir has the store's files. They stay there when they are shelved, because only a renaming within one directory is sure to leave a
	// file with a name after a power failure.
	StoreDir string
	Log      *slog.Logger
	// FileSize is the size, in bytes, at which a new gathering file begins.
	FileSize int64
	// FlushJournal waits until all removals so far are durable.
	FlushJournal func() error
	// OpenLive returns a reader of the store's file with a key, or nil. The reader fails once the file has moved.
	OpenLive func(record.Key) io.ReaderAt
	// LiveKeys returns the keys of all files of the store.
	LiveKeys func() []record.Key
	// Discard deletes a file, in steps unless hurry is set.
	Discard func(path string, size int64, hurry bool) error
	// MakeRoom frees some of the space that the store reserves for a full disk, and reports whether any was left.
	MakeRoom func() bool
	// Room returns how many bytes are free above the disk alarm, and Memory how many bytes of memory the Shelf may take.
	Room, Memory func() int64
}

// Settings connects a Shelf to its node.
type Settings struct {
	// Time is how long removed messages are kept, and Bytes how much space those may take that no operator has removed. If either is 0,
	// nothing is kept.
	Time  time.Duration
	Bytes int64
	// Now returns the cluster's time. While the node is cut off from its cluster, known is false, and nothing expires.
	Now func() (now clock.Even, known bool)
	// Forgets returns the orders with numbers above the given one, ascending.
	Forgets func(after uint64) []Forget
	// Exists reports whether a queue exists or can be undeleted.
	Exists func(backingqueue.ID) bool
}

// Shelf holds the removed messages of one node. Its methods may be called from any goroutine, except for Recovered.
type Shelf struct {
	o       Options
	started atomic.Bool
	keeps   atomic.Bool  // removals take notes
	hasDir  atomic.Bool  // the directory is known to exist durably
	shelved atomic.Int64 // the sum of the files' sizes
	wake    chan struct{}
	ahead   ahead

	// mu is never held while the disk is used, because removals take it.
	mu      sync.Mutex
	files   map[record.Key]*file
	periods map[backingqueue.ID][]period
	gaps    map[shareID]queueGap
	// toErase has the files that may hold bytes of forgotten messages, also those without notes so far.
	toErase map[record.Key]bool
	state   storedState
	changed bool // STATE is out of date
	off     bool // the settings keep nothing

	// work is held by the tending and by a View, and guards the following fields. It is taken before mu.
	work              vfs.DiskLock
	settings          Settings
	now, oldest       clock.Even // oldest is the time before which nothing is wanted
	savedAt, notedAt  clock.Even // when STATE and the pending notes were last written
	expiredAt         clock.Even // when the shares and the periods were last checked for their age
	stateFile         recordLog
	forgotten         Forgotten
	lastForget        uint64
	gathering         *file
	replayed          replayed
	failing           bool // a failure of the tending has been logged
	shortageLoggedAt  clock.Even
	givenUpSinceEntry int64 // the bytes that were given up since the last entry in the log
}

// Open finds the removed messages in a directory, which need not exist. The store calls it before its recovery, and Recovered afterwards.
func Open(o Options) *Shelf {
	s := &Shelf{
		o: o, wake: make(chan struct{}, 1), files: map[record.Key]*file{}, periods: map[backingqueue.ID][]period{},
		gaps: map[shareID]queueGap{}, forgotten: Forgotten{}, toErase: map[record.Key]bool{},
		stateFile: recordLog{fs: o.FS, path: path.Join(o.Dir, "STATE")},
		replayed:  replayed{log: recordLog{fs: o.FS, path: path.Join(o.Dir, "REPLAYED")}},
	}
	s.ahead.next.MissingFrom, s.ahead.lagging = Forever, never
	s.readState()
	s.list(o.Dir)
	s.list(o.StoreDir)
	s.readAhead()
	for _, f := range s.files {
		f.mayBeTorn = s.ahead.crashed
	}
	return s
}

// Start makes the Shelf take notes from the time now on. The first call returns true, and its caller must then run Tend. No View exists
// before that call.
func (s *Shelf) Start(settings Settings, now clock.Even) (first bool) {
	if s.started.Load() {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.started.Load() {
		return false
	}
	s.settings, s.off = settings, settings.Time == 0 || settings.Bytes == 0
	if s.state.Version == 0 { // the copies have kept nothing so far
		for id, periods := range s.periods {
			last := periods[len(periods)-1]
			last.When.From = now
			s.periods[id] = []period{last}
		}
	}
	s.state.Version, s.changed = formatVersion, true
	s.keeps.Store(!s.off)
	s.started.Store(true)
	return true
}

// ErrNotStarted means that the node keeps no removed messages yet.
var ErrNotStarted = errors.New("removed messages are not kept before the feature flag warren_0_9 is enabled")

// Close writes what is pending. The store calls it after its last removal and the end of Tend.
func (s *Shelf) Close() {
	if !s.started.Load() {
		return
	}
	s.work.Lock()
	defer s.work.Unlock()
	s.markChanged()
	// Both halves of the log ahead may hold records.
	if err := errors.Join(s.makeDir(), s.roll(true), s.roll(true)); err != nil {
		s.o.Log.Warn("could not write the notes of removed messages", "error", err)
	}
}

func (s *Shelf) makeDir() error {
	if s.hasDir.Load() {
		return nil
	}
	if err := errors.Join(s.o.FS.MkdirAll(s.o.Dir), s.o.FS.SyncDir(path.Dir(s.o.Dir))); err != nil {
		return fmt.Errorf("create %s: %w", s.o.Dir, err)
	}
	s.hasDir.Store(true)
	return nil
}

func (s *Shelf) wakeUp() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Usage is how much a Shelf keeps.
type Usage struct {
	// Messages and MessageBytes count the wanted messages, some of which may still lie in the store's files. Shortly after a start, they lack
	// the notes that have not been read yet.
	Messages     int
	MessageBytes int64
	// DiskBytes is the space that the store would have freed without the Shelf.
	DiskBytes int64
}

// Usage does not wait for the disk.
func (s *Shelf) Usage() Usage {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := Usage{DiskBytes: s.Bytes()}
	for _, f := range s.files {
		if !f.lost {
			u.Messages, u.MessageBytes = u.Messages+f.wanted.messages, u.MessageBytes+f.wanted.bytes
		}
	}
	return u
}
