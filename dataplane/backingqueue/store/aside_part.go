package store

import (
	"errors"
	"fmt"
	"iter"
	"strconv"

	"warren/dataplane/backingqueue"
	"warren/dataplane/backingqueue/segment"
)

// SetPartAside keeps a copy of entries of a queue, which may be open, as segment files in a directory of aside/, for as long
// as what SetAside moves there. It returns when all is durable. The caller drops the entries afterwards; if it cannot, they
// are there twice, never lost.
func (s *Store) SetPartAside(id backingqueue.ID, l Label, entries iter.Seq2[backingqueue.Entry, error]) (path string, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("set part of queue %d aside: %w", id, err)
		}
	}()
	to := s.asidePath("queue-" + strconv.FormatUint(uint64(id), 10))
	messages, bytes, err := s.writeEntries(to, id, entries)
	if err != nil {
		return "", errors.Join(err, s.fs.RemoveAll(to))
	}
	if err := s.writeNote(to, id, l, messages, bytes); err != nil {
		return "", err
	}
	if err := s.fs.SyncDir(to); err != nil {
		return "", err
	}
	return to, s.fs.SyncDir(s.dir("aside"))
}

// writeEntries writes segments durably, and counts the messages and the bytes of their bodies.
func (s *Store) writeEntries(dir string, id backingqueue.ID, entries iter.Seq2[backingqueue.Entry, error]) (messages int, bytes int64, err error) {
	set := segment.New(segment.Options{FS: s.fs.Cached(), Queue: id, Dir: dir, MaxSize: s.o.JournalFileSize, Version: s.version})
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
