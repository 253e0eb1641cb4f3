package websocket

import (
	"context"
	"errors"
	"net"
	"sync"

	library "github.com/coder/websocket"
)

// The library answers a ping from within its reader, and ends the connection if that takes five seconds. A pong for a slow
// subscriber waits behind its messages for any time, so pongs are written here.

// maxPongs is how many bytes of pongs wait. Beyond it only the last ping is answered, which the standard allows.
const maxPongs = 4096

type pongs struct {
	mu      sync.Mutex
	waiting []byte // frames
	running bool   // the writer
	closed  bool
	writer  sync.WaitGroup
}

// answerPing never waits, and tells the library not to answer.
func (c *Conn) answerPing(_ context.Context, payload []byte) bool {
	const wholePong = 0x8A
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

func (c *Conn) writePongs() {
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	for frames := c.pongs.take(); len(frames) > 0; frames = c.pongs.take() {
		if _, err := c.Conn.Write(frames); err != nil {
			_ = c.Conn.Close() // nothing can follow a part of a frame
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
		_ = socket.CloseNow() // the library's finalizer would keep the connection in memory for ever; the socket is closed already
	}
	return err
}

// adopt keeps the library's side of the WebSocket, unless Close has come first.
func (c *Conn) adopt(socket *library.Conn) error {
	c.pongs.mu.Lock()
	closed := c.pongs.closed
	c.socket = socket
	c.pongs.mu.Unlock()
	if closed {
		return errors.Join(net.ErrClosed, socket.CloseNow())
	}
	return nil
}
