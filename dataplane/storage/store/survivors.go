package store

import (
	"cmp"
	"maps"
	"slices"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/pack"
	"warren/dataplane/storage/record"
)

// survivors lists the messages that are alive in a pack. If the pack is damaged and has lost its index, it condemns the messages
// that it cannot list.
func (s *Store) survivors(p record.Pack) (pack.Source, error) {
	source := pack.Source{Pack: p, Wanted: &record.Locations{}}
	locations, complete, err := s.packs.Locations(p)
	if err != nil {
		return source, err
	}
	s.eachLocked(locations, func(q *queue, l record.Location) {
		if it, ok := q.idx.get(l.Seq); ok && it.file == p.ID && it.off == l.Off {
			l.Priority = it.priority // the pack's index may lack it
			source.Wanted.Add(l)
		}
	})
	if complete {
		return source, nil
	}
	s.packs.MarkDamaged(p.ID)
	return source, s.condemnIn(p.ID, gapsBetween(source.Wanted, p.Size), s.all())
}

// gapsBetween returns the parts of a file that lie outside of some records.
func gapsBetween(records *record.Locations, fileSize int64) (gaps []record.Hole) {
	var end int64
	for _, l := range slices.SortedFunc(records.All, func(a, b record.Location) int { return cmp.Compare(a.Off, b.Off) }) {
		if end < int64(l.Off) {
			gaps = append(gaps, record.Hole{From: end, To: int64(l.Off)})
		}
		end = l.End()
	}
	return append(gaps, record.Hole{From: end, To: fileSize})
}

// damage collects the records that could not be read, by the ID of their pack.
type damage map[uint32]*packDamage

type packDamage struct {
	holes  []record.Hole
	owners map[backingqueue.ID]bool
}

// add notes a damaged record of a pack as a hole, together with the queue that owns it.
func (d damage) add(pack uint32, l record.Location) {
	if d[pack] == nil {
		d[pack] = &packDamage{owners: map[backingqueue.ID]bool{}}
	}
	d[pack].holes = append(d[pack].holes, record.Hole{From: int64(l.Off), To: l.End()})
	d[pack].owners[l.Queue] = true
}

// condemnAll drops the damaged messages from their queues, and has the janitor move the other messages of their packs.
func (s *Store) condemnAll(found damage) error {
	for _, id := range slices.Sorted(maps.Keys(found)) {
		s.packs.MarkDamaged(id)
		holes := found[id].holes
		slices.SortFunc(holes, func(a, b record.Hole) int { return cmp.Compare(a.From, b.From) })
		owners := slices.DeleteFunc(s.all(), func(q *queue) bool { return !found[id].owners[q.id] })
		if err := s.condemnIn(id, holes, owners); err != nil {
			return err
		}
	}
	return nil
}
