package store

import (
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"sync"

	"golang.org/x/sync/errgroup"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/journal"
	"warren/dataplane/storage/record"
)

// recovery is the state of a start while it rebuilds the queues from disk. The journal is read twice. The first reading (survey) finds each
// queue's newest State. The second reading replays all records, and recovery is its journal.Visitor.
type recovery struct {
	s       *Store
	queues  map[backingqueue.ID]*queueRecovery
	deleted map[backingqueue.ID]int // for each ID, how many deletion records the journal has
	newest  uint32                  // ID of the newest journal file at the start
	damages []journal.Damage
	unknown bool   // the journal has lost records, and it is not known which
	gap     string // the path of the last journal file so far that has lost unknown records

	manifest   record.Manifest // the newest list of packs in the journal
	oldest     uint32          // the oldest journal file that must exist; 0 if unknown
	packDamage string          // description of the last damaged pack

	mu      sync.Mutex
	damaged bool // a segment or a pack is damaged, or files are missing that damages does not list
}

// queueRecovery is one queue while it is rebuilt.
type queueRecovery struct {
	r        *recovery
	q        *queue
	state    record.State // the queue's newest State in the journal
	hasState bool         // the journal has a State of the queue
	dir      bool         // the queue has a directory in queues/
	what     string       // what is damaged, for the log; empty: nothing
	more     bool         // more may be lost than the positions that are known as lost
	begun    bool         // a record was replayed
	gap      string       // A journal file that has lost unknown records, perhaps of this queue; see replay.go.
}

// start rebuilds the queues from the disk and starts the store's goroutines.
func (s *Store) start() error {
	r := &recovery{s: s, queues: map[backingqueue.ID]*queueRecovery{}, deleted: map[backingqueue.ID]int{}}
	j, damages, err := journal.Load(journal.Options{
		FS: s.fs, Dir: s.dir("journal"), Digests: s.dir("digests"), FileSize: s.o.JournalFileSize, Version: s.o.Format, Log: s.log,
		Ownership: s.owner, PageCacheIntact: s.pageCacheIntact(), OnFatal: s.o.OnFatal, OnCommit: s.committed, MakeRoom: s.makeRoomFor, SpareBytes: s.space.left.Load,
		LargeEntrySize: s.o.LargeMessage, OnSynced: s.o.OnSynced,
		KeepCached: s.keepInPageCache, BeforeCommit: s.shelf.BeforeCommit,
	}, survey{r})
	if err != nil {
		return err
	}
	s.j, r.damages = j, damages
	s.format.Store(int32(j.Version()))
	for _, f := range j.Files() {
		r.newest = f.ID
	}
	r.checkOldest()
	if err := errors.Join(r.checkComplete(), s.listAside()); err != nil {
		return errors.Join(err, r.close())
	}
	if err := r.run(); err != nil {
		return errors.Join(err, r.close())
	}
	s.shelf.Recovered(s.IDs(), func(id backingqueue.ID, seq uint64) bool {
		q := s.queues[id]
		if q == nil {
			return false
		}
		_, held := q.idx.get(seq)
		return held
	})
	j.Start()
	if err := r.finish(); err != nil {
		return errors.Join(err, j.Close(), r.closeFiles())
	}
	s.noteBoot()
	s.startHelpers()
	s.signal(s.wakeJanitor)
	return nil
}

// bootFile names the file that records the machine's boot ID at the time the store was last opened.
const bootFile = "BOOT"

// pageCacheIntact reports whether the kernel has kept all that the last process wrote, because the machine has not restarted since the
// store was last opened. If so, no power failure can have torn a write.
func (s *Store) pageCacheIntact() bool {
	boot := vfs.BootIDOf(s.fs)
	was, err := vfs.ReadFile(s.fs, s.dir(bootFile))
	return err == nil && boot != "" && string(was) == boot
}

// noteBoot records the machine's boot ID, after recovery has cut whatever a power failure had torn. A failure is only logged: the next
// start then assumes that the power may have failed.
func (s *Store) noteBoot() {
	if s.pageCacheIntact() {
		return
	}
	if err := vfs.ReplaceFile(s.fs, s.dir(bootFile), []byte(vfs.BootIDOf(s.fs))); err != nil {
		s.log.Warn("could not record the boot ID", "error", err)
	}
}

// committed is called by the journal after each commit. It wakes the janitor if a new file was begun, and the pager if memory holds too
// much. It also trims the cover.
func (s *Store) committed(rotated bool) {
	if rotated {
		s.burst.turn()
		s.signal(s.wakeJanitor)
	}
	if s.hasTooMuchInMemory() {
		s.signal(s.wakePager)
	}
	s.trimCoverIfShort()
}

// run rebuilds the queues after the journal's first reading (survey). It loads the segments and the packs, replays the journal on top of
// them, and hands the queues to the store.
func (r *recovery) run() error {
	for _, d := range r.damages {
		r.s.log.Error("a journal file "+d.What, "file", r.s.j.Path(d.File))
		// A foreign file was not written here under this name.
		if d.Foreign {
			if err := r.s.moveAside(r.s.j.Path(d.File)); err != nil {
				return err
			}
		}
	}
	if err := r.loadSegments(); err != nil {
		return err
	}
	if err := r.loadPacks(); err != nil {
		return err
	}
	if err := r.s.j.Replay(r); err != nil {
		return fmt.Errorf("replay the journal: %w", err)
	}
	for id, rq := range r.queues {
		rq.end()
		if rq.q.damaged != "" {
			r.s.log.Error("copy of a queue is damaged", append([]any{"queue", uint64(id), "detail", rq.q.damaged}, rq.q.losses()...)...)
		}
		r.s.queues[id] = rq.q
		r.s.requestCleanup(rq.q)
	}
	return nil
}

func (r *recovery) close() error {
	return errors.Join(r.s.j.Abandon(), r.closeFiles())
}

func (r *recovery) closeFiles() error {
	err := r.s.packs.Close()
	for _, rq := range r.queues {
		err = errors.Join(err, rq.q.segs.Close())
	}
	return err
}

// finish runs once the journal can be written. It deletes the old quarantined files that belong to no known queue, and switches the store
// to packs if that is due. If recovery has met damage, finish records the losses and retires the old journal files, so that the next start
// does not meet the damage again. On a full disk that is left to the next start.
func (r *recovery) finish() error {
	s := r.s
	s.work.Lock()
	defer s.work.Unlock()
	s.sweepAside()
	if err := s.raiseLayout(); err != nil && !noRoom(err) { // without room, the janitor tries again
		return err
	}
	if len(r.damages) == 0 && !r.damaged {
		return nil
	}
	if err := r.logStates(); err != nil {
		return s.leaveDamageIfFull(err)
	}
	s.damagedJournal = &damagedJournal{newest: r.newest, damages: r.damages}
	if !s.packing.Load() {
		return nil // The janitor retires the files once packs are allowed.
	}
	return s.retireDamaged()
}

// logStates logs every queue's State, with its losses, and waits until the States are durable.
func (r *recovery) logStates() error {
	for _, rq := range r.queues {
		rq.q.mu.Lock()
		err := rq.q.putState()
		rq.q.mu.Unlock()
		if err != nil {
			return err
		}
	}
	return r.s.j.Flush()
}

// damagedJournal is the journal that a start has found, if that start has met damage.
type damagedJournal struct {
	newest  uint32 // ID of the newest file
	damages []journal.Damage
}

// retireDamaged makes one attempt to get rid of Store.damagedJournal, if there is one. The store must use packs.
func (s *Store) retireDamaged() error {
	found := s.damagedJournal
	if found == nil {
		return nil
	}
	s.damagedJournal = nil
	return s.leaveDamageIfFull(found.retire(s))
}

// retire logs the manifest, retires all journal files that the start has found, and removes the digests of the lost ones.
func (d *damagedJournal) retire(s *Store) error {
	if err := s.commitManifest(nil); err != nil {
		return err
	}
	for _, f := range s.j.Files() {
		if f.ID > d.newest {
			break
		}
		if err := s.retire(f); err != nil {
			return err
		}
	}
	for _, damage := range d.damages {
		if err := s.j.RemoveDigest(damage.File); err != nil {
			return err
		}
	}
	return nil
}

// leaveDamageIfFull turns a lack of disk space into a warning, and returns any other error.
func (s *Store) leaveDamageIfFull(err error) error {
	if noRoom(err) {
		s.log.Warn("disk full: damaged files are set aside at the next start", "error", err)
		return nil
	}
	return err
}

// get returns the queue that is being rebuilt under an ID, and creates it at the first call.
func (r *recovery) get(id backingqueue.ID) *queueRecovery {
	rq := r.queues[id]
	if rq == nil {
		rq = &queueRecovery{r: r, q: newQueue(r.s, id)}
		rq.q.durable = true
		r.queues[id] = rq
	}
	return rq
}

// survey is the journal.Visitor of the first reading. It collects the newest State of each queue, the deletions of queues, and the
// manifest.
type survey struct{ r *recovery }

// Record implements journal.Visitor.
func (v survey) Record(pos journal.Pos, payload []byte) error {
	r := v.r
	if t := record.Type(payload[0]); t != record.TypeState && t != record.TypeDelete && !isStoreRecord(t) {
		return nil
	}
	rec, err := record.Decode(payload)
	if err != nil {
		return err
	}
	switch rec.Type {
	case record.TypeManifest:
		r.manifest, r.s.manifest.at = *rec.Manifest, pos
	case record.TypeOldest:
		r.oldest = uint32(rec.At)
	case record.TypeDelete:
		r.deleted[rec.Queue]++
		delete(r.queues, rec.Queue)
	default:
		rq := r.get(rec.Queue)
		rec.State.Meta = nil // it aliases a buffer, and is not needed here
		rq.state, rq.hasState = rec.State, true
	}
	return nil
}

// isStoreRecord says whether records of a type belong to no queue.
func isStoreRecord(t record.Type) bool { return t == record.TypeManifest || t == record.TypeOldest }

// Lost implements journal.Visitor.
func (v survey) Lost(uint32, record.Op) error { return nil }

// Unknown implements journal.Visitor.
func (v survey) Unknown(uint32) { v.r.unknown = true }

// dead reports whether the journal ends with the queue deleted. If the queue was created again instead, its directory has nothing of the
// deleted one, because Open clears that first.
func (r *recovery) dead(id backingqueue.ID) bool {
	return r.deleted[id] > 0 && r.queues[id] == nil
}

// loadSegments reads the segments of every queue that has some, several queues at once.
func (r *recovery) loadSegments() error {
	names, err := r.s.fs.ReadDir(r.s.dir("queues"))
	if err != nil {
		return fmt.Errorf("list the queues: %w", err)
	}
	for _, name := range names {
		id, err := strconv.ParseUint(name, 10, 64)
		switch {
		case err != nil:
			r.s.log.Warn("unknown name among the queues' directories", "file", r.s.dir("queues", name))
		case r.dead(backingqueue.ID(id)):
			// The removal must be durable, because the journal will forget that the queue was deleted.
			if err := errors.Join(r.s.fs.RemoveAll(r.s.dir("queues", name)), r.s.fs.SyncDir(r.s.dir("queues"))); err != nil {
				return fmt.Errorf("remove the segments of deleted queue %d: %w", id, err)
			}
		default:
			r.get(backingqueue.ID(id)).dir = true
		}
	}
	var g errgroup.Group
	g.SetLimit(runtime.GOMAXPROCS(0))
	for id, rq := range r.queues {
		if !rq.dir && len(rq.state.Segments) == 0 {
			continue
		}
		g.Go(func() error {
			if err := rq.q.segs.Load(rq.state, rq.hasState, rq); err != nil {
				return fmt.Errorf("recover queue %d: %w", id, err)
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for id, rq := range r.queues {
		if !rq.hasState && len(rq.q.segs.Files()) == 0 {
			delete(r.queues, id) // its directory had only transient messages
		}
	}
	return nil
}
