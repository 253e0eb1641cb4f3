package link

import (
	"net"
	"slices"
)

// maxInlineWrite is the most that a sender writes itself. More would keep it from its own work for longer than it takes to wake the writer.
const maxInlineWrite = 8 << 10

// tryWriter is a connection that can be written to without waiting; see socket.Conn.
type tryWriter interface{ TryWrite(b []byte) int }

// writeNow writes the queued frames on the caller's goroutine if the link's writer is idle, no other sender is likely to have frames, and
// only a few bytes are queued. It never waits. It returns false if work is left for the writer.
func (s *session) writeNow() bool {
	conn, ok := s.wire().(tryWriter)
	// A pending wake means that the writer is about to run. turn is held by whichever goroutine writes.
	if !ok || len(s.wake) > 0 || !s.turn.TryLock() {
		return false
	}
	defer s.turn.Unlock()
	// Unsent bytes must go first. ShouldYield predicts that other senders will add frames, which the writer can send in the same write.
	if s.unsent != nil || s.coalescing.ShouldYield() {
		return false
	}
	if _, full, err := s.bytesInFlight.updateFlight(); full || err != nil {
		return false
	}
	batch, ok := s.takeSmallBatch()
	if batch.size == 0 {
		return ok
	}
	defer batch.recycle()
	b, err := s.wireBytes(batch.bufs)
	if err != nil {
		s.close(causeOf(err), false) // false: no orderly goodbye
		return false
	}
	s.wroteSinceKeepalive = true
	s.bytesInFlight.Wrote(batch.size)
	s.t.sent.Add(uint64(batch.size))
	if n := conn.TryWrite(b); n < len(b) {
		s.unsent = slices.Clone(b[n:])
	}
	return s.unsent == nil
}

// takeSmallBatch takes all queued frames for a sender that writes them itself. ok is false, and nothing is taken, if the link is closing, frames wait in
// the scheduler, or there are more than maxInlineWrite.
func (s *session) takeSmallBatch() (batch outgoing, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing || s.waiting.Waiting() > 0 || s.urgent.size+s.next.size > maxInlineWrite {
		return batch, false
	}
	s.flushDeferred = false
	s.urgent.append(&s.next)
	return s.urgent.take(), true
}

// wireBytes joins a few buffers into the bytes for one write, and encrypts them if the handshake has added TLS.
func (s *session) wireBytes(bufs net.Buffers) ([]byte, error) {
	switch {
	case s.records != nil:
		return s.encrypt(&bufs)
	case len(bufs) == 1:
		return bufs[0], nil
	}
	return slices.Concat(bufs...), nil
}

// takeUnsent returns the bytes that the kernel did not take in writeNow, which must be written before all others. The caller holds session.turn.
func (s *session) takeUnsent() (bufs net.Buffers) {
	if s.unsent != nil {
		bufs, s.unsent = net.Buffers{s.unsent}, nil
	}
	return bufs
}
