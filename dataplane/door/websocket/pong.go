package websocket

import (
	"context"
	"errors"
	"net"
	"sync"

	library "github.com/coder/websocket"
)

// This file answers pings. The WebSocket library would answer a ping from within its reader, and close the connection if that takes five
// seconds. But a pong for a slow subscriber can wait indefinitely behind its messages, so a separate goroutine writes the pongs.

// maxPongs is how many bytes of pongs may wait. Beyond that only the latest ping is answered, which the standard allows.
const maxPongs = 4096

type pongs struct {
	mu      sync.Mutex
	waiting []byte // encoded pong frames
	running bool   // the goroutine of writePongs is running
	closed  bool
	writer  sync.WaitGroup
}

// answerPing queues a pong without blocking. It returns false, which tells the library not to answer.
func (c *Conn) answerPing(_ context.Context, payload []byte) bool {
	const wholePong = 0x8A // a frame's first byte: FIN and the opcode of a pong
	p := &c.pongs
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.waiting) > maxPongs {
		p.waiting = nil
	}
	p.waiting = append(append(p.waiting, wholePong, byte(len(payload))), payload...) // a ping has at most 125 bytes
	if !p.running && !p.closed {
		p.running = true
		p.writer.Go(c.writePongs)
	}
	return false
}

// writePongs writes the queued pongs until none is left.
func (c *Conn) writePongs() {
	c.writing <- struct{}{} // the lock that keeps a pong out of the middle of a message
	defer func() { <-c.writing }()
	for frames := c.pongs.take(); len(frames) > 0; frames = c.pongs.take() {
		if _, err := c.Conn.Write(frames); err != nil {
			_ = c.Conn.Close() // after a partly written frame, the stream is unusable
		}
	}
}

func (p *pongs) take() (frames []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	frames, p.waiting = p.waiting, nil
	p.running = len(frames) > 0
	return frames
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.pongs.mu.Lock()
	socket := c.socket
	c.pongs.closed = true
	c.pongs.mu.Unlock()
	err := c.Conn.Close()
	c.pongs.writer.Wait()
	if socket != nil {
		_ = socket.CloseNow() // the socket is closed already, but the library's finalizer would keep the connection in memory for ever
	}
	return err
}

// setSocket stores the library's connection after the upgrade. It fails if Close was called first.
func (c *Conn) setSocket(socket *library.Conn) error {
	c.pongs.mu.Lock()
	closed := c.pongs.closed
	c.socket = socket
	c.pongs.mu.Unlock()
	if closed {
		return errors.Join(net.ErrClosed, socket.CloseNow())
	}
	return nil
}
