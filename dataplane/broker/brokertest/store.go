package brokertest

import (
	"warren/dataplane/queue"
	"warren/dataplane/queue/queuetest"
	"warren/dataplane/storage/backingqueue"
)

// store holds one queue's messages in memory (queue.Backing).
type store struct {
	queuetest.Contents
	events  queue.Events
	epoch   uint64
	held    bool     // while set, nothing becomes durable
	changes []func() // the notifications to send once their changes are durable

	durable uint64 // the lowest position that is not durable
	op      queue.Op
	numbers map[backingqueue.OriginID]uint64 // the newest publish number of each origin

	finalAcks int
}

func newStore(e queue.Events, epoch uint64) *store {
	return &store{
		Contents: queuetest.NewContents(), events: e, epoch: epoch, numbers: map[backingqueue.OriginID]uint64{},
	}
}

func (s *store) due() bool { return !s.held && len(s.changes) > 0 }

func (s *store) persist() {
	if !s.held {
		s.durable = s.NextSeq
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

func (s *store) Publish(id backingqueue.OriginID, e backingqueue.Entry) (queue.PublishResult, uint64, error) {
	last, attached := s.numbers[id]
	if !attached || e.Number > last+1 {
		return queue.PublishGap, 0, nil
	}
	s.changes = append(s.changes, func() { s.events.Confirmable(id, e.Number) })
	if e.Number <= last {
		return queue.PublishDuplicate, 0, nil
	}
	e.Seq = s.NextSeq
	s.numbers[id] = e.Number
	s.Add(e)
	return queue.PublishStored, e.Seq, nil
}

func (s *store) Refuse(id backingqueue.OriginID, number uint64) (queue.PublishResult, error) {
	s.numbers[id] = number
	return queue.PublishStored, nil
}

func (s *store) AttachOrigin(id backingqueue.OriginID, lowest uint64) error {
	s.numbers[id] = max(s.numbers[id], lowest-1)
	return nil
}

func (s *store) CloseOrigin(id backingqueue.OriginID) error {
	delete(s.numbers, id)
	return nil
}

func (s *store) Remove(rs []backingqueue.Range, _ queue.Reason, _ backingqueue.Cause) (queue.Op, error) {
	s.Drop(rs)
	s.op++
	op := s.op
	s.changes = append(s.changes, func() { s.events.OpStable(op) })
	return op, nil
}

func (s *store) Delivered(rs []backingqueue.Range, _ bool) error {
	s.MarkDelivered(rs)
	return nil
}

func (s *store) Find(backingqueue.OriginID, uint64) (uint64, bool) { return 0, false }

func (s *store) EpochOf(uint64) uint64 { return s.epoch }

// NextMissing implements queue.Backing.
func (s *store) NextMissing(uint64) (uint64, bool) { return 0, false }

// ConfirmConsumed implements queue.Backing. It only counts the calls.
func (s *store) ConfirmConsumed(uint64) { s.finalAcks++ }

// MissingCount implements queue.Backing.
func (s *store) MissingCount() int { return 0 }
