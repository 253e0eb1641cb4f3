package store

import (
	"cmp"
	"errors"
	"io/fs"
	"math"
	"slices"

	"warren/dataplane/storage/journal"
	"warren/dataplane/storage/pack"
	"warren/dataplane/storage/record"
)

// To retire a journal file is to take it out of the journal and keep its live messages. Retiring logs the queues' States and the manifest
// of packs again. So it happens only if the journal is restateShare times as large as those records, or restateShareTight times on a nearly
// full disk.
const (
	restateShare      = 8
	restateShareTight = 2
)

// relocateBatch is how many entries are visited at a time under a queue's lock, so that the queue's owner does not wait long for the lock.
const relocateBatch = 1024

// wholeFile describes the damage of a missing file: one hole that covers all of it.
var wholeFile = []record.Hole{{To: math.MaxInt64}}

// keptFiles returns how many complete files stay in the journal, which a start has to read. The rest of Options.JournalFiles is the dead
// space that the packs may have (pack.Policy.Slack).
func (s *Store) keptFiles() int { return (s.o.JournalFiles-1)/4 + 1 }

// retireDue retires the journal files that are too old. While the disk has little room, that can include the current one.
func (s *Store) retireDue() (worked bool, err error) {
	keep, share := s.keptFiles(), int64(restateShare)
	if s.space.nearAlarm.Load() {
		keep, share = 0, restateShareTight
		if len(s.j.ClosedFiles()) == 0 && s.worthCompacting() {
			// RotateAndFlush completes the current file, so that it can be retired.
			if err := s.j.RotateAndFlush(); err != nil {
				return false, err
			}
		}
	}
	complete := s.j.ClosedFiles()
	for _, f := range complete[:max(0, len(complete)-keep)] {
		if s.stopping.Load() || s.journalSize() < share*s.restatedSize() {
			break
		}
		if err := s.retire(f); err != nil {
			return false, err
		}
		worked = true
	}
	if !worked {
		return false, nil
	}
	return true, s.measureIfTight()
}

// deletesAtOnce reports whether files should be deleted at once instead of gradually, because their space is needed or the janitor has fallen
// behind.
func (s *Store) deletesAtOnce() bool {
	return s.space.nearAlarm.Load() || len(s.j.ClosedFiles()) > s.keptFiles()+1
}

func (s *Store) journalSize() (size int64) {
	for _, f := range s.j.Files() {
		size += f.Size
	}
	return size
}

// restatedSize is how many bytes are logged again while all files of the journal are retired once.
func (s *Store) restatedSize() int64 {
	size := int64(s.manifest.at.Size)
	for _, q := range s.all() {
		q.mu.Lock()
		size += int64(q.stateSize)
		q.mu.Unlock()
	}
	s.space.restated.Store(size)
	return size
}

// retire takes the oldest file out of the journal. The file becomes a pack if it has live messages, and is deleted otherwise. Its content
// is neither read nor copied. The store must use packs.
func (s *Store) retire(f journal.FileInfo) error {
	if err := s.j.Full(); err != nil {
		return err
	}
	queues := s.all()
	slices.SortFunc(queues, func(a, b *queue) int { return cmp.Compare(a.id, b.id) })
	alive := &record.Locations{}
	for _, q := range queues {
		q.addAlive(alive, f.ID)
	}
	if err := s.relogNewestRecords(f.ID, queues); err != nil {
		return err
	}
	if alive.Len() == 0 {
		return s.dropJournalFile(f.ID, f.Size)
	}
	err := s.j.HandOver(f.ID, func(path string, frames record.Frames, damaged bool) error {
		id, err := s.packs.Adopt(path, frames, f.Size, alive)
		if err != nil {
			return err
		}
		if damaged {
			s.packs.MarkDamaged(id)
		}
		s.relocate(id, alive, func(_ *queue, file uint32) bool { return file == f.ID })
		// A purge that is meant to end a disk alarm may have removed messages from this file. During an alarm (space.missing is above 0),
		// the file's dead bytes therefore justify copying the pack, if there are enough of them.
		if s.space.missing.Load() > 0 && f.Size-f.LiveBytes >= minJournalGain {
			s.packs.CountGarbageAsRemoved(id)
		}
		return nil
	})
	// If the file has vanished, its messages are recorded as lost. The next attempt then finds nothing alive in the file.
	if errors.Is(err, fs.ErrNotExist) && s.j.IsFileMissing(f.ID) {
		return s.dropDamagedIn(f.ID, wholeFile, queues)
	} else if err != nil {
		return err
	}
	return s.commitManifest(nil)
}

// relogNewestRecords makes the oldest journal file dispensable, apart from its messages. It logs again the States and the manifest whose newest
// records are in that file, and waits until they are durable. The wait also covers the removals of the messages that the caller has just
// found dead.
func (s *Store) relogNewestRecords(file uint32, queues []*queue) error {
	if err := s.relogStates(queues, file); err != nil {
		return err
	}
	if s.manifest.at.File <= file {
		if err := s.putManifest(nil); err != nil {
			return err
		}
	}
	if err := s.putOldest(file); err != nil { // logs which file is the oldest now, so that a start notices lost files
		return err
	}
	return s.j.Flush()
}

// relogStates logs a new State for each durable queue whose newest State is not exact, or stands in the given journal file or an older one.
func (s *Store) relogStates(queues []*queue, file uint32) (err error) {
	for _, q := range queues {
		q.mu.Lock()
		if q.durable && !q.gone && (q.stateFile <= file || !q.stateExact) {
			err = q.putState()
		}
		q.mu.Unlock()
		if err != nil {
			return err
		}
	}
	return nil
}

// span bounds the positions of the messages that a queue has put into one journal file.
type span struct {
	file        uint32
	first, last uint64
}

// noteJournaled records that the message seq is in a journal file, so that retiring the file has to search only a range of the index. A
// queue's records go to ever newer files. Spans of files that have left the journal are dropped.
func (q *queue) noteJournaled(file uint32, seq uint64) {
	if n := len(q.spans); n > 0 && q.spans[n-1].file == file {
		s := &q.spans[n-1]
		s.first, s.last = min(s.first, seq), max(s.last, seq)
		return
	}
	q.spans = slices.DeleteFunc(q.spans, func(s span) bool { return !q.st.j.Has(s.file) })
	q.spans = append(q.spans, span{file, seq, seq})
}

// addAlive lists the messages that the queue holds in a complete journal file.
func (q *queue) addAlive(alive *record.Locations, file uint32) {
	q.mu.Lock()
	defer q.mu.Unlock()
	within := span{first: math.MaxUint64}
	for _, s := range q.spans {
		if s.file == file {
			within.first, within.last = min(within.first, s.first), max(within.last, s.last)
		}
	}
	visited := 0
	for seq, ok := q.idx.next(within.first); ok && seq <= within.last && !q.gone; seq, ok = q.idx.next(seq + 1) {
		c, bit, _ := q.idx.at(seq) // the chunk of the index that has seq, and the place in it
		if it := c.item(bit); it.file == file {
			ref, number := c.origin(bit)
			alive.Add(record.Location{
				Queue: q.id, Seq: seq, Ref: ref, Number: number, Off: it.off, Size: it.size, Body: it.body, Priority: it.priority,
			})
		}
		visited++
		if visited%relocateBatch == 0 { // let the queue's owner have the lock
			q.mu.Unlock()
			q.mu.Lock()
		}
	}
}

// eachLocked calls visit for each location whose queue still exists, under that queue's lock. The lock is released after every relocateBatch
// locations, and the records that visit has freed are reported then.
func (s *Store) eachLocked(locations *record.Locations, visit func(q *queue, l record.Location)) {
	c := locations.Cursor()
	for more := c.Next(); more; {
		id := c.Queue
		q := s.lookup(id)
		if q == nil {
			for more && c.Queue == id {
				more = c.Next()
			}
			continue
		}
		q.mu.Lock()
		for visited := 0; more && c.Queue == id && visited < relocateBatch; visited++ {
			visit(q, c.Location)
			more = c.Next()
		}
		q.flushFreed()
		q.mu.Unlock()
	}
}

// relocate points the queues' indexes to a new pack, except for messages that have left their old files meanwhile. The old files take no
// more records, so a message that a queue still has in one of them is the message that locations lists.
func (s *Store) relocate(newPack uint32, locations *record.Locations, isOld func(q *queue, file uint32) bool) {
	s.eachLocked(locations, func(q *queue, l record.Location) {
		if it, ok := q.idx.get(l.Seq); ok && isOld(q, it.file) {
			s.packs.AddLive(newPack, int64(l.Size))
			q.move(l.Seq, slot{file: newPack, off: l.Off, size: l.Size, body: l.Body})
			q.free(it.slot, pack.AtOnce)
		}
	})
}
