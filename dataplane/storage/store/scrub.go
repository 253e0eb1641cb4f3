package store

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/journal"
	"warren/dataplane/storage/record"
)

// A disk can silently lose data that nobody reads. So a background goroutine, the scrubber, reads every file regularly. A damaged message
// can then be fetched from another copy of its queue while there still is one.

// scrubStep is how many bytes the scrubber reads at once, and scrubPause is how long it pauses after each read. Together they limit it to 8
// MiB/s.
const (
	scrubStep  = 1 << 20
	scrubPause = time.Second / 8
)

// The file SCRUB records at which pack and at what time the scrubber continues. A start reads no pack, so on a node that restarts often,
// beginning anew each time would leave packs unchecked.
const (
	scrubProgressFile = "SCRUB"
	scrubLine         = "version 1, from pack %d, at %d\n"
	// scrubDelay is how long the scrubber waits after a start, to leave the disk to the starting node.
	scrubDelay = time.Minute
)

// scrubProgress reads SCRUB, and returns the pack at which the scrubber goes on and how long it waits first. Without a valid file, all
// packs are checked after scrubDelay.
func (s *Store) scrubProgress() (from uint32, wait time.Duration) {
	if len(s.packs.Files()) == 0 { // without packs, the start has just read every file
		return 0, s.o.ScrubEvery
	}
	var due int64
	b, _ := vfs.ReadFile(s.fs, s.dir(scrubProgressFile))
	if _, err := fmt.Sscanf(string(b), scrubLine, &from, &due); err != nil {
		from, due = 0, 0
	}
	return from, min(max(time.Until(time.Unix(due, 0)), scrubDelay), s.o.ScrubEvery)
}

// noteScrub records in SCRUB that the scrubber goes on at the pack from, after wait. A failure is only logged.
func (s *Store) noteScrub(from uint32, wait time.Duration) {
	if err := vfs.ReplaceFile(s.fs, s.dir(scrubProgressFile), fmt.Appendf(nil, scrubLine, from, time.Now().Add(wait).Unix())); err != nil {
		s.log.Debug("could not record how far the files are checked", "error", err)
	}
}

// scrub is the scrubber's main loop. It also deletes expired quarantined files.
func (s *Store) scrub() {
	from, wait := s.scrubProgress()
	for ; s.sleep(wait); from, wait = 0, s.o.ScrubEvery {
		s.sweepAside()
		if err := s.scrubFrom(from); err != nil && !s.stopping.Load() {
			s.log.Warn("could not check all files of the message store", "error", err)
		}
	}
}

// sleep waits for d, and returns false at once if the store is being closed.
func (s *Store) sleep(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-s.end:
		return false
	}
}

// scrubFrom checks every file once, except for the packs with IDs below pack: first the journal's files, then each queue's segments, then
// the packs.
func (s *Store) scrubFrom(pack uint32) (err error) {
	for _, f := range s.j.Files() {
		err = errors.Join(err, s.scrubFile(s.j.Path(f.ID), f.ID, s.all(), func() ([]record.Hole, error) {
			return s.j.Scan(f.ID, func(journal.Pos, []byte) error { return nil })
		}))
	}
	for _, q := range s.all() {
		for _, f := range q.segs.Files() {
			err = errors.Join(err, s.scrubFile(q.segs.Path(f.ID), f.ID, []*queue{q}, func() ([]record.Hole, error) {
				return q.segs.Scan(f.ID, func(int64, int, []byte) error { return nil })
			}))
		}
	}
	return errors.Join(err, s.scrubPacks(pack))
}

// scrubPacks checks the packs from the ID from on, and records its progress after each, so that a restart goes on there.
func (s *Store) scrubPacks(from uint32) (err error) {
	packs := s.packs.Files()
	for _, p := range packs {
		if p.ID < from {
			continue
		}
		err = errors.Join(err, s.scrubFile(s.packs.Path(p.ID), p.ID, nil, func() ([]record.Hole, error) { return nil, s.checkPack(p.Pack) }))
		if s.stopping.Load() {
			return err
		}
		s.noteScrub(p.ID+1, 0)
	}
	if len(packs) > 0 {
		s.noteScrub(0, s.o.ScrubEvery)
	}
	return err
}

// checkPack drops the damaged messages of a pack as lost, and has the janitor copy the intact messages out of a damaged pack. The caller
// holds Store.work.
func (s *Store) checkPack(p record.Pack) error {
	if !s.packs.Has(p.ID) {
		return nil
	}
	defer s.signal(s.wakeJanitor)
	fault, err := s.packs.Inspect(p)
	if err != nil {
		return err
	}
	if fault != "" {
		s.log.Error("a pack file "+fault, "file", s.packs.Path(p.ID))
		s.packs.MarkDamaged(p.ID)
	}
	source, err := s.liveMessages(p)
	if err != nil {
		return err
	}
	found := damage{}
	err = s.packs.Check(source, func(l record.Location, whole bool) {
		if !whole {
			found.add(p.ID, l)
		}
	})
	return errors.Join(err, s.dropAllDamaged(found))
}

// scrubFile checks one file. It first reads the file slowly into the page cache, without a lock. Then it calls scan under Store.work, and
// drops the queues' messages that lie in the damaged parts (holes). A file that was deleted meanwhile is not an error.
func (s *Store) scrubFile(path string, id uint32, queues []*queue, scan func() ([]record.Hole, error)) error {
	err := s.fetch(path)
	if (err == nil || errors.Is(err, fs.ErrNotExist)) && !s.stopping.Load() {
		s.work.Lock() // so that the janitor does not delete the file
		defer s.work.Unlock()
		var holes []record.Hole
		if holes, err = scan(); err == nil {
			err = s.dropDamagedIn(id, holes, queues)
		}
	}
	if errors.Is(err, fs.ErrNotExist) { // the file was deleted meanwhile
		return nil
	}
	if err != nil {
		return fmt.Errorf("check %s: %w", path, err)
	}
	return nil
}

// fetch drops a file from the page cache and reads it from the disk again, with a pause after each step. The check that follows then sees
// what the disk holds.
func (s *Store) fetch(path string) error {
	f, err := s.fs.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Uncache(); err != nil {
		return err
	}
	b := make([]byte, scrubStep)
	for off := int64(0); ; off += scrubStep {
		_, err := f.ReadAt(b, off)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil && !errors.Is(err, unix.EIO) { // the check finds the unreadable parts
			return err
		}
		if !s.sleep(scrubPause) {
			return nil
		}
	}
}
