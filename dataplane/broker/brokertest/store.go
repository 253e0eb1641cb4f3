package brokertest

import (
	"iter"
	"maps"
	"slices"

	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// store holds one queue's messages in memory (queue.Backing).
type store struct {
	events  queue.Events
	epoch   uint64
	held    bool     // nothing becomes durable
	changes []func() // what is to be told once they are durable

	seqs    []uint64 // ascending
	entries map[uint64]backingqueue.Entry
	next    uint64
	durable uint64 // the lowest that is not
	op      queue.Op
	numbers map[backingqueue.OriginID]uint64 // the newest of each
	returns map[uint64]int
	dues    map[uint64]clock.Even
}

func newStore(e queue.Events, epoch uint64) *store {
	return &store{
		events: e, epoch: epoch, next: 1, entries: map[uint64]backingqueue.Entry{}, numbers: map[backingqueue.OriginID]uint64{},
	}
}

func (s *store) due() bool { return !s.held && len(s.changes) > 0 }

func (s *store) persist() {
	if !s.held {
		s.durable = s.next
	}
	if !s.due() {
		return
	}
	changes := s.changes
	s.changes = nil
	for _, tell := range changes {
		tell()
	}
}

func (s *store) Publish(id backingqueue.OriginID, e backingqueue.Entry) (queue.Taken, uint64, error) {
	last, attached := s.numbers[id]
	if !attached || e.Number > last+1 {
		return queue.TakenGap, 0, nil
	}
	s.changes = append(s.changes, func() { s.events.Confirmable(id, e.Number) })
	if e.Number <= last {
		return queue.TakenRepeat, 0, nil
	}
	e.Seq = s.next
	s.next++
	s.numbers[id] = e.Number
	s.seqs, s.entries[e.Seq] = append(s.seqs, e.Seq), e
	return queue.TakenNew, e.Seq, nil
}

func (s *store) Refuse(id backingqueue.OriginID, number uint64) (queue.Taken, error) {
	s.numbers[id] = number
	return queue.TakenNew, nil
}

func (s *store) AttachOrigin(id backingqueue.OriginID, lowest uint64) error {
	s.numbers[id] = max(s.numbers[id], lowest-1)
	return nil
}

func (s *store) CloseOrigin(id backingqueue.OriginID) error {
	delete(s.numbers, id)
	return nil
}

func (s *store) Remove(rs []backingqueue.Range, _ queue.Reason) (queue.Op, error) {
	s.each(rs, func(seq uint64) {
		i, _ := slices.BinarySearch(s.seqs, seq)
		s.seqs = slices.Delete(s.seqs, i, i+1)
		delete(s.entries, seq)
	})
	s.op++
	op := s.op
	s.changes = append(s.changes, func() { s.events.OpStable(op) })
	return op, nil
}

func (s *store) Marked(seq uint64) bool { return s.entries[seq].Delivered }

func (s *store) Returns(seq uint64) int { return s.returns[seq] }

func (s *store) SetReturns(seq uint64, count int) {
	if s.returns == nil {
		s.returns = map[uint64]int{}
	}
	s.returns[seq] = count
	delete(s.dues, seq)
}

func (s *store) Due(seq uint64) clock.Even { return s.dues[seq] }

func (s *store) SetDue(seq uint64, due clock.Even) {
	if s.dues == nil {
		s.dues = map[uint64]clock.Even{}
	}
	s.dues[seq] = due
}

func (s *store) Dues() iter.Seq2[uint64, clock.Even] {
	maps.DeleteFunc(s.dues, func(seq uint64, _ clock.Even) bool { _, held := s.entries[seq]; return !held })
	return maps.All(s.dues)
}

func (s *store) Priority(seq uint64) (uint8, bool) {
	e, held := s.entries[seq]
	return e.Message.Priority, held
}

func (s *store) BodySize(seq uint64) int64 { return int64(len(s.entries[seq].Message.Body)) }

func (s *store) DeathMarks() iter.Seq[uint64] {
	unmarked := func(seq uint64) bool { return seq == queue.DoubtLine || s.returns[seq] <= queue.DeathMark }
	return slices.Values(slices.DeleteFunc(slices.Collect(maps.Keys(s.returns)), unmarked))
}

func (s *store) Delivered(rs []backingqueue.Range, _ bool) error {
	s.each(rs, func(seq uint64) {
		e := s.entries[seq]
		e.Delivered = true
		s.entries[seq] = e
	})
	return nil
}

func (s *store) each(rs []backingqueue.Range, f func(seq uint64)) {
	for _, r := range rs {
		for seq, ok := s.Next(r.First); ok && seq <= r.Last; seq, ok = s.Next(seq + 1) {
			f(seq)
		}
	}
}

func (s *store) Find(backingqueue.OriginID, uint64) (uint64, bool) { return 0, false }

func (s *store) Get(seq uint64) (backingqueue.Entry, bool, error) {
	e, ok := s.entries[seq]
	return e, ok, nil
}

func (s *store) Next(from uint64) (uint64, bool) {
	i, _ := slices.BinarySearch(s.seqs, from)
	if i == len(s.seqs) {
		return 0, false
	}
	return s.seqs[i], true
}

func (s *store) EpochOf(uint64) uint64 { return s.epoch }

func (s *store) Stats() backingqueue.Stats {
	st := backingqueue.Stats{Messages: len(s.seqs), NextSeq: s.next}
	for _, e := range s.entries {
		st.Bytes += int64(len(e.Message.Body))
	}
	if len(s.seqs) > 0 {
		st.FirstSeq, st.LastSeq = s.seqs[0], s.seqs[len(s.seqs)-1]
	}
	return st
}

// Consumed implements queue.Backing.
func (s *store) Consumed(uint64) error { return nil }

// PurgeLost implements queue.Backing.
func (s *store) PurgeLost() (queue.Op, error) { return 0, nil }
