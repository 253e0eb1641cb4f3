package queue

import (
	"math"
	"slices"

	"warren/dataplane/backingqueue"
)

// While a restore is open, the queue counts the messages of it that consumers take and that its own rules drop. Each
// count is the number of a further origin, so it is stored and replicated in order with the removals. A message that
// is neither held nor counted so was purged or lost (backup.md, The account).

// Marks in the channel number of the origins that are counters.
const (
	consumedMark = 1 << 61
	droppedMark  = 1 << 60
	passedOnMark = 1 << 59
	unroutedMark = 1 << 58
	purgedMark   = 1 << 56
	holdMark     = 1 << 57 // it counts nothing: see restore_letters.go

	allMarks = consumedMark | droppedMark | passedOnMark | unroutedMark | purgedMark | holdMark
)

// OriginIndex is what a Backing offers to restores.
type OriginIndex interface {
	// PublishedBy returns the positions within a range that hold messages of the origin with a Ref, ascending.
	PublishedBy(ref uint64, within backingqueue.Range) []backingqueue.Range
}

// openRestore is a restore that has begun in the queue and has not ended.
type openRestore struct {
	id                backingqueue.OriginID
	ref               uint64
	consumed, dropped uint64
	// passedOn and unrouted are those of dropped whose dead letters have reached a queue, or none.
	passedOn, unrouted uint64
	purged             uint64
	holds              bool
}

// RestoreAccount is what has become of the messages that a restore has given the queue.
type RestoreAccount struct {
	Held, Consumed, Dropped uint64
	// Of the Dropped, the dead letters of PassedOn have reached a queue, those of Unrouted none, and Waiting are still here.
	PassedOn, Unrouted, Waiting uint64
	// Purged are not accounted for, like those that a crash has lost.
	Purged uint64
	// Delivering: consumers have messages of the queue that they have not acknowledged.
	Delivering bool
	// Holding: the dead letters wait for ReleaseLetters.
	Holding bool
}

func counterOf(id backingqueue.OriginID, mark uint64) backingqueue.OriginID {
	id.Channel |= mark
	return id
}

// findRestores reads the open restores from the table of origins.
func (p *Process) findRestores() {
	p.restores = nil
	p.reviewHeldLetters()
	if p.table == nil {
		return
	}
	lines := slices.DeleteFunc(p.table.Origins(), func(line backingqueue.Origin) bool { return !IsRestore(line.ID) })
	numbers := map[backingqueue.OriginID]uint64{}
	for _, line := range lines {
		numbers[line.ID] = line.Number
	}
	for _, line := range lines {
		if line.ID.Channel&allMarks == 0 {
			_, holds := numbers[counterOf(line.ID, holdMark)]
			p.restores = append(p.restores, openRestore{
				id: line.ID, ref: line.Ref, holds: holds,
				consumed: numbers[counterOf(line.ID, consumedMark)], dropped: numbers[counterOf(line.ID, droppedMark)],
				passedOn: numbers[counterOf(line.ID, passedOnMark)], unrouted: numbers[counterOf(line.ID, unroutedMark)],
				purged: numbers[counterOf(line.ID, purgedMark)],
			})
		}
	}
}

func (p *Process) openRestore(id backingqueue.OriginID) (r openRestore, ok bool) {
	i := slices.IndexFunc(p.restores, func(r openRestore) bool { return r.id == id })
	if i < 0 {
		return r, false
	}
	return p.restores[i], true
}

// restoredIn returns the positions in the ranges that hold messages of a restore, and how many they are.
func (p *Process) restoredIn(r openRestore, rs ...backingqueue.Range) (runs []backingqueue.Range, n uint64) {
	index, ok := p.b.(OriginIndex)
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

// countRemovals is called before messages are removed. A crash between the two must not look like a loss.
func (p *Process) countRemovals(rs []backingqueue.Range, reason Reason) {
	for i := range p.restores {
		r := &p.restores[i]
		_, n := p.restoredIn(*r, rs...)
		if n == 0 {
			continue
		}
		count, mark := &r.dropped, uint64(droppedMark)
		switch reason {
		case ReasonAcked, ReasonRejected:
			count, mark = &r.consumed, consumedMark
		case ReasonPurged:
			count, mark = &r.purged, purgedMark
		}
		*count += n
		p.storeCount(r.id, mark, *count)
	}
}

func (p *Process) storeCount(id backingqueue.OriginID, mark, count uint64) {
	p.fail("count the messages of a restore", p.b.AttachOrigin(counterOf(id, mark), count+1))
}

// CountRestore counts the messages of a restore, after RestoreState has succeeded. Those that wait for their dead
// letters count as having left.
func (p *Process) CountRestore(id backingqueue.OriginID) RestoreAccount {
	r, ok := p.openRestore(id)
	if !ok {
		return RestoreAccount{}
	}
	runs, held := p.restoredIn(r, allPositions)
	a := RestoreAccount{
		Held: held, Consumed: r.consumed, Dropped: r.dropped, PassedOn: r.passedOn, Unrouted: r.unrouted,
		Purged: r.purged, Delivering: len(p.unacked) > 0, Holding: r.holds,
	}
	for seq, letter := range p.deadLetters {
		switch {
		case !inRuns(runs, seq):
		case letter.reason == ReasonRejected && letter.byConsumer():
			a.Held, a.Consumed = a.Held-1, a.Consumed+1
		default:
			a.Held, a.Dropped, a.Waiting = a.Held-1, a.Dropped+1, a.Waiting+1
		}
	}
	return a
}

// LocateRestore returns how many messages the queue holds that are not of a restore, and the position of the newest one
// that is, or 0.
func (p *Process) LocateRestore(id backingqueue.OriginID) (others, newest uint64) {
	others = uint64(p.b.Stats().Messages)
	r, ok := p.openRestore(id)
	if !ok {
		return others, 0
	}
	runs, held := p.restoredIn(r, allPositions)
	if held > 0 {
		newest = runs[len(runs)-1].Last
	}
	return others - min(others, held), newest
}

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

// RewindRestore removes the ready messages of a restore and begins it anew, after RestoreState has succeeded. Other
// messages stay.
func (p *Process) RewindRestore(id backingqueue.OriginID, hold bool) error {
	r, ok := p.openRestore(id)
	if !ok {
		return p.err
	}
	p.purgeHeldLetters(func(of *openRestore) bool { return of.id == id })
	runs, _ := p.restoredIn(r, allPositions)
	var ready []backingqueue.Range
	for _, run := range runs {
		for seq := run.First; seq <= run.Last; seq++ {
			if !p.taken(seq) {
				ready = addRange(ready, seq)
			}
		}
	}
	p.remove(ready, ReasonPurged)
	if p.keyed() {
		p.rereadRows()
	}
	if err := p.EndRestore(id); err != nil {
		return err
	}
	return p.BeginRestore(id, false, hold)
}
