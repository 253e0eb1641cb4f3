package store

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
	"warren/dataplane/storage/segment"
)

// SetPartAside quarantines some entries of a queue, which may be open. It writes them as segment files to a new set, a directory in aside/
// that is kept as long as those of SetAside. It returns when the set is durable, and may iterate over entries more than once.
//
// The caller removes the entries from the queue afterwards. If that fails, they exist twice but are never lost. On a disk without room for
// a copy, each entry is removed from the queue as soon as it is in the set.
func (s *Store) SetPartAside(id backingqueue.ID, l Label, entries iter.Seq2[backingqueue.Entry, error]) (path string, err error) {
	if path, err = s.setPartAside(id, l, entries); err != nil {
		return "", fmt.Errorf("set part of queue %d aside: %w", id, err)
	}
	return path, nil
}

// setPartAside copies the entries at once if the disk has room to spare, or if the store does not have the queue or does not use packs.
// Otherwise it moves them in steps.
func (s *Store) setPartAside(id backingqueue.ID, l Label, entries iter.Seq2[backingqueue.Entry, error]) (to string, err error) {
	q := s.lookup(id)
	if q == nil || !s.packing.Load() {
		return s.copyPart(id, l, entries)
	}
	m := &asideMover{s: s, q: q, label: l}
	defer m.end()
	size := q.storedBytes() // a part is not larger than its queue
	if s.isSmall(entries) {
		size = 0 // a small part is copied at once, even during a disk alarm
	}
	copied, err := m.tryAtOnce(size, func() (err error) {
		to, err = s.copyPart(id, l, entries)
		return err
	})
	if copied || err != nil {
		return to, err
	}
	if err := m.move(context.Background(), entries); err != nil {
		return "", err
	}
	return m.path, nil
}

// isSmall reports whether the entries take no more than smallCopy bytes. It ignores read errors, which the next iteration over the entries
// will meet.
func (s *Store) isSmall(entries iter.Seq2[backingqueue.Entry, error]) bool {
	var size int64
	for e := range entries {
		size += cost(&e)
		if size > s.smallCopy() {
			return false
		}
	}
	return true
}

// copyPart writes the entries to a new set, with the file NOTE that describes the set, and returns the set's path. The set is removed if
// writing fails.
func (s *Store) copyPart(id backingqueue.ID, l Label, entries iter.Seq2[backingqueue.Entry, error]) (string, error) {
	to := s.newSetPath(id)
	messages, bytes, err := s.writeEntries(to, id, entries)
	if err == nil {
		err = writeNote(s.fs, to, id, l, messages, bytes)
	}
	if err != nil {
		return "", errors.Join(err, s.fs.RemoveAll(to))
	}
	return to, s.fs.SyncDir(s.dir("aside"))
}

// asideOptions returns the options for the segment files of a set.
func (s *Store) asideOptions(dir string, id backingqueue.ID) segment.Options {
	return segment.Options{FS: s.fs.Cached(), Queue: id, Dir: dir, MaxSize: s.o.JournalFileSize, Version: s.version}
}

// writeEntries writes segments durably, and counts the messages and the bytes of their bodies.
func (s *Store) writeEntries(dir string, id backingqueue.ID, entries iter.Seq2[backingqueue.Entry, error]) (messages int, bytes int64, err error) {
	set := segment.New(s.asideOptions(dir, id))
	defer func() { err = errors.Join(err, set.Close()) }()
	for e, err := range entries {
		if err != nil {
			return 0, 0, err
		}
		if _, _, _, err := set.Append(entryHead(id, &e), e.Message.Body, e.Seq); err != nil {
			return 0, 0, err
		}
		messages, bytes = messages+1, bytes+int64(len(e.Message.Body))
	}
	if err := set.Commit(); err != nil {
		return 0, 0, err
	}
	return messages, bytes, nil
}

// entryHead is the payload of an entry for a segment, without the body.
func entryHead(id backingqueue.ID, e *backingqueue.Entry) []byte {
	return record.AppendEntry(record.Head(nil, record.TypeAppend, id, 0), e)
}
