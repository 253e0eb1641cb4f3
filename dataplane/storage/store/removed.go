package store

import (
	"errors"
	"io"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
	"warren/dataplane/storage/removed"
	"warren/metadata/base/clock"
)

// This file connects the store to its shelf of removed messages (package removed). The store tells the shelf where removed messages lie,
// offers it the files that it would delete, and takes the space back before the disk gets near its alarm.

// Removed returns the node's removed messages.
func (s *Store) Removed() *removed.Shelf { return s.shelf }

// KeepRemoved makes the store keep removed messages from the time now on. Only the first call has an effect, and it does not wait for the
// disk. Release 0.8 would never delete what is kept.
func (s *Store) KeepRemoved(settings removed.Settings, now clock.Even) {
	if s.o.Passive || !s.shelf.Start(settings, now) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.helpers.Go(func() { s.shelf.Tend(s.end) })
	}
}

func (s *Store) openShelf() {
	s.shelf = removed.Open(removed.Options{
		FS: s.fs, Dir: s.dir("removed"), StoreDir: s.dir("journal"), Log: s.log, FileSize: s.o.JournalFileSize,
		OpenLive:     s.openByKey,
		LiveKeys:     s.liveKeys,
		MakeRoom:     s.MakeRoom,
		FlushJournal: func() error { return s.j.Flush() },
		Discard:      func(path string, size int64, hurry bool) error { return s.j.Discard(path, size, hurry) },
		Room:         func() int64 { return max(0, s.roomAboveAlarm()) },
		Memory:       s.memoryForKept,
	})
}

// RemoveAndKeep implements backingqueue.Queue.
func (h *handle) RemoveAndKeep(rs []backingqueue.Range, r backingqueue.Removal) (backingqueue.LSN, error) {
	return h.remove(rs, h.q.st.shelf.Record(h.q.id, r))
}

// NoteKeeping implements backingqueue.Queue.
func (h *handle) NoteKeeping(k backingqueue.Keeping) {
	h.q.mu.Lock()
	defer h.q.mu.Unlock()
	if !h.closed && h.q.durable {
		h.q.st.shelf.NoteKeeping(h.q.id, k)
	}
}

// noteRemoved takes the notes of the persistent messages in the ranges. The caller holds the queue's lock, and releases the messages next,
// so the janitor cannot find a file dead before the file has its notes.
func (q *queue) noteRemoved(rs []backingqueue.Range, notes *removed.Recorder) {
	var file uint32
	var key record.Key
	for _, r := range rs {
		for seq, ok := q.idx.next(r.First); ok && seq <= r.Last; seq, ok = q.idx.next(seq + 1) {
			it, _ := q.idx.get(seq)
			if !it.persistent {
				continue
			}
			if it.file != file {
				file, key = it.file, q.st.keyOf(it.file)
			}
			notes.Add(key, record.Location{Seq: seq, Off: it.off, Size: it.size, Body: it.body})
		}
	}
	notes.Flush()
}

// keyOf returns the key of a journal file or pack, and the zero key for any other file.
func (s *Store) keyOf(file uint32) record.Key {
	if p, ok := s.packs.Info(file); ok {
		return p.Key
	}
	return s.j.KeyOf(file)
}

// liveFile reads a journal file or a pack.
type liveFile struct {
	id   uint32
	read func(id uint32, b []byte, off int64) (int, record.Frames, error)
}

func (f liveFile) ReadAt(b []byte, off int64) (int, error) {
	n, _, err := f.read(f.id, b, off)
	return n, err
}

// openByKey implements removed.Options.OpenLive. A journal file becomes a pack before it leaves the journal, so the journal is asked first.
func (s *Store) openByKey(key record.Key) io.ReaderAt {
	for _, f := range s.j.Files() {
		if s.j.KeyOf(f.ID) == key {
			return liveFile{f.ID, s.j.ReadAt}
		}
	}
	if id, ok := s.packs.WithKey(key); ok {
		return liveFile{id, s.packs.ReadAt}
	}
	return nil
}

func (s *Store) liveKeys() (keys []record.Key) {
	for _, f := range s.j.Files() {
		keys = append(keys, s.j.KeyOf(f.ID))
	}
	for _, p := range s.packs.Files() {
		keys = append(keys, p.Key)
	}
	return keys
}

// shelve offers a dead file to the shelf, and reports whether the shelf has taken it. Near the disk alarm, the space is needed more.
func (s *Store) shelve(path string, key record.Key, size int64) bool {
	if !s.shelf.Wants(key) {
		return false
	}
	// A measurement shows whether the files that were deleted before this one have made room.
	hasRoom := s.measureIfTight() == nil && s.roomAboveAlarm() >= s.tightMargin()
	return s.shelf.Take(path, key, size, hasRoom)
}

// IsNearAlarm reports whether the disk is so full that the store would delete a dead file although it has removed messages.
func (s *Store) IsNearAlarm() bool { return s.roomAboveAlarm() < s.tightMargin() }

// dropJournalFile takes the oldest file, which has no live message, out of the journal.
func (s *Store) dropJournalFile(id uint32, size int64) error {
	if !s.shelf.Wants(s.j.KeyOf(id)) {
		return s.j.Drop(id, s.deletesAtOnce())
	}
	return s.j.HandOver(id, func(path string, frames record.Frames, _ bool) error {
		var err error
		if s.shelve(path, frames.Key(), size) {
			err = s.fs.SyncDir(s.dir("journal"))
		} else {
			empty(s.fs, path)
			err = s.j.Discard(path, size, true)
		}
		if err != nil { // The cause is not wrapped, so that no caller goes on to the next file while this one may be on disk.
			return errors.New("drop a journal file: " + err.Error())
		}
		return nil
	})
}

// Obsolete implements pack.Loader.
func (p packLoader) Obsolete(of record.Pack) (taken bool) {
	s := p.r.s
	return s.shelve(s.packs.Path(of.ID), of.Key, of.Size)
}

// makeRoomOnShelf gives up removed messages if the disk would be near its alarm after a write of so many bytes. It frees one file more than
// is needed, so that the next writes do not get near the alarm again. It reports whether it has freed anything.
func (s *Store) makeRoomOnShelf(bytes int64) bool {
	lacking := bytes + s.tightMargin() - s.roomAboveAlarm()
	return s.shelf != nil && lacking > 0 && s.shelf.GiveUp(lacking+s.o.JournalFileSize) > 0
}

// shelvedBytes is the space that makeRoomOnShelf can free.
func (s *Store) shelvedBytes() int64 {
	if s.shelf == nil { // the store is being opened
		return 0
	}
	return s.shelf.Bytes()
}
