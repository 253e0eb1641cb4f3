package queue

import (
	"warren/dataplane/backingqueue"
	"warren/dataplane/message"
)

// The master of a stream delivers nothing: consumers read the copies (streams.md). It stamps messages with the time, says how far they are
// safe, and removes the oldest.

// Log is what a stream needs to know of its messages' format.
type Log interface {
	// PositionOf is the position that a message had in the stream from which it was delivered.
	PositionOf(m *message.Message) (position uint64, ok bool)
}

// LogBacking is what a Backing offers to a stream.
type LogBacking interface {
	// WatchLog has stored called, for the rest of the term, whenever all of the view have persisted the positions before end.
	WatchLog(stored func(end uint64))
	// SetSafe lets consumers read the positions before end.
	SetSafe(end uint64)
	// SkipTo leaves the positions below seq unused.
	SkipTo(seq uint64) error
	// BodySize reads nothing from the disk; 0 if the message is not there.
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
	// retentionPause is the time in milliseconds between two removals. A message stays at least that long after it became safe.
	retentionPause = 1000
	// retentionBudget is how many messages one Flush removes.
	retentionBudget = 1 << 16
)

// logState is a stream's master in one term.
type logState struct {
	LogBacking
	stored, safe uint64 // see WatchLog and SetSafe
	newest       int64  // the time of the last message
	removable    uint64 // positions below it have been safe for retentionPause
	pausedUntil  int64
}

// beginLog begins the term of a stream's master.
func (p *Process) beginLog() {
	p.log = logState{}
	if p.opt.Log == nil {
		return
	}
	p.log.LogBacking = p.b.(LogBacking)
	last, _, err := p.b.Get(p.b.Stats().LastSeq)
	p.fail("read the newest message", err)
	p.log.newest = last.Message.Expiry
	p.log.WatchLog(func(end uint64) {
		p.log.stored = max(p.log.stored, end)
		p.advanceSafe()
	})
}

// advanceSafe follows the rule of confirms: nothing becomes safe while a majority is missing.
func (p *Process) advanceSafe() {
	if l := &p.log; l.stored > l.safe && !p.short && p.active() {
		l.safe = l.stored
		l.SetSafe(l.safe)
	}
}

// SafeEnd is the position before which this master has made a stream safe; 0 until it knows.
func (p *Process) SafeEnd() uint64 { return p.log.safe }

// stampTime gives a message its time, which never falls from one message to the next, whatever the masters' clocks do.
func (p *Process) stampTime(m *message.Message, at int64) {
	p.log.newest = max(p.log.newest, at)
	m.Expiry = p.log.newest
}

// keepPosition lets a message from elsewhere have the position that it had there, unless the stream has passed that.
func (p *Process) keepPosition(position uint64) (kept bool) {
	next := max(p.b.Stats().NextSeq, 1)
	if position > next {
		p.fail("continue at a given offset", p.log.SkipTo(position))
	}
	return position >= next
}

// adoptedTwice places a message of an adoption at its offset. It reports whether the stream has that offset already.
func (p *Process) adoptedTwice(o *originState, m *message.Message) bool {
	if p.opt.Log == nil || !o.marked(AdoptMark) {
		return false
	}
	position, has := p.opt.Log.PositionOf(m)
	return has && !p.keepPosition(position)
}

// retain removes what is too old or too much, and notes when to look again. The newest message stays.
func (p *Process) retain() {
	l, keep := &p.log, p.set.Retention
	if p.nextExpiry = 0; keep == (Retention{}) || !p.active() {
		return
	}
	if p.now < l.pausedUntil {
		p.nextExpiry = l.pausedUntil
		return
	}
	stats := p.b.Stats()
	if stats.Messages < 2 {
		return
	}
	limit := min(l.removable, stats.LastSeq, stats.FirstSeq+retentionBudget)
	end := max(p.excessEnd(stats, limit), p.agedEnd(limit))
	if end > stats.FirstSeq {
		p.remove([]backingqueue.Range{{First: 1, Last: end - 1}}, ReasonDropped)
	}
	if end == stats.FirstSeq+retentionBudget {
		p.nextExpiry = p.now
		return
	}
	l.pausedUntil = p.now + retentionPause
	if l.removable < l.safe {
		l.removable, p.nextExpiry = l.safe, l.pausedUntil
	} else if keep.MaxAge.Set && p.active() {
		oldest, _, err := p.b.Get(p.b.Stats().FirstSeq)
		p.fail("read the oldest message", err)
		p.nextExpiry = max(l.pausedUntil, oldest.Message.Expiry+keep.MaxAge.Value)
	}
}

// excessEnd is the position, up to limit, from which on the stream fits MaxBytes.
func (p *Process) excessEnd(stats backingqueue.Stats, limit uint64) uint64 {
	most, end := p.set.Retention.MaxBytes, stats.FirstSeq
	excess := stats.Bytes + int64(stats.Messages)*RetainedOverhead - most.Value
	for most.Set && excess > 0 && end < limit {
		excess -= p.log.BodySize(end) + RetainedOverhead
		next, held := p.b.Next(end + 1)
		if !held { // the disk has lost the newest
			break
		}
		end = next
	}
	return min(end, max(limit, stats.FirstSeq))
}

// agedEnd is the position, up to limit, from which on messages are younger than MaxAge.
func (p *Process) agedEnd(limit uint64) uint64 {
	age := p.set.Retention.MaxAge
	if !age.Set {
		return 0
	}
	end, err := backingqueue.Since(p.b, limit, p.now-age.Value)
	if p.fail("find the messages that are too old", err); err != nil {
		return 0
	}
	return end
}
