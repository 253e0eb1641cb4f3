package queue

import (
	"math"
	"slices"

	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// While a restore from a backup is open, the queue counts how many of the restored messages consumers take, and how many its own rules
// drop. Each count is stored as the publish number of an extra entry in the table of origins, so it is replicated in order with the
// removals. A message that is neither in the queue nor counted in this way was purged or lost (backup.md, The account). The restore tool
// compares the counts with the backup, and fills the queue again if messages are missing.

// OriginIndex is an optional interface of a Backing, by which a restore finds its own messages.
type OriginIndex interface {
	// PublishedBy returns, in ascending order, the positions within a range that hold messages of the origin with the short reference ref.
	PublishedBy(ref uint64, within backingqueue.Range) []backingqueue.Range
}

// restores knows which messages the open restores have brought, and counts what becomes of them.
type restores struct {
	*term
	open    []openRestore
	surplus surplus // by how much the length limits are raised
	exempt  bool    // messages stored since the last trim may exceed the length limits; see Restore.Exempt
	shelter shelter
}

// openRestore is a restore that has begun in the queue and has not ended.
type openRestore struct {
	id backingqueue.OriginID
	// ref is the short reference by which stored entries name the restore's origin.
	ref               uint64
	consumed, dropped uint64
	// passedOn and unrouted are the parts of dropped whose dead letters have reached a queue, and have reached none.
	passedOn, unrouted uint64
	purged             uint64
	// holds is set while the dead letters of the restore's messages are held back.
	holds bool
}

// counterOrigin returns the origin that stores one count of the restore id, or its hold. mark is one of protocol.RestoreMarks, the flag
// bits that tell these origins apart.
func counterOrigin(id backingqueue.OriginID, mark uint64) backingqueue.OriginID {
	id.Channel |= mark
	return id
}

// load reads the open restores with their counts, and the surplus, from the table of origins.
func (s *restores) load() {
	s.open, s.surplus = nil, surplus{}
	if s.originTable == nil {
		return
	}
	lines := slices.DeleteFunc(s.originTable.Origins(), func(o backingqueue.Origin) bool { return !IsRestore(o.ID) })
	numbers := map[backingqueue.OriginID]uint64{}
	for _, line := range lines {
		numbers[line.ID] = line.Number
	}
	s.surplus = surplusOf(numbers)
	for _, line := range lines {
		if !protocol.HasRestoreMark(line.ID.Channel) { // an entry without a mark is the restore itself, not one of its counts
			_, holds := numbers[counterOrigin(line.ID, protocol.HoldMark)]
			count := func(mark uint64) uint64 { return numbers[counterOrigin(line.ID, mark)] }
			s.open = append(s.open, openRestore{
				id: line.ID, ref: line.Ref, holds: holds, purged: count(protocol.PurgedMark),
				consumed: count(protocol.ConsumedMark), dropped: count(protocol.DroppedMark),
				passedOn: count(protocol.PassedOnMark), unrouted: count(protocol.UnroutedMark),
			})
		}
	}
}

// byID returns a copy of the open restore with this origin.
func (s *restores) byID(id backingqueue.OriginID) (r openRestore, ok bool) {
	i := slices.IndexFunc(s.open, func(r openRestore) bool { return r.id == id })
	if i < 0 {
		return r, false
	}
	return s.open[i], true
}

// within returns the positions in the ranges that hold messages of a restore, and how many they are.
func (s *restores) within(r openRestore, rs ...backingqueue.Range) (runs []backingqueue.Range, n uint64) {
	index, ok := s.b.(OriginIndex)
	if !ok {
		return nil, 0
	}
	for _, within := range rs {
		runs = append(runs, index.PublishedBy(r.ref, within)...)
	}
	for _, run := range runs {
		n += run.Last - run.First + 1
	}
	return runs, n
}

var allPositions = backingqueue.Range{First: 1, Last: math.MaxUint64}

// countRemovals adds the messages in rs that open restores have brought to their counts of consumed, purged or dropped
// messages. It is called before the removal, so that a crash between the two does not look like a loss.
func (s *restores) countRemovals(rs []backingqueue.Range, reason Reason) {
	for i := range s.open {
		r := &s.open[i]
		_, n := s.within(*r, rs...)
		if n == 0 {
			continue
		}
		count, mark := &r.dropped, uint64(protocol.DroppedMark)
		switch reason {
		case ReasonAcked, ReasonTaken, ReasonRejected:
			count, mark = &r.consumed, protocol.ConsumedMark
		case ReasonPurged:
			count, mark = &r.purged, protocol.PurgedMark
		}
		*count += n
		s.storeCount(r.id, mark, *count)
	}
}

// storeCount stores a count of a restore as the number of an origin. AttachOrigin takes the next number, which is one
// more.
func (s *restores) storeCount(id backingqueue.OriginID, mark, count uint64) {
	s.fail("count the messages of a restore", s.b.AttachOrigin(counterOrigin(id, mark), count+1))
}

// inRuns reports whether one of the ascending ranges contains seq.
func inRuns(runs []backingqueue.Range, seq uint64) bool {
	_, found := slices.BinarySearchFunc(runs, seq, func(run backingqueue.Range, seq uint64) int {
		switch {
		case run.Last < seq:
			return -1
		case run.First > seq:
			return 1
		}
		return 0
	})
	return found
}

// of returns the open restore that has brought a message, or nil.
func (s *restores) of(seq uint64) *openRestore {
	for i := range s.open {
		if _, n := s.within(s.open[i], backingqueue.Range{First: seq, Last: seq}); n > 0 {
			return &s.open[i]
		}
	}
	return nil
}
