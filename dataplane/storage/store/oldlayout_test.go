package store

import (
	"errors"
	"io/fs"
	"math"
	"os"
	"path"
	"testing"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/journal"
	"warren/dataplane/storage/record"
	"warren/metadata/base/must"
)

// This file writes the layout of segments as releases without packs did, so that tests can make such stores at will. Those releases also
// deleted and rewrote segments; testdata/segments is a store in which that has happened.

// retireToSegments copies the live messages of the oldest journal file to the segments of their queues, together with the removals and the
// delivered marks, and deletes the file. The caller holds Store.work.
func (s *Store) retireToSegments(f journal.FileInfo) error {
	copied := map[*queue][]journaledEntry{}
	_, err := s.j.Scan(f.ID, func(pos journal.Pos, payload []byte) error {
		rec, err := record.DecodeForIndex(payload)
		q := s.lookup(rec.Queue)
		if err != nil || q == nil {
			return err
		}
		switch rec.Type {
		case record.TypeAppend, record.TypeInsert:
			if from, ok := q.holdsRecordAt(rec.Entry.Seq, f.ID, pos.Off); ok {
				id, off, size, err := q.segs.Append(payload, nil, rec.Entry.Seq)
				copied[q] = append(copied[q], journaledEntry{rec.Entry.Seq, from, slot{file: id, off: off, size: size, body: from.body}})
				return err
			}
		case record.TypeRemove, record.TypeDelivered:
			return q.appendControl(rec.Type, rec.Ranges)
		case record.TypeTruncate:
			return q.appendControl(record.TypeRemove, []backingqueue.Range{{First: rec.At, Last: math.MaxUint64}})
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, q := range s.all() {
		if err := q.segs.Commit(); err != nil {
			return err
		}
		q.relocateToSegments(copied[q])
	}
	if err := s.relogStates(s.all(), math.MaxUint32); err != nil {
		return err
	}
	if err := s.j.Flush(); err != nil {
		return err
	}
	return s.j.Drop(f.ID, true)
}

// tend runs the janitor. In a store without packs, it then retires the journal files beyond Options.JournalFiles to segments.
func (s *Store) tend() error {
	err := s.runJanitor()
	s.work.Lock()
	defer s.work.Unlock()
	for err == nil && !s.packing.Load() && len(s.j.ClosedFiles()) > s.o.JournalFiles {
		err = s.retireToSegments(s.j.Files()[0])
	}
	return err
}

// savedSegments opens a copy of testdata/segments. Its queues 1 and 2 were given the messages 1 to 60, of which 3, 5, 6, 9 and those from
// 23 on were removed, and 2 and 22 were delivered. Queue 2 got message 6 back. The removals stand only in the last segment of each queue,
// to which they were copied from a segment that is deleted.
func savedSegments(t *testing.T) *rig {
	r := &rig{t: t, fs: memfs.New(), log: &logBuffer{}}
	saved := os.DirFS("testdata/segments")
	must.Succeed(r.t, fs.WalkDir(saved, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := fs.ReadFile(saved, name)
		return errors.Join(err, r.fs.MkdirAll(path.Dir("data/"+name)), vfs.WriteFile(r.fs, "data/"+name, content))
	}))
	r.o = Options{Dir: "data", FS: r.fs, Format: record.Version1}
	r.start()
	return r
}
