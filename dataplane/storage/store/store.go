package store

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/memory"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/journal"
	"warren/dataplane/storage/pack"
	"warren/dataplane/storage/record"
	"warren/dataplane/storage/removed"
)

// Options configures Open.
type Options struct {
	// Dir is the node's directory for messages. It is created if necessary, and locked while the store is open.
	Dir string
	// FS is the file system; nil means the real one.
	FS vfs.FS
	// Budget is how many bytes of memory message bodies may take; 0 means DefaultBudget().
	Budget int64
	// Pools limits the store's other memory. Reads use the pools DiskReads and ReadAhead, and compaction uses Maintenance.
	Pools memory.Pools
	// Cache is how many bytes of memory may be taken by messages that are also on disk, before the cache grows (cache.go). 0 means
	// DefaultCache.
	Cache int64
	// JournalFileSize bounds a journal file and a pack, in bytes; 0 means journal.DefaultFileSize, or less on a small disk.
	JournalFileSize int64
	// LargeMessage is the size, in bytes, from which a message is written separately, so that other queues do not wait for it; 0 means
	// journal.DefaultLargeEntrySize.
	LargeMessage int
	// Format is the version of the format that new files are written in (package record), unless there are files in a newer one; 0 means
	// the newest, with packs. See Upgrade and UsePacks.
	Format int
	// Passive disables all background work: nothing is moved, converted or scrubbed. That suits a store that is read once.
	Passive bool
	// JournalFiles is the journal's share of the disk, in files besides the one that is being written; 0 means 4.
	JournalFiles int
	// ScrubEvery is how often every file is read to check it for damage; 0 means a day.
	ScrubEvery time.Duration
	Log        *slog.Logger
	// OnFatal is called once, from a goroutine of the store, after a write or sync failed: the node must stop. It must
	// not block and must not call Close. Every change of every queue fails with backingqueue.ErrFatal from then on.
	OnFatal func(error)
	// OnLow, if set, is called when the free disk space is below the limit of SetDiskFreeLimit, or a message was refused for lack of room. It may be
	// called repeatedly, and must not block.
	OnLow func()
	// OnOverload, if set, is called when IsOverloaded becomes true. It may be called repeatedly, and must not block.
	OnOverload func()
	// OnSynced is passed on to journal.Options.OnSynced.
	OnSynced func(took time.Duration, bytes int)
}

// cachedFiles is how many files with messages are open at most, besides those of the journal.
const cachedFiles = 64

// ErrFormat means that the directory was written by a newer build, whose format this one does not know. Nothing was changed.
var ErrFormat = errors.New("data directory has a newer format")

// Store keeps a node's queues in a directory. Make one with Open. Its methods may be called from any goroutine.
type Store struct {
	o      Options
	fs     *vfs.DescriptorLimitedFS
	log    *slog.Logger
	lock   io.Closer
	j      *journal.Journal
	packs  *pack.Set
	shelf  *removed.Shelf
	opened time.Time

	mu     sync.Mutex
	queues map[backingqueue.ID]*queue
	closed bool

	ram    atomic.Int64 // bytes of messages in memory, including their overhead
	cached atomic.Int64 // The part of ram that is also on disk, or will be with the next commit.
	sizer  cacheSizer
	// published says that a master has accepted a publish since the last commit.
	published atomic.Bool
	ahead     readAhead

	owner            journal.Ownership             // distinguishes this store's files from those of other stores
	format           atomic.Int32                  // version of the format of new files
	layout           int                           // the layout version in the file FORMAT; guarded by work
	mayPack          atomic.Bool                   // UsePacks was called
	packing          atomic.Bool                   // the store uses packs; changed only under work
	converted        bool                          // no queue has segments any more; guarded by work
	manifest         manifest                      // records which packs and journal files must exist
	space            space                         // the account of the disk space
	spaceReservation spaceReservation              // holds space for accepted messages that are not written yet
	complete         completeness                  // the content of the file COMPLETE
	budget           atomic.Int64                  // the limit for message bodies in memory
	work             vfs.DiskLock                  // Held by whoever moves records between files: the janitor, SetAside or recovery.
	paging           vfs.DiskLock                  // Held while spill files of transient messages are written or deleted; taken after work.
	chores           janitorTasks                  // the janitor's list of jobs
	keptQueues       keptQueues                    // the closed queues that give way to other uses of the disk
	burst            burst                         // tracks whether the journal is growing fast
	pace             pace                          // slows this node's publishers
	damagedJournal   *damagedJournal               // the files that wait for retireDamaged; guarded by work
	stuckAt          time.Time                     // since when the janitor has lacked disk space; guarded by work
	workLeftUndone   atomic.Bool                   // the janitor has left work undone for lack of disk space
	wakeJanitor      chan struct{}                 // wakes the janitor
	wakePager        chan struct{}                 // wakes the pager
	calm             atomic.Pointer[chan struct{}] // Publishers wait on this channel while too many bodies are in memory; nil otherwise.
	stopping         atomic.Bool
	end              chan struct{}  // closed when stopping is set
	helpers          sync.WaitGroup // janitor, pager, scrubber and the tending of the shelf

	deletedMoves *moveGroup // the deleted queues that are being moved into quarantine
	// For each set in quarantine that a deleted queue is still being moved into, by name, the asideCount that it will have when it is
	// complete.
	growingSets sync.Map
	asideMu     sync.Mutex
	asideUsed   map[string]bool // sets that are being read (salvage.go) or filled (aside_move.go)
}

// Open opens the store in o.Dir and recovers every queue in it. It returns vfs.ErrLocked if another process has the store open, and
// ErrFormat if a newer build wrote it. The time that it takes depends on the live messages, not on all that were ever stored.
func Open(o Options) (*Store, error) {
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Budget == 0 {
		o.Budget = DefaultBudget()
	}
	if o.Cache == 0 {
		o.Cache = DefaultCache
	}
	if o.JournalFiles == 0 {
		o.JournalFiles = 4
	}
	if o.ScrubEvery == 0 {
		o.ScrubEvery = 24 * time.Hour
	}
	newest := o.Format == 0
	if newest {
		o.Format = record.Version2
	}
	s := &Store{opened: time.Now(),
		o: o, log: o.Log, queues: map[backingqueue.ID]*queue{},
		wakeJanitor: make(chan struct{}, 1), wakePager: make(chan struct{}, 1), end: make(chan struct{}),
		ahead: readAhead{pool: o.Pools.ReadAhead}, deletedMoves: newMoveGroup(),
	}
	s.fs = vfs.NewDescriptorLimitedFS(o.FS, cachedFiles, func(err error) {
		s.log.Warn("the message store waits for a file descriptor; raise the limit of open files", "error", err)
	})
	s.mayPack.Store(newest && !o.Passive)
	s.budget.Store(o.Budget)
	s.format.Store(int32(o.Format))
	if err := s.prepare(); err != nil {
		return nil, fmt.Errorf("open the message store %s: %w", o.Dir, err)
	}
	if err := s.start(); err != nil {
		return nil, errors.Join(fmt.Errorf("open the message store %s: %w", o.Dir, err), s.lock.Close())
	}
	return s, nil
}

func (s *Store) dir(elem ...string) string { return s.o.Dir + "/" + strings.Join(elem, "/") }

// prepare makes the directory, locks it and checks its version.
func (s *Store) prepare() error {
	for _, d := range []string{s.o.Dir, s.dir("journal"), s.dir("digests"), s.dir("queues"), s.dir("aside")} {
		if err := s.fs.MkdirAll(d); err != nil {
			return err
		}
	}
	if err := errors.Join(s.fs.SyncDir(s.o.Dir), s.fs.SyncDir(path.Dir(s.o.Dir))); err != nil {
		return err
	}
	if err := s.openSpace(); err != nil {
		return err
	}
	lock, err := s.fs.Lock(s.dir("LOCK"))
	if err != nil {
		return err
	}
	if err := s.checkFormat(); err != nil {
		return errors.Join(err, lock.Close())
	}
	s.lock = lock
	s.packs = pack.New(pack.Options{
		FS: s.fs, Dir: s.dir("journal"), Indexes: s.dir("digests"), Owner: s.owner.Owner, Log: s.log, Pool: s.o.Pools.Maintenance,
	})
	s.openShelf()
	return nil
}

// Upgrade makes the store write new files in the newest format. Builds that know only the previous format cannot open the store afterwards.
func (s *Store) Upgrade() {
	if s.format.Swap(record.Version2) != record.Version2 {
		s.j.Rotate(record.Version2)
	}
}

// UsePacks makes the store keep old messages in packs, and convert its segments in the background. It does not wait for the disk. Builds
// that know no packs cannot open the store afterwards. Before the call, a store without packs retires no journal file and deletes no
// segment, so it should not be given messages.
func (s *Store) UsePacks() {
	s.Upgrade()
	if !s.mayPack.Swap(true) {
		s.signal(s.wakeJanitor)
	}
}

func (s *Store) version() int { return int(s.format.Load()) }

func (s *Store) queueDir(id backingqueue.ID) string {
	return s.dir("queues", strconv.FormatUint(uint64(id), 10))
}

// signal wakes a background goroutine without waiting for it.
func (s *Store) signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Open implements backingqueue.Store.
func (s *Store) Open(id backingqueue.ID, o backingqueue.Options) (backingqueue.Queue, backingqueue.Recovery, error) {
	h, rec, err := s.open(id, o)
	if err != nil {
		return nil, rec, fmt.Errorf("open queue %d: %w", id, err)
	}
	return h, rec, nil
}

// open opens a queue, which it creates if necessary, and says what recovery has found of it.
func (s *Store) open(id backingqueue.ID, o backingqueue.Options) (*handle, backingqueue.Recovery, error) {
	if err := s.clearDeletedWithID(id); err != nil {
		return nil, backingqueue.Recovery{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, backingqueue.Recovery{}, backingqueue.ErrClosed
	}
	q := s.queues[id]
	if q != nil && (q.h != nil || q.busy) {
		return nil, backingqueue.Recovery{}, backingqueue.ErrOpen
	}
	if q != nil && q.durable && !o.Durable {
		return nil, backingqueue.Recovery{}, fmt.Errorf("as transient, but it is on disk: %w", backingqueue.ErrExists)
	}
	if q == nil {
		q = newQueue(s, id)
	}
	fresh := !q.durable // the queue has nothing on disk to continue from
	rec := backingqueue.Recovery{
		Found: !fresh, Damaged: q.damaged != "" || q.lost != nil, Detail: q.damaged, Lost: q.lostCount(), MayHaveLostMore: q.more,
	}
	h, err := q.open(o, fresh)
	if err != nil {
		return nil, backingqueue.Recovery{}, err
	}
	s.queues[id] = q
	delete(s.keptQueues.byID, id)
	return h, rec, nil
}

// IDs implements backingqueue.Store.
func (s *Store) IDs() []backingqueue.ID {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids := []backingqueue.ID{}
	for _, id := range slices.Sorted(maps.Keys(s.queues)) {
		if s.queues[id].durable {
			ids = append(ids, id)
		}
	}
	return ids
}

// Has reports whether the store has a queue, open or not.
func (s *Store) Has(id backingqueue.ID) bool { return s.lookup(id) != nil }

// Close implements backingqueue.Store.
func (s *Store) Close() error {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return nil
	}
	s.closed = true
	qs := slices.Collect(maps.Values(s.queues))
	s.mu.Unlock()
	for _, q := range qs {
		q.closeHandle()
	}
	s.ahead.dropAll()
	s.fs.StopWaiting()
	err := s.j.Flush()
	s.stop()
	if s.j.Err() == nil {
		s.shelf.Close()
	}
	err = errors.Join(err, s.j.Close(), s.packs.Close())
	for _, q := range qs {
		err = errors.Join(err, q.segs.Close(), q.spill.Close())
	}
	s.dropCover()
	return errors.Join(err, s.lock.Close())
}
