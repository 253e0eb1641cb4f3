package store

import (
	"cmp"
	"errors"
	"slices"

	"warren/dataplane/storage/pack"
	"warren/dataplane/storage/record"
	"warren/dataplane/storage/segment"
)

// convertAtOnce is how many segments one step of the conversion takes at most, so that the janitor's other jobs get their turns.
const convertAtOnce = 256

// oldSegment is a segment that has yet to be converted.
type oldSegment struct {
	segment.Info
	q *queue
}

// convert does one step of the conversion from segments to packs. It moves the messages of some segments to a pack, and deletes the
// segments. It needs disk space for one file.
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
	if batch[0].Live == 0 { // a batch has only live segments or only dead ones
		return true, s.dropSegments(batch)
	}
	defer s.endMove()
	err = s.promiseConversion(batch)
	if noRoom(err) { // Sparse segments may still fit, and converting them makes room for the others.
		if batch = s.sparseSegments(queues); len(batch) > 0 {
			err = s.promiseConversion(batch)
		}
	}
	if err != nil {
		return false, err
	}
	if err := s.packSegments(batch); err != nil {
		return false, err
	}
	return true, s.dropSegments(batch)
}

// nextSegments chooses the segments for the next step of the conversion. It returns only dead segments if there are any, since they need
// no room. Otherwise it returns live segments that fit into one pack, and at least one.
func (s *Store) nextSegments(queues []*queue) []oldSegment {
	var dead, alive []oldSegment
	room := s.policy().MaxStepBytes
	for _, q := range queues {
		for _, f := range q.segs.Files() {
			switch {
			case f.Live == 0 && len(dead) < convertAtOnce:
				dead = append(dead, oldSegment{f, q})
			case f.Live > 0 && (len(alive) == 0 || f.Size <= room && len(alive) < convertAtOnce):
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

// sparseSegments chooses the segments for a step of the conversion on a full disk. It returns those whose copy frees space, the smallest
// copies first, as many as fit into the room that the janitor may use. If none fits, it returns the one with the smallest copy, since the
// janitor may borrow the reserve only after it has asked for room in vain.
func (s *Store) sparseSegments(queues []*queue) []oldSegment {
	var sparse []oldSegment
	for _, q := range queues {
		for _, f := range q.segs.Files() {
			if g := (oldSegment{f, q}); f.Live > 0 && copyGains(g.copySize(), f.Size) {
				sparse = append(sparse, g)
			}
		}
	}
	slices.SortFunc(sparse, func(a, b oldSegment) int { return cmp.Compare(a.copySize(), b.copySize()) })
	room := min(s.roomForFreeingCopy(), s.policy().MaxStepBytes) / 2 // half, because the sizes are estimates and leave out the pack's index
	for i, g := range sparse {
		if room -= g.copySize(); (i > 0 && room < 0) || i == convertAtOnce {
			sparse = sparse[:i]
			break
		}
	}
	slices.SortFunc(sparse, func(a, b oldSegment) int { return cmp.Or(cmp.Compare(a.q.id, b.q.id), cmp.Compare(a.ID, b.ID)) })
	return sparse
}

// copySize estimates the size of the segment's live messages.
func (g oldSegment) copySize() int64 { return g.Size * int64(g.Live) / int64(g.Entries) }

// copyGains reports whether a copy frees more than a quarter of the size of its segments.
func copyGains(copySize, segmentsSize int64) bool { return 4*copySize < 3*segmentsSize }

// promiseConversion reserves disk space for a pack with the live messages of some segments, until endMove.
func (s *Store) promiseConversion(batch []oldSegment) error {
	var copySize, total int64
	for _, g := range batch {
		copySize += g.copySize()
		total += g.Size
	}
	return s.promisePack(copySize, copyGains(copySize, total))
}

// packSegments copies the live messages of some segments to a new pack, and lists the pack in the manifest.
func (s *Store) packSegments(batch []oldSegment) error {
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
		if _, ok := g.q.holdsRecordAt(rec.Entry.Seq, g.ID, uint32(off)); ok {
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

// holdsRecordAt reports whether the queue still holds the message seq in the record at this file and offset. It also returns the message's slot.
func (q *queue) holdsRecordAt(seq uint64, file, off uint32) (s slot, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	it, ok := q.idx.get(seq)
	return it.slot, ok && it.file == file && it.off == off && !q.gone
}
