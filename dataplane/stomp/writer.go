package stomp

import (
	"net"
	"strconv"
	"sync"
	"time"

	"warren/dataplane/message"
	"warren/dataplane/outgoing"
)

const (
	// writeSize is how many bytes are gathered before a write.
	writeSize = 32 << 10
	// directSize: bodies from here on are written from where they are, not copied.
	directSize = 16 << 10
	// drainEvery: window is given back after so many messages, and at the end of a batch.
	drainEvery = 64
)

// buffers are those of the writers at work: a connection holds one only while it writes.
var buffers = sync.Pool{New: func() any { b := make([]byte, 0, writeSize+directSize); return &b }}

// writer owns the sending side of a connection.
type writer struct {
	*conn
	buf     []byte
	err     error
	message frame // its memory is used again
}

// write sends what the outbox has, until that is closed or a write fails.
func (c *conn) write() {
	w := writer{conn: c}
	idle := time.NewTimer(time.Hour)
	idle.Stop()
	defer idle.Stop()
	var items []item
	for closed := false; !closed && w.err == nil; {
		select {
		case <-c.out.wake:
		case <-idle.C:
			_, w.err = c.client.Socket.Write([]byte{'\n'})
		}
		var beat time.Duration
		items, beat, closed = c.out.next(items)
		w.writeAll(items)
		if clear(items); cap(items) > 1024 {
			items = nil
		}
		if beat > 0 {
			idle.Reset(beat)
		}
	}
	if w.err != nil || c.client.Socket.CloseWrite() != nil {
		c.client.Cut()
		c.client.Cancel()
	}
}

func (w *writer) writeAll(items []item) {
	if len(items) == 0 {
		return
	}
	pooled := buffers.Get().(*[]byte)
	defer buffers.Put(pooled)
	w.buf = (*pooled)[:0]
	var run int // messages for one subscription whose window is not given back yet
	var bytes int64
	var written outgoing.Tally
	for i := range items {
		it := &items[i]
		if it.frame != nil {
			w.frame(it.frame)
			continue
		}
		w.frame(w.messageFrame(it))
		run++
		bytes += int64(len(it.message.Body))
		written.Add(&it.message)
		it.message, w.message.body = message.Message{}, nil
		if w.err == nil && (run == drainEvery || i+1 == len(items) || items[i+1].to != it.to) {
			w.client.Held.Release(&written)
			w.channel.Drained(it.to.tag, run, bytes)
			run, bytes = 0, 0
		}
	}
	w.flush()
	clear(w.message.headers)
	w.buf, w.message.body = nil, nil
}

func (w *writer) messageFrame(it *item) *frame {
	f, m := &w.message, &it.message
	f.command, f.headers, f.body = "MESSAGE", f.headers[:0], m.Body
	if id, named := it.to.id(); named {
		f.headers = append(f.headers, header{"subscription", id})
	}
	id := it.to.tag + idSeparator + w.session + idSeparator + strconv.FormatUint(it.number, 10)
	f.headers = append(f.headers, header{"destination", destinationOf(m.Exchange, m.RoutingKey)}, header{"message-id", id},
		header{"redelivered", strconv.FormatBool(it.redelivered)})
	if it.to.mode != ackAuto && w.version == "1.2" {
		f.headers = append(f.headers, header{"ack", id})
	}
	f.addProperties(m.Properties)
	return f
}

// frame writes a frame, or gathers it. Browsers take each message of a WebSocket for one whole frame.
func (w *writer) frame(f *frame) {
	w.buf = f.appendHead(w.buf)
	switch {
	case len(f.body) < directSize:
		w.buf = append(w.buf, f.body...)
	case w.err != nil:
		w.buf = w.buf[:0]
	default:
		w.err = w.client.Socket.WriteParts(net.Buffers{w.buf, f.body, []byte(frameEnd)})
		w.buf = w.buf[:0]
		return
	}
	if w.buf = append(w.buf, frameEnd...); len(w.buf) >= writeSize || w.web != nil {
		w.flush()
	}
}

func (w *writer) flush() {
	if w.err == nil && len(w.buf) > 0 {
		_, w.err = w.client.Socket.Write(w.buf)
	}
	w.buf = w.buf[:0]
}
