package mirror

import (
	"fmt"

	"warren/dataplane/queue"
)

// This file concerns queues of the type stream. Their consumers read from any copy, and must never see a message that a failover could take
// back. So the master announces a safe position, below which all present copies have the messages on disk, and each copy lets its consumers
// read only that far.

// safety says how far consumers may read a copy of a stream (see package stream). It is not stored, because each master establishes
// it anew.
type safety struct {
	end     uint64 // messages below this position survive every failover
	told    uint64 // the value of end that was last sent to the mirrors
	changed chan struct{}
}

var _ queue.LogBacking = backing{}

// SafePosition returns the position before which this copy of a stream may be read. changed is closed when that position may have changed.
func (r *Replica) SafePosition() (end uint64, changed <-chan struct{}) {
	if r.safety.changed == nil {
		r.safety.changed = make(chan struct{})
	}
	return r.safety.end, r.safety.changed
}

// setSafe sets the position before which a stream may be read, and wakes the readers that wait for a change.
func (r *Replica) setSafe(end uint64) {
	s := &r.safety
	s.end = end
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

// broadcastSafe tells the mirrors how far they may let their consumers read.
func (r *Replica) broadcastSafe() error {
	s := &r.safety
	if s.told == s.end || len(r.term.outbox) > 0 {
		return nil
	}
	s.told = s.end
	return r.broadcastControl(encodePositionOp(opSafe, s.end))
}

// skipTo leaves the positions below seq unused.
func (r *Replica) skipTo(seq uint64) error {
	if _, err := r.q.SkipTo(seq); err != nil {
		return r.failed("set the position", err)
	}
	r.next = max(r.next, seq)
	return nil
}

// WatchLog implements queue.LogBacking. For the rest of the term, stored is called whenever all present copies have persisted the positions
// before end. The first wait is for the messages that the stream has already.
func (b backing) WatchLog(stored func(end uint64)) {
	r := b.r
	r.term.stored, r.safety.told = stored, 0
	r.term.pending = append(r.term.pending, r.wait(waiting{end: r.next, persist: true}, needNow))
}

// SetSafe implements queue.LogBacking.
func (b backing) SetSafe(end uint64) { b.r.setSafe(end) }

// SkipTo implements queue.LogBacking.
func (b backing) SkipTo(seq uint64) error {
	r := b.r
	if r.role != Master {
		return fmt.Errorf("skip positions of queue %q, epoch %d: %w", r.cfg.Name, r.assignment.Epoch, ErrNotActing)
	}
	if err := r.skipTo(seq); err != nil {
		return err
	}
	return r.broadcastControl(encodePositionOp(opSkip, seq))
}

// BodySize implements queue.LogBacking.
func (b backing) BodySize(seq uint64) int64 { return b.r.q.BodySize(seq) }
