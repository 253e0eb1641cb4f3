package snapshot

import (
	"encoding/binary"
	"errors"
	"sort"

	"warren/dataplane/mirror"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// Survey lists, for a backup, the messages that a copy of a queue holds at one moment. Messages are named by their positions.
type Survey struct {
	Queue uint64 `msgpack:"queue"`
	// Fault is why the copy cannot be read; the other fields are empty then.
	Fault       string        `msgpack:"fault"`
	Held        Set           `msgpack:"held"`
	Redelivered Set           `msgpack:"redelivered"`
	Counts      RequeueCounts `msgpack:"counts"`
	RetryTimes  RetryTimes    `msgpack:"dues,omitempty"`
	Epochs      Epochs        `msgpack:"epochs"`
	Next        uint64        `msgpack:"next"`  // the position that the next message gets
	Bytes       int64         `msgpack:"bytes"` // total size of the bodies
	Lost        uint64        `msgpack:"lost"`  // how many messages the queue has ever lost; see mirror.Replica.TotalLost
	// Losses distinguish a message that was lost between two surveys from one that was consumed.
	Losses *Losses `msgpack:"losses,omitempty"`
	// PurgedAt is mirror.Replica.PurgedAt. The queue's record in the metadata gets that time only a moment after the purge.
	PurgedAt clock.Even `msgpack:"purged_at,omitempty"`
}

// HasRegained reports whether the queue has lost messages, and lacks none of them any more.
func (s *Survey) HasRegained() bool {
	return s.Lost > 0 && s.Losses != nil && s.Losses.Count == 0 && !s.Losses.More
}

// Losses are the messages that a queue has lost in its life, and has not got back from another copy.
type Losses struct {
	Count uint64 `msgpack:"count"`
	// More means that an unknown number of further messages is lost.
	More bool `msgpack:"more,omitempty"`
	// Positions may be fewer than Count, because a queue remembers only a limited number, and after a promotion they may be unknown.
	Positions Set `msgpack:"positions"`
}

// LossesOf returns what a copy knows of its queue's losses. It is called by the copy's owner.
func LossesOf(r *mirror.Replica) *Losses {
	count, more := r.Losses()
	positions, _ := r.Recoverable()
	return &Losses{Count: count, More: more, Positions: Union(positions)}
}

// RequeueCounts are pairs of a position and how often its message was given back, by ascending position.
type RequeueCounts [][2]uint64

// Of is the count at a position.
func (c RequeueCounts) Of(position uint64) uint64 {
	c = c.from(position)
	if len(c) > 0 && c[0][0] == position {
		return c[0][1]
	}
	return 0
}

func (c RequeueCounts) from(position uint64) RequeueCounts {
	return c[sort.Search(len(c), func(i int) bool { return c[i][0] >= position }):]
}

// In returns the counts at the positions of a set.
func (c RequeueCounts) In(s Set) (in RequeueCounts) {
	for _, r := range s {
		for c = c.from(r.First); len(c) > 0 && c[0][0] <= r.Last; c = c[1:] {
			in = append(in, c[0])
		}
	}
	return in
}

// RetryTimes are pairs of a position and when its message's delayed retry is due, by ascending position.
type RetryTimes RequeueCounts

// Of is the time at a position, or 0.
func (d RetryTimes) Of(position uint64) clock.Even { return clock.Even(RequeueCounts(d).Of(position)) }

// In returns the times at the positions of a set.
func (d RetryTimes) In(s Set) RetryTimes { return RetryTimes(RequeueCounts(d).In(s)) }

var errDues = errors.New("malformed times of retries")

// MarshalBinary writes each pair as its difference from the one before, because a survey must fit into one frame even if a whole backlog
// waits for retries.
func (d RetryTimes) MarshalBinary() (b []byte, _ error) {
	var last [2]uint64
	for _, pair := range d {
		b, last = binary.AppendVarint(binary.AppendUvarint(b, pair[0]-last[0]), int64(pair[1]-last[1])), pair
	}
	return b, nil
}

// UnmarshalBinary implements encoding.BinaryUnmarshaler.
func (d *RetryTimes) UnmarshalBinary(b []byte) error {
	*d = nil
	for last := [2]uint64{}; len(b) > 0; *d = append(*d, last) {
		gap, n := binary.Uvarint(b)
		if n <= 0 || last[0]+gap <= last[0] { // the positions must ascend
			return errDues
		}
		later, m := binary.Varint(b[n:])
		if m <= 0 {
			return errDues
		}
		last, b = [2]uint64{last[0] + gap, last[1] + uint64(later)}, b[n+m:]
	}
	return nil
}

// Epochs is a copy's epoch table: pairs of an epoch and the first position that it assigned, oldest first. A position names the same
// message on two copies, or at two times, only if the same epoch assigned it.
type Epochs [][2]uint64

// EpochsOf returns the table of a copy.
func EpochsOf(r *mirror.Replica) (table Epochs) {
	r.Epochs(func(epoch, first uint64) { table = append(table, [2]uint64{epoch, first}) })
	return table
}

// Of returns the epoch that assigned a position, or 0 if the table does not reach back so far.
func (t Epochs) Of(position uint64) uint64 {
	if i := sort.Search(len(t), func(i int) bool { return t[i][1] > position }); i > 0 {
		return t[i-1][0]
	}
	return 0
}

// Newest is the last epoch of the table.
func (t Epochs) Newest() uint64 { return t.Of(MaxPosition) }

// Span is the set of the positions for which Of returns epoch.
func (t Epochs) Span(epoch uint64) Set {
	current, first := uint64(0), uint64(0)
	for _, line := range t {
		if current == epoch {
			return Between(first, line[1])
		}
		current, first = line[0], line[1]
	}
	if current == epoch {
		return Between(first, MaxPosition+1)
	}
	return nil
}

// indexed is a store that lists its positions without a walk over them.
type indexed interface {
	Positions() (held, delivered []backingqueue.Range)
	PublishedBy(ref uint64, within backingqueue.Range) []backingqueue.Range
}

// TakeSurvey surveys a copy. It is called by the copy's owner.
func TakeSurvey(r *mirror.Replica) (Survey, error) {
	q := r.Store()
	if t, tapped := q.(*Tap); tapped { // a Tap wraps the store that has the index
		q = t.Queue
	}
	index, ok := q.(indexed)
	if !ok {
		return Survey{}, errors.New("the queue's store cannot list its positions")
	}
	stats := q.Stats()
	s := Survey{Epochs: EpochsOf(r), Next: max(stats.NextSeq, 1), Bytes: stats.Bytes, Lost: r.TotalLost(), Losses: LossesOf(r)}
	s.PurgedAt = r.PurgedAt()
	s.Held, s.Redelivered = index.Positions()
	r.Attempts(func(position uint64, count int, due clock.Even) {
		s.Counts = append(s.Counts, [2]uint64{position, uint64(count)})
		if due > 0 {
			s.RetryTimes = append(s.RetryTimes, [2]uint64{position, uint64(due)})
		}
	})
	return s, nil
}

// StreamOverhead is what a stream's retention counts for each message beside its body.
const StreamOverhead = queue.RetainedOverhead
