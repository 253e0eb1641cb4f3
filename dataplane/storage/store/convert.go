package store

import (
	"errors"

	"warren/dataplane/storage/pack"
	"warren/dataplane/storage/record"
	"warren/dataplane/storage/segment"
)

// convertAtOnce is how many segments one step of the conversion takes at most, so that the janitor's other jobs get their turns.
//
// The janitor, which frees disk space in the background, converts a store from the older layout to the newer one in steps. In the older
// layout each queue has segment files of its own, and in the newer one all queues share files called packs.
const convertAtOnce = 256

// oldSegment is a segment that has yet to be converted.
type oldSegment struct {
	segment.Info
	q *queue
}

// convert does one step of the conversion from segments (files of one queue, the older layout) to packs (files that all queues share). It
// moves the messages of some segments to a pack, and deletes the segments. It needs disk space for one file.
func (s *Store) convert() (worked bool, err error) {
	if s.converted {
		return false, nil
	}
	queues := s.all()
	batch := s.nextSegments(queues)
	if len(batch) == 0 {
		s.converted = true
		return false, s.removeEmptyDirs()
	}
	// Segments also hold removals and delivered marks. Before the segments are deleted, each queue logs an exact State record in the
	// journal (s.j), which supersedes those removals and marks.
	if err := s.relogStates(queues, 0); err != nil {
		return false, err
	}
	if err := s.j.Flush(); err != nil {
		return false, err
	}
	if batch[0].Live > 0 { // a batch has only live segments or only dead ones
		if err := s.packSegments(batch); err != nil {
			return false, err
		}
	}
	return true, s.dropSegments(batch)
}

// nextSegments chooses the segments for the next step of the conversion. A segment is dead if all its messages are removed, and otherwise
// live. nextSegments returns only dead segments if there are any, since they need no room. Otherwise it returns live segments that fit into
// one pack, and at least one.
func (s *Store) nextSegments(queues []*queue) []oldSegment {
	var dead, alive []oldSegment
	room := s.policy().MaxStepBytes
	for _, q := range queues {
		for _, f := range q.segs.Files() {
			switch {
			case f.Live == 0 && len(dead) < convertAtOnce:
				dead = append(dead, oldSegment{f, q})
			case len(alive) == 0, f.Size <= room && len(alive) < convertAtOnce:
				alive = append(alive, oldSegment{f, q})
				room -= f.Size
			}
		}
	}
	if len(dead) > 0 {
		return dead
	}
	return alive
}

// packSegments copies the live messages of some segments to a new pack, and lists the pack in the manifest.
func (s *Store) packSegments(batch []oldSegment) error {
	var estimate, total int64
	for _, g := range batch {
		estimate += g.Size * int64(g.Live) / int64(g.Entries)
		total += g.Size
	}
	// promisePack reserves disk space for the pack, until endMove. A copy that frees more than a quarter of the segments' size may also use
	// the space that is kept back from messages.
	if err := s.promisePack(estimate, 4*estimate < 3*total); err != nil {
		return err
	}
	defer s.endMove()
	type ownedFile struct {
		q    *queue
		file uint32
	}
	converted := map[ownedFile]bool{}
	fill := func(w *pack.Writer) error {
		for _, g := range batch {
			converted[ownedFile{g.q, g.ID}] = true
			if err := s.copySegment(w, g); err != nil {
				return err
			}
		}
		return nil
	}
	// writePack then points the queues' indexes to the new pack, for the messages that are still in the converted segments.
	if err := s.writePack(fill, func(q *queue, file uint32) bool { return converted[ownedFile{q, file}] }); err != nil {
		return err
	}
	return s.commitManifest(nil)
}

// copySegment adds the live messages of a segment to a pack. Damaged messages are dropped from their queue and recorded as lost.
func (s *Store) copySegment(w *pack.Writer, g oldSegment) error {
	holes, err := g.q.segs.Scan(g.ID, func(off int64, size int, payload []byte) error {
		rec, err := record.DecodeForIndex(payload)
		isEntry := rec.Type == record.TypeAppend || rec.Type == record.TypeInsert
		if err != nil || rec.Queue != g.q.id || !isEntry {
			return err
		}
		if _, _, ok := g.q.holdsRecordAt(rec.Entry.Seq, g.ID, uint32(off)); ok {
			w.Add(record.Locate(&rec, off, size), payload)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return s.dropDamagedIn(g.ID, holes, []*queue{g.q})
}

// dropSegments deletes segments whose messages are removed or in packs. Each queue first logs a State without its segments, so that a start
// does not miss the files.
func (s *Store) dropSegments(batch []oldSegment) (err error) {
	var releases []func(unlink bool) error
	for i, g := range batch {
		g.q.mu.Lock()
		releases = append(releases, g.q.segs.Detach(g.ID))
		if last := i+1 == len(batch) || batch[i+1].q != g.q; last && !g.q.gone {
			err = errors.Join(err, g.q.putState())
		}
		g.q.mu.Unlock()
	}
	err = errors.Join(err, s.j.Flush())
	logged := err == nil // If the States are not durable, the files stay, and the next start deletes them.
	for _, release := range releases {
		err = errors.Join(err, release(logged))
	}
	return err
}

// removeEmptyDirs removes the directories that the segments have left.
func (s *Store) removeEmptyDirs() error {
	names, err := s.fs.ReadDir(s.dir("queues"))
	for _, name := range names {
		if s.stopping.Load() {
			break
		}
		s.paging.Lock()
		_ = s.fs.Remove(s.dir("queues", name)) // Removal fails, as intended, if the directory has transient messages.
		s.paging.Unlock()
	}
	return err
}
