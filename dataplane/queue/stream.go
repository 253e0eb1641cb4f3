package queue

import (
	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// The master of a stream delivers nothing, because consumers read the copies directly (see package stream). The master stamps each message with the
// time, announces up to which position the messages are safe to read, and removes the oldest ones.

// Log is what a stream needs to know of its messages' format.
type Log interface {
	// PositionOf returns the position that a message had in the stream from which it was delivered.
	PositionOf(m *message.Message) (position uint64, ok bool)
}

// LogBacking is what a Backing offers to a stream.
type LogBacking interface {
	// WatchLog registers a callback for the rest of the term. stored is called whenever all present copies have persisted the positions
	// before end.
	WatchLog(stored func(end uint64))
	// SetSafe lets consumers read the positions before end.
	SetSafe(end uint64)
	// SkipTo leaves the positions below seq unused.
	SkipTo(seq uint64) error
	// BodySize returns the size of a message's body without reading from the disk, or 0 if the message is not there.
	BodySize(seq uint64) int64
}

// Retention is how much of a stream is kept.
type Retention struct {
	// MaxAge is in milliseconds. MaxBytes counts the bodies, and RetainedOverhead for each.
	MaxAge, MaxBytes Limit
}

const (
	// RetainedOverhead makes MaxBytes a limit for empty bodies, too.
	RetainedOverhead = 32
	// retentionPause is the time in milliseconds between two removals. A message stays at least that long after it
	// became safe.
	retentionPause = 1000
)

// stream is the kind of queue that keeps its messages, in the order of their times, until its retention ends.
type stream struct {
	defaultKind
	*term
	log LogBacking
	// persisted is the position before which the view has all messages on disk. safe is the position before which
	// consumers may read.
	persisted, safe uint64
	newest          clock.Even // the time of the last message
	removable       uint64     // positions below it have been safe for retentionPause
	// pausedUntil is the earliest time of the next removal.
	pausedUntil clock.Even
}

// newStream begins the term of a stream. It continues from the time of the last stored message, and follows the
// progress of the disks.
func newStream(t *term) *stream {
	last, _ := t.read(t.b.Stats().LastSeq)
	s := &stream{term: t, log: t.b.(LogBacking), newest: last.Message.Expiry}
	s.log.WatchLog(func(end uint64) {
		s.persisted = max(s.persisted, end)
		s.advanceSafe()
	})
	return s
}

// advanceSafe lets consumers read all that is persisted. As with confirms, nothing becomes safe while a majority is
// missing.
func (s *stream) advanceSafe() {
	if s.persisted > s.safe && !s.tooFewInSync && s.active() {
		s.safe = s.persisted
		s.log.SetSafe(s.safe)
	}
}

// SafeEnd is the position before which this master has made a stream safe; 0 until it knows.
func (p *Process) SafeEnd() uint64 {
	if s, ok := p.kind.(*stream); ok {
		return s.safe
	}
	return 0
}

// stamp gives a publish the present time. A stream stores the time of a message in its Expiry.
func (s *stream) stamp(m *message.Message) { s.stampTime(m, s.now) }

// stampRestored lets a message from the backup of a stream keep its time, and its position if the stream has not passed
// that. A message without a time is stamped like a publish.
func (s *stream) stampRestored(_ backingqueue.OriginID, m *RestoreMessage) error {
	at := s.now
	if m.Message.Expiry != 0 {
		s.keepPosition(m.Position)
		at = min(at, m.Message.Expiry)
	}
	s.stampTime(&m.Message, at)
	return nil
}

// stampTime gives a message its time, which never falls from one message to the next, whatever the masters' clocks do.
func (s *stream) stampTime(m *message.Message, at clock.Even) {
	s.newest = max(s.newest, at)
	m.Expiry = s.newest
}

// keepPosition skips ahead so that the next message gets the position that it had in another stream. It reports false
// if this stream has passed that position.
func (s *stream) keepPosition(position uint64) (kept bool) {
	next := max(s.b.Stats().NextSeq, 1)
	if position > next {
		s.fail("continue at a given offset", s.log.SkipTo(position))
	}
	return position >= next
}

// admit stores a message that is adopted from another cluster at its original offset, and refuses it if the stream has passed that offset
// already.
func (s *stream) admit(o *originState, m *message.Message) verdict {
	if o.hasFlag(protocol.AdoptMark) { // the publisher moves messages for an adoption
		if position, has := s.opt.Log.PositionOf(m); has && !s.keepPosition(position) {
			return refuse
		}
	}
	return accept
}

// expire removes the oldest messages that are beyond the retention's age or size, once in each retentionPause. It
// removes only messages that were safe at the previous removal, and never the newest. It returns when it wants to be
// called again, or 0.
func (s *stream) expire() (next clock.Even) {
	keep := s.set.Retention
	if keep == (Retention{}) || !s.active() {
		return 0
	}
	if s.now < s.pausedUntil {
		return s.pausedUntil
	}
	stats := s.b.Stats()
	if stats.Messages < 2 {
		return 0
	}
	// FlushRetention limits how many messages one call removes, so that the queue can see to other events. A call that reaches that limit
	// asks to be called again at once.
	limit := min(s.removable, stats.LastSeq, stats.FirstSeq+uint64(s.opt.FlushRetention))
	end := max(s.excessEnd(stats, limit), s.agedEnd(limit))
	if end > stats.FirstSeq {
		s.remove([]backingqueue.Range{{First: 1, Last: end - 1}}, ReasonDropped)
	}
	if s.opt.checkReached("FlushRetention", end == stats.FirstSeq+uint64(s.opt.FlushRetention)) {
		return s.now
	}
	s.pausedUntil = s.now + retentionPause
	// Messages that have become safe since the last removal may go after the pause. If there are none, the next call is due when the oldest
	// message reaches MaxAge.
	if s.removable < s.safe {
		s.removable, next = s.safe, s.pausedUntil
	} else if keep.MaxAge.Set && s.active() {
		oldest, _, err := s.b.Get(s.b.Stats().FirstSeq)
		s.fail("read the oldest message", err)
		next = max(s.pausedUntil, oldest.Message.Expiry.Add(keep.MaxAge.Value))
	}
	return next
}

// excessEnd returns the position before which messages have to be removed for the stream to fit MaxBytes. It goes no
// further than limit, and is the first position if nothing has to be removed.
func (s *stream) excessEnd(stats backingqueue.Stats, limit uint64) uint64 {
	most, end := s.set.Retention.MaxBytes, stats.FirstSeq
	excess := stats.Bytes + int64(stats.Messages)*RetainedOverhead - most.Value
	for most.Set && excess > 0 && end < limit {
		excess -= s.log.BodySize(end) + RetainedOverhead
		next, held := s.b.Next(end + 1)
		if !held { // the disk has lost the newest messages
			break
		}
		end = next
	}
	return min(end, max(limit, stats.FirstSeq))
}

// agedEnd returns the position, at most limit, before which the messages are older than MaxAge. It is 0 without a
// MaxAge.
func (s *stream) agedEnd(limit uint64) uint64 {
	age := s.set.Retention.MaxAge
	if !age.Set {
		return 0
	}
	end, err := backingqueue.FirstPositionSince(s.b, limit, s.now.Add(-age.Value))
	s.fail("find the messages that are too old", err)
	if err != nil {
		return 0
	}
	return end
}
