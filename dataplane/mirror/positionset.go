package mirror

import (
	"iter"
	"math"
	"slices"
	"sort"

	"warren/dataplane/storage/backingqueue"
)

// runsPerChunk is how many runs a new chunk of a positionSet has. Removals may split runs, and a chunk is halved when it has grown to twice
// that number.
const runsPerChunk = 128

// positionSet is a set of positions that may have very many runs, and from which positions are removed a few at a time. A removal changes
// only the chunks that it touches, in memory and on disk (storedwanted.go), so emptying the set costs in proportion to its size. The zero
// value is the empty set.
type positionSet struct {
	chunks      []positionChunk // ascending; a chunk that has become empty keeps its index
	count, runs int
	firstUsed   int // the chunks below this index are empty

	// The chunks from the index unmoved on are new or have moved since takeChanges, and touched are others from which positions were removed.
	unmoved int
	touched []int
}

// positionChunk has those runs of a set that end at or before last, and after the previous chunk's last.
type positionChunk struct {
	runs []backingqueue.Range
	last uint64
}

// newPositionSet returns the union of the lists of positions.
func newPositionSet(lists ...[]backingqueue.Range) (s positionSet) {
	all := backingqueue.Union(lists...)
	for runs := range slices.Chunk(all, runsPerChunk) {
		s.chunks = append(s.chunks, positionChunk{slices.Clone(runs), runs[len(runs)-1].Last})
	}
	s.count, s.runs = positionsIn(all), len(all)
	return s
}

// chunkOf returns the index of the first chunk that may have a position at or after seq.
func (s *positionSet) chunkOf(seq uint64) int {
	return max(s.firstUsed, sort.Search(len(s.chunks), func(i int) bool { return s.chunks[i].last >= seq }))
}

// within yields the runs of the positions that lie in g.
func (s *positionSet) within(g backingqueue.Range) iter.Seq[backingqueue.Range] {
	return func(yield func(backingqueue.Range) bool) {
		for _, c := range s.chunks[s.chunkOf(g.First):] {
			for _, run := range runsEndingFrom(c.runs, g.First) {
				if run.First > g.Last || !yield(backingqueue.Range{First: max(run.First, g.First), Last: min(run.Last, g.Last)}) {
					return
				}
			}
			if c.last >= g.Last {
				return
			}
		}
	}
}

// next returns the lowest position that is not below from.
func (s *positionSet) next(from uint64) (seq uint64, ok bool) {
	for run := range s.within(backingqueue.Range{First: from, Last: math.MaxUint64}) {
		return run.First, true
	}
	return 0, false
}

// end returns a position above all of the set.
func (s *positionSet) end() uint64 {
	for _, c := range slices.Backward(s.chunks) {
		if len(c.runs) > 0 {
			return c.runs[len(c.runs)-1].Last + 1
		}
	}
	return 0
}

// firstRuns returns at most so many runs of the positions that are not below from.
func (s *positionSet) firstRuns(from uint64, most int) (runs []backingqueue.Range) {
	for run := range s.within(backingqueue.Range{First: from, Last: math.MaxUint64}) {
		if len(runs) == most {
			break
		}
		runs = append(runs, run)
	}
	return runs
}

// ranges returns all positions.
func (s *positionSet) ranges() []backingqueue.Range { return s.firstRuns(0, s.runs) }

// intersect returns the positions of the set that are also in rs, which may be in any order.
func (s *positionSet) intersect(rs []backingqueue.Range) (both []backingqueue.Range) {
	if s.count == 0 {
		return nil
	}
	for _, g := range rs {
		both = slices.AppendSeq(both, s.within(g))
	}
	return backingqueue.Union(both)
}

// remove takes positions out of the set, and returns how many it had of them.
func (s *positionSet) remove(rs []backingqueue.Range) (removed int) {
	for _, g := range s.intersect(rs) {
		i := s.chunkOf(g.First) // no run spans two chunks
		c := &s.chunks[i]
		s.runs -= len(c.runs)
		c.runs = cut(c.runs, g)
		s.runs, removed = s.runs+len(c.runs), removed+int(g.Last-g.First+1)
		if k := len(s.touched); k == 0 || s.touched[k-1] != i {
			s.touched = append(s.touched, i)
		}
		if len(c.runs) >= 2*runsPerChunk {
			lower := positionChunk{slices.Clone(c.runs[:runsPerChunk]), c.runs[runsPerChunk-1].Last}
			c.runs = c.runs[runsPerChunk:]
			s.chunks, s.unmoved = slices.Insert(s.chunks, i, lower), min(s.unmoved, i)
		}
	}
	for s.firstUsed < len(s.chunks) && len(s.chunks[s.firstUsed].runs) == 0 {
		s.chunks[s.firstUsed].runs = nil
		s.firstUsed++
	}
	s.count -= removed
	if s.count == 0 {
		*s = positionSet{}
	}
	return removed
}

// takeChanges returns the indexes of the chunks that have changed since the last call. shrunk says that the only changes are removals, and
// that every chunk has kept its index.
func (s *positionSet) takeChanges() (changed []int, shrunk bool) {
	changed = slices.DeleteFunc(s.touched, func(i int) bool { return i >= s.unmoved })
	for i := s.unmoved; i < len(s.chunks); i++ {
		changed = append(changed, i)
	}
	shrunk = s.unmoved == len(s.chunks)
	s.unmoved, s.touched = len(s.chunks), nil
	return changed, shrunk
}
