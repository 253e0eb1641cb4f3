package amqpclient

import (
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"warren/dataplane/base/files/spool"
	"warren/dataplane/door/amqp/codec"
)

// This file spools message bodies. A body for which a Window has no memory is written to a temporary file as it arrives, and published from
// there frame by frame. The source broker still has the message, so the file need not outlast the process.
//
// Publishing a spooled body to this node brings it into memory again. For that time the body is "lent": it is charged to the Budget, or
// takes a turn, the permission to exceed the budget.

// ErrSpool means that a spooled body cannot be read.
var ErrSpool = errors.New("a message that waited on this node's disk cannot be read; the source delivers it again")

// Spool is disk space for bodies.
type Spool = spool.Disk

// SpoolFile is a file of a Spool.
type SpoolFile = spool.File

// spoolFile has the bodies of one window, up to about the window's size.
type spoolFile struct {
	SpoolFile
	end    int64
	bodies int // how many bodies in the file are still needed
}

// SpooledBody is a body in a file.
type SpooledBody struct {
	file     *spoolFile
	at, size int64
	sum      uint32 // the CRC-32 of what has been written

	// Guarded by the lock of the window's connection.
	lent         bool      // it counts as being in memory; see Window.Lend
	refused      bool      // the destination has refused it before, so other bodies get their turns first
	waitingSince time.Time // since when it waits for a turn; otherwise zero
}

// BodySize returns the length of the body, whether it is in memory or spooled.
func (c *Content) BodySize() int {
	if c.Spooled != nil {
		return int(c.Spooled.size)
	}
	return len(c.Body)
}

// BodyChecksum is the body's CRC-32 (IEEE).
func (c *Content) BodyChecksum() uint32 {
	if c.Spooled != nil {
		return c.Spooled.sum
	}
	return crc32.ChecksumIEEE(c.Body)
}

// ReadBody returns the body, and reads it from disk if it is spooled.
func (c *Content) ReadBody() ([]byte, error) {
	s := c.Spooled
	if s == nil {
		return c.Body, nil
	}
	body := make([]byte, s.size)
	if _, err := s.file.ReadAt(body, s.at); err != nil || crc32.ChecksumIEEE(body) != s.sum {
		return nil, errors.Join(ErrSpool, err)
	}
	return body, nil
}

// UseSpool lets the window put bodies into the budget's Spool. The window's user must eventually pass each such body to Unspool.
func (w *Window) UseSpool() {
	w.ch.conn.mu.Lock()
	defer w.ch.conn.mu.Unlock()
	if w.budget.Spool != nil {
		w.spooled = map[*SpooledBody]struct{}{}
	}
}

// spool reserves space on disk for a delivery's body, and counts the properties as being in memory. It returns nil if the window
// does not spool, the disk has no room, or spooling would save too little memory. It is called with conn.mu held.
func (w *Window) spool(properties, body int64) *SpooledBody {
	// Properties stay in memory, so a window that holds much already spools only large bodies.
	savesLittle := w.held+properties > 2*minWindow && body < max(minWindow, properties)
	if w.spooled == nil || body == 0 || savesLittle || !w.budget.Spool.HasRoom(body) {
		return nil
	}
	if w.file == nil || w.file.end >= w.size {
		f, err := w.budget.Spool.Create()
		if err != nil {
			return nil // the message has to wait for a turn in memory instead
		}
		w.file = &spoolFile{SpoolFile: f}
	}
	s := &SpooledBody{file: w.file, at: w.file.end, size: body}
	w.file.end += body
	w.file.bodies++
	w.spooled[s] = struct{}{}
	w.onDisk += body
	w.add(properties)
	return s
}

// write stores the next piece of a body. If it cannot, the window overflows, which means that it discards all further deliveries. It is
// called with conn.mu held.
func (w *Window) write(s *SpooledBody, offset int64, piece []byte) (ok bool) {
	if _, open := w.spooled[s]; !open {
		return false
	}
	if _, err := s.file.WriteAt(piece, s.at+offset); err != nil {
		w.overflow()
		return false
	}
	s.sum = crc32.Update(s.sum, crc32.IEEETable, piece)
	return true
}

// Lend reports whether a spooled body may be published to this node now, where it takes memory until it is answered.
// If not, the caller asks again after WindowPollInterval. TakeBack or Unspool ends the loan.
func (w *Window) Lend(s *SpooledBody) bool {
	w.ch.conn.mu.Lock()
	defer w.ch.conn.mu.Unlock()
	if s.lent {
		return true
	}
	if s.waitingSince.IsZero() {
		s.waitingSince = time.Now()
	}
	// Blocked windows may fill the budget indefinitely, so loans may exceed it by one window's size.
	fitsBudget := s.size <= w.size && w.budget.Used()+s.size <= w.budget.Limit()+w.size
	within := w.lent+s.size <= minWindow || fitsBudget // a window may always hold minWindow
	// Beyond those limits the body needs a turn. For up to maxYield, a body that was refused before lets other waiting bodies go first.
	if !within && !w.budget.takeTurn(s, s.refused && time.Since(s.waitingSince) < maxYield) {
		return false
	}
	s.lent, s.waitingSince = true, time.Time{}
	w.lent += s.size
	w.budget.Add(s.size)
	return true
}

// TakeBack ends the loan of a body that its destination has refused. The body stays in the spool. s may be nil.
func (w *Window) TakeBack(s *SpooledBody) {
	if s == nil {
		return
	}
	w.ch.conn.mu.Lock()
	defer w.ch.conn.mu.Unlock()
	w.endLoan(s)
}

// endLoan returns the memory and the turn of a lent body to the budget. It is called with conn.mu held.
func (w *Window) endLoan(s *SpooledBody) {
	if !s.lent {
		return
	}
	s.lent, s.refused = false, true
	w.lent -= s.size
	w.budget.Release(s.size)
	w.budget.endTurn(s)
}

// Unspool frees a spooled body that is not needed any more, which makes room in the window. s may be nil.
func (w *Window) Unspool(s *SpooledBody) {
	if s == nil {
		return
	}
	w.ch.conn.mu.Lock()
	defer w.ch.conn.mu.Unlock()
	w.unspool(s)
	w.ch.conn.changed.Broadcast()
}

// unspool ends the body's loan, forgets the body, and closes its file if that holds no other. It is called with conn.mu held.
func (w *Window) unspool(s *SpooledBody) {
	w.endLoan(s)
	delete(w.spooled, s)
	w.onDisk -= s.size
	s.file.bodies--
	if s.file.bodies > 0 {
		return
	}
	_ = s.file.Close() // nothing in it is needed
	if w.file == s.file {
		w.file = nil
	}
}

// sendSpooled reads a body from the spool and queues it in frames of at most room bytes, as fast as the broker reads them. A read
// error or a wrong checksum ends the connection before the last frame. It is called with conn.mu held, and releases that lock
// while it reads or waits.
func (ch *Channel) sendSpooled(s *SpooledBody, room int) error {
	c := ch.conn
	buffer := make([]byte, min(int64(room), s.size, maxOutboundBuffer))
	var sum uint32
	for at := int64(0); at < s.size; {
		piece := buffer[:min(int64(len(buffer)), s.size-at)]
		c.mu.Unlock()
		_, err := s.file.ReadAt(piece, s.at+at)
		at += int64(len(piece))
		sum = crc32.Update(sum, crc32.IEEETable, piece)
		if err == nil && at == s.size && sum != s.sum {
			err = errors.New("its checksum is wrong")
		}
		if err != nil {
			err = fmt.Errorf("%w: %w", ErrSpool, err)
			c.fail(err) // only closing the connection can abort a partly sent message
		}
		c.mu.Lock()
		if err != nil {
			return err
		}
		if err := ch.awaitBuffer(); err != nil {
			return err
		}
		start := len(c.out)
		c.out = codec.CloseFrame(append(codec.OpenFrame(c.out, codec.FrameBody, ch.id), piece...), start)
		notify(c.pending)
	}
	return nil
}

// awaitBuffer waits until the connection's send buffer has room, and fails if the channel ends. It is called with conn.mu held.
func (ch *Channel) awaitBuffer() error {
	for len(ch.conn.out) > maxOutboundBuffer && ch.closedErr() == nil {
		ch.conn.changed.Wait()
	}
	return ch.closedErr()
}
