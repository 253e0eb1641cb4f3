package link

import (
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"time"

	"warren/dataplane/link/fair"
)

// This file is the sending side of a link. A flow is an ordered series of frames that shares the link fairly with other flows. Frames wait
// in three places, and leave in this order: session.urgent, session.next (frames of flows that have skipped the scheduler), and the
// scheduler, session.waiting. session.turn is held by the goroutine that writes: the writer, or a sender that has found the writer idle.

// closeTimeout bounds the clean end of a link. Half of it is for writing the frames that are still queued.
const closeTimeout = time.Second

// urgentLimit is the size up to which calls and answers are urgent.
const urgentLimit = 16 << 10

// callFlow is the flow of the calls and answers that are too large to be urgent.
var callFlow = Flow{}

// send adds an urgent frame, which leaves before the frames of all flows. The caller wakes the writer.
func (s *session) send(kind FrameKind, parts ...[]byte) error {
	size, err := s.checkFrameSize(kind, parts)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing {
		return fmt.Errorf("%w: %s", ErrNotConnected, s.id.Node)
	}
	s.urgent.frame(kind, size, parts)
	return nil
}

// queue adds a frame to a flow, and returns how many more bytes the flow may add. While the scheduler is empty and the next write has room, the
// frame skips the scheduler and joins that write.
func (s *session) queue(f Flow, kind FrameKind, parts ...[]byte) (room int, err error) {
	size, err := s.checkFrameSize(kind, parts)
	if err != nil {
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closing:
		return 0, fmt.Errorf("%w: %s", ErrNotConnected, s.id.Node)
	case s.waiting.Waiting() == 0 && s.next.size+size <= s.writeSize:
		s.next.frame(kind, size, parts)
		return s.waiting.FlowLimit(), nil
	}
	return s.waiting.Push(f, fair.Frame{Kind: uint8(kind), Parts: slices.Clone(parts)}), nil
}

// checkFrameSize returns the size of a frame's body, and ErrTooLarge if the peer would not take it.
func (s *session) checkFrameSize(kind FrameKind, parts [][]byte) (size int, err error) {
	for _, p := range parts {
		size += len(p)
	}
	if size > s.t.cfg.MaxFrame {
		return size, fmt.Errorf("%w: %d bytes of kind %d for %s, at most %d are allowed", ErrTooLarge, size, kind, s.id.Node, s.t.cfg.MaxFrame)
	}
	return size, nil
}

// wakeWriter wakes the writer. It does not block.
func (s *session) wakeWriter() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// wakeWriterSoon arranges for the writer to be woken after MaxFlushDelay, unless that is arranged already. A write does not stop the timer, because
// resetting a running timer is cheaper than starting one, which would wake a thread.
func (s *session) wakeWriterSoon() {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.flushDeferred || s.closing:
	case s.late == nil:
		s.late = time.AfterFunc(MaxFlushDelay, s.wakeWriter)
	default:
		s.late.Reset(MaxFlushDelay)
	}
	s.flushDeferred = true
}

// take returns the writer's next batch: the urgent frames, and then frames of the flows up to about most bytes, or fewer on a slow link. If full is
// true, too many bytes are in flight, and only urgent frames are taken. drained are the flows that may add share bytes again. The last batch of an
// orderly close ends with the goodbye; after it, done is true.
func (s *session) take(most int, full bool) (batch outgoing, drained []Flow, share int, done bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// flush is set during an orderly close until the goodbye has been taken. Without flush, a closing link has nothing more to write.
	if s.closing && !s.flush {
		return batch, nil, 0, true
	}
	if size := min(most, s.sizer.WriteSize()); size != s.writeSize {
		s.writeSize = size
		s.waiting.SetTurn(size / 2)
	}
	if full && !s.closing {
		return s.urgent.take(), nil, 0, false
	}
	s.flushDeferred = false
	// The batch is assembled in s.urgent, behind the urgent frames.
	s.urgent.append(&s.next)
	for s.urgent.size < s.writeSize {
		p, ok := s.waiting.Next()
		if !ok {
			break
		}
		s.urgent.piece(&p)
	}
	if s.closing && (s.urgent.size == 0 || time.Until(s.until) < closeTimeout/2) {
		s.urgent.frame(kindGoodbye, len(s.cause.Err.Error()), [][]byte{[]byte(s.cause.Err.Error())})
		s.flush = false
	}
	return s.urgent.take(), s.waiting.Drained(), s.waiting.FlowLimit(), false
}

// writeLoop writes what is queued until the link closes.
func (s *session) writeLoop() error {
	keepalive := time.NewTicker(s.t.cfg.Keepalive)
	defer keepalive.Stop()
	s.limitUnsent(fair.MaxWrite)
	s.turn.Lock()
	defer s.turn.Unlock()
	var last time.Time // when the previous write ended; zero after a pause
	for {
		// Bytes that a sender could not write itself (writeNow) must leave before all others.
		if err := s.writeTo(s.wire(), s.takeUnsent()); err != nil {
			return err
		}
		most, full, err := s.bytesInFlight.updateFlight()
		if err != nil {
			return fmt.Errorf("link: write to %s: %w", s.id.Node, err)
		}
		batch, drained, share, done := s.take(most, full)
		for _, f := range drained {
			for _, w := range s.t.watcherList() {
				w.LinkRoom(s.id, f, share)
			}
		}
		if batch.size > 0 {
			if last.IsZero() {
				last = time.Now()
			}
			if err := s.write(batch.bufs); err != nil {
				return err
			}
			s.bytesInFlight.Wrote(batch.size)
			batch.recycle()
			now := time.Now()
			s.recordWrite(batch.size, now.Sub(last))
			s.wroteSinceKeepalive, last = true, now
			continue
		}
		if done {
			if cw, ok := s.conn.Conn.(interface{ CloseWrite() error }); ok {
				// The reader goes on until the peer has read everything and closes, or closeTimeout has passed:
				// closing now, with bytes unread, would send RST and could destroy the goodbye.
				return cw.CloseWrite()
			}
			return nil
		}
		last = time.Time{}
		s.resetSizer()
		s.rest(full, keepalive.C)
	}
}

// rest releases session.turn while the writer has nothing to write, and takes it again. It returns when the writer is woken, a keepalive is due, or
// a full link is to be checked again. After a wake-up it may yield once, so that other senders can add to the batch.
func (s *session) rest(full bool, keepalive <-chan time.Time) {
	var again <-chan time.Time
	if full {
		again = time.After(s.bytesInFlight.pollInterval())
	}
	s.turn.Unlock()
	select {
	case <-again:
		s.turn.Lock()
	case <-s.wake:
		s.turn.Lock()
		// The predictor learns whether a yield lets other senders add frames.
		if s.coalescing.ShouldYield() {
			before := s.queued()
			runtime.Gosched()
			s.coalescing.Observe(s.queued() > before)
		}
	case <-keepalive:
		s.turn.Lock()
		if !s.wroteSinceKeepalive {
			_ = s.send(kindKeepalive)
		}
		s.wroteSinceKeepalive = false
	}
}

// queued is how many bytes wait to be written.
func (s *session) queued() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.urgent.size + s.next.size + s.waiting.Waiting()
}

// wire returns the connection for bytes that are ready to leave: the socket below the handshake's TLS, or else the session's ordinary connection.
func (s *session) wire() net.Conn {
	if s.records != nil {
		return s.records.fast
	}
	return s.data
}

// write writes all of bufs. It fails if not a byte leaves within Config.Timeout, however long the whole takes.
func (s *session) write(bufs net.Buffers) error {
	if s.records == nil {
		return s.writeTo(s.data, bufs)
	}
	for len(bufs) > 0 {
		records, err := s.encrypt(&bufs)
		if err != nil {
			return err
		}
		if err := s.writeTo(s.wire(), net.Buffers{records}); err != nil {
			return err
		}
	}
	return nil
}

// encrypt takes one write's worth out of bufs. The records are valid until the next call.
func (s *session) encrypt(bufs *net.Buffers) ([]byte, error) {
	records, err := s.records.encrypt(s.data, bufs, fair.MaxWrite)
	if err != nil {
		return nil, fmt.Errorf("link: encrypt for %s: %w", s.id.Node, err)
	}
	return records, nil
}

// writeTo writes all of bufs to conn. A write that reaches its deadline goes on with a new one if it has made progress.
func (s *session) writeTo(conn net.Conn, bufs net.Buffers) error {
	for len(bufs) > 0 {
		s.renewWriteDeadline()
		var n int64
		var err error
		switch c := conn.(type) {
		case interface {
			WriteBuffers(*net.Buffers) (int64, error)
		}:
			n, err = c.WriteBuffers(&bufs)
		case *net.TCPConn:
			n, err = bufs.WriteTo(c)
		default:
			err = s.writeRecord(&bufs)
		}
		if err != nil && !(n > 0 && errors.Is(err, os.ErrDeadlineExceeded)) {
			return fmt.Errorf("link: write to %s: %w", s.id.Node, err)
		}
	}
	return nil
}

// tlsRecord is the most bytes that TLS encrypts in one record. A TLS write that has timed out halfway cannot be continued, so each record
// gets a deadline of its own.
const tlsRecord = 16 << 10

// writeRecord writes at most one TLS record from the beginning of bufs, and removes those bytes from bufs. It serves connections without vectored
// writes.
func (s *session) writeRecord(bufs *net.Buffers) error {
	b := (*bufs)[0]
	n := min(len(b), tlsRecord)
	if _, err := s.conn.Write(b[:n]); err != nil {
		return err
	}
	(*bufs)[0] = b[n:]
	if n == len(b) {
		*bufs = (*bufs)[1:]
	}
	return nil
}

// renewWriteDeadline sets the deadline of the next write. During an orderly close it keeps the deadline that covers the whole close.
func (s *session) renewWriteDeadline() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closing {
		_ = s.conn.SetWriteDeadline(time.Now().Add(s.t.cfg.Timeout))
	}
}

// recordWrite records how long the link took for size bytes, and adapts how many bytes are handed to the kernel at a time.
func (s *session) recordWrite(size int, took time.Duration) {
	s.t.sent.Add(uint64(size))
	s.mu.Lock()
	enough := s.sizer.Wrote(size, took.Nanoseconds())
	s.mu.Unlock()
	if !enough {
		return
	}
	delivered := uint64(0)
	if tcp := s.tcp(); tcp != nil {
		delivered = deliveryRate(tcp)
	}
	s.mu.Lock()
	before := s.sizer.WriteSize()
	s.sizer.Adapt(delivered)
	now := s.sizer.WriteSize()
	s.mu.Unlock()
	if now != before {
		s.limitUnsent(now)
	}
}

// resetSizer tells the sizer that the writer has run out of frames, so that the present measurement is discarded.
func (s *session) resetSizer() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sizer.Idle()
}

// limitUnsent limits the bytes that the kernel accepts and has not sent yet, because urgent frames cannot overtake those.
func (s *session) limitUnsent(bytes int) {
	if tcp := s.tcp(); tcp != nil {
		if err := setUnsentLimit(tcp, bytes); err != nil {
			s.t.log.Warn("cannot limit a link's unsent bytes; urgent messages may be delayed", "peer", s.id.Node, "error", err)
		}
	}
}

// tcp returns the TCP connection below the link, or nil if the link runs on something else.
func (s *session) tcp() *net.TCPConn {
	tcp, _ := belowTLSConn(s.conn.Conn).(*net.TCPConn)
	return tcp
}
