package store

import (
	"cmp"
	"maps"
	"slices"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/pack"
	"warren/dataplane/storage/record"
)

// liveMessages lists the live messages of a pack. If the pack is damaged and has lost its index, the messages that cannot be listed are
// dropped as lost.
func (s *Store) liveMessages(p record.Pack) (pack.Source, error) {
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
	return source, s.dropDamagedIn(p.ID, gapsBetween(source.Wanted, p.Size), s.all())
}

// gapsBetween returns the parts of a file that the given records do not cover.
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

// packDamage lists the damaged parts (holes) of one pack, and the queues whose messages were in them.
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

// dropAllDamaged drops the damaged messages from their queues as lost. It marks their packs as damaged, so that the janitor copies the intact
// messages elsewhere.
func (s *Store) dropAllDamaged(found damage) error {
	for _, id := range slices.Sorted(maps.Keys(found)) {
		s.packs.MarkDamaged(id)
		holes := found[id].holes
		slices.SortFunc(holes, func(a, b record.Hole) int { return cmp.Compare(a.From, b.From) })
		owners := slices.DeleteFunc(s.all(), func(q *queue) bool { return !found[id].owners[q.id] })
		if err := s.dropDamagedIn(id, holes, owners); err != nil {
			return err
		}
	}
	return nil
}
