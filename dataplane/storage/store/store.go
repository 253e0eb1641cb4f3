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
)

// Options of Open.
type Options struct {
	// Dir is the node's directory for messages; it is made if need be, and locked while the store is open.
	Dir string
	// FS is the file system; nil: the real one.
	FS vfs.FS
	// Budget is how many bytes of memory message bodies may take; 0: DefaultBudget().
	Budget int64
	// Pools has those for reading, DiskReads and ReadAhead, and the one for the janitor, Maintenance.
	Pools memory.Pools
	// Cache is how many bytes of memory messages may take that are on disk as well; 0: DefaultCache.
	Cache int64
	// JournalFileSize bounds a journal file and a pack, in bytes; 0: journal.DefaultFileSize, less on a small disk.
	JournalFileSize int64
	// LargeMessage is the size from which on other queues do not wait while a message is written, in bytes; 0: journal.DefaultLarge.
	LargeMessage int
	// Format is the version of the format that new files are written in (package record), unless there are files in a newer one;
	// 0: the newest, with packs. See Upgrade and UsePacks.
	Format int
	// Passive: nothing is moved, converted or scrubbed in the background. That suits a store that is read once.
	Passive bool
	// JournalFiles is the journal's share of the disk, in files besides the one that is written; 0: 4.
	JournalFiles int
	// Burst is to how many bytes the journal may grow beyond that during a burst, in a store without packs; 0: not at all.
	Burst int64
	// ScrubEvery is how often every file is read to find out whether it is still whole; 0: a day.
	ScrubEvery time.Duration
	Log        *slog.Logger
	// OnFatal is called once, from a goroutine of the store, after a write or sync failed: the node must stop. It must
	// not block and must not call Close. Every change of every queue fails with backingqueue.ErrFatal from then on.
	OnFatal func(error)
	// OnLow is called when less is free on the disk than SetLow says, or a message was refused for lack of room, perhaps repeatedly; nil:
	// nobody wants to know. It must not block.
	OnLow func()
	// OnFlood is called when Flooded has begun to hold, perhaps repeatedly; nil: nobody wants to know. It must not block.
	OnFlood func()
	// OnSynced is that of journal.Options.
	OnSynced func(took time.Duration, bytes int)
}

// cachedFiles is how many files with messages are open at most, besides those of the journal.
const cachedFiles = 64

// ErrFormat: the directory was written by a newer build, whose format this one does not know. Nothing was changed.
var ErrFormat = errors.New("data directory has a newer format")

// Store keeps a node's queues in a directory. Make one with Open. Its methods may be called from any goroutine.
type Store struct {
	o      Options
	fs     *vfs.Descriptors
	log    *slog.Logger
	lock   io.Closer
	j      *journal.Journal
	packs  *pack.Set
	opened time.Time

	mu     sync.Mutex
	queues map[backingqueue.ID]*queue
	closed bool

	ram    atomic.Int64 // bytes of messages in memory, with what holding them costs
	cached atomic.Int64 // of these, the disk has so many as well, or will have them with the next commit
	// published says that a master has taken a publish since the last commit.
	published atomic.Bool
	ahead     readAhead

	owner     journal.Ownership // tells this store's files from those of others
	format    atomic.Int32      // version of the format of new files
	layout    int               // what FORMAT says; inside work
	mayPack   atomic.Bool       // UsePacks was called
	packing   atomic.Bool       // the store uses packs; it changes inside work
	converted bool              // no queue has segments any more; inside work
	manifest  manifest
	space     space
	cover     cover
	complete  completeness
	budget    atomic.Int64 // what message bodies in memory are kept to
	work      vfs.DiskLock // one mover of records at a time: the janitor, SetAside, recovery
	paging    vfs.DiskLock // one writer of transient messages at a time; inside work
	chores    chores
	burst     burst
	pace      pace
	stuck     journal.FileInfo              // the journal file that found no room when it was to go, with the size that it needed; inside work
	stuckAt   time.Time                     // since when no file has found room; inside work
	undone    atomic.Bool                   // the janitor found no room
	tendC     chan struct{}                 // wakes the janitor
	pageC     chan struct{}                 // wakes the pager
	calm      atomic.Pointer[chan struct{}] // nil: no flood
	stopping  atomic.Bool
	end       chan struct{}  // closed when stopping is set
	helpers   sync.WaitGroup // janitor, pager and scrubber

	deletedMoves *moveGroup // the deleted queues that are being moved into quarantine
	growingSets  sync.Map   // by name, the asideCount that a set will have when all messages of its deleted queue are in it
	asideMu      sync.Mutex
	asideUsed    map[string]bool // sets that are being read (salvage.go) or filled (aside_move.go)
}

// Open opens the store in o.Dir and recovers every queue in it. vfs.ErrLocked if another process has it open, ErrFormat if
// a newer build wrote it. It takes time in proportion to what is alive, not to what ever was.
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
		tendC: make(chan struct{}, 1), pageC: make(chan struct{}, 1), end: make(chan struct{}),
		ahead: readAhead{pool: o.Pools.ReadAhead}, deletedMoves: newMoveGroup(),
	}
	s.fs = vfs.NewDescriptors(o.FS, cachedFiles, func(err error) {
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
	return nil
}

// Upgrade has new files written in the newest format. Builds that know only the one before cannot open the store any more.
func (s *Store) Upgrade() {
	if s.format.Swap(record.Version2) != record.Version2 {
		s.j.Rotate(record.Version2)
	}
}

// UsePacks has the store keep old messages in packs, and convert its segments in the background. It does not wait for the disk. Builds
// that know no packs cannot open the store afterwards.
func (s *Store) UsePacks() {
	s.Upgrade()
	if !s.mayPack.Swap(true) {
		s.kick(s.tendC)
	}
}

func (s *Store) version() int { return int(s.format.Load()) }

func (s *Store) queueDir(id backingqueue.ID) string {
	return s.dir("queues", strconv.FormatUint(uint64(id), 10))
}

// kick wakes a helper without waiting for it.
func (s *Store) kick(c chan struct{}) {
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

func (s *Store) open(id backingqueue.ID, o backingqueue.Options) (*handle, backingqueue.Recovery, error) {
	if err := s.makeRoom(id); err != nil {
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
	fresh := !q.durable
	rec := backingqueue.Recovery{
		Found: !fresh, Damaged: q.damaged != "" || q.lost != nil, Detail: q.damaged, Lost: q.lostCount(), More: q.more,
	}
	h, err := q.open(o, fresh)
	if err != nil {
		return nil, backingqueue.Recovery{}, err
	}
	s.queues[id] = q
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
		q.shut()
	}
	s.ahead.dropAll()
	s.fs.StopWaiting()
	err := s.j.Flush()
	s.stop()
	err = errors.Join(err, s.j.Close(), s.packs.Close())
	for _, q := range qs {
		err = errors.Join(err, q.segs.Close(), q.spill.Close())
	}
	s.dropCover()
	return errors.Join(err, s.lock.Close())
}
