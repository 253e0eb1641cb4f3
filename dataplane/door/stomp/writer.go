package stomp

import (
	"strconv"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/outgoing"
	"warren/dataplane/message"
)

// writer owns the sending side of a connection.
type writer struct {
	*conn
	buf     door.SendBuffer
	message frame // reused for each MESSAGE frame
	// buffered counts the memory of the messages in buf.
	buffered outgoing.Tally
}

// write is the writer's goroutine. It sends the outbox's items until the outbox is closed or a write fails.
func (c *conn) write() {
	w := writer{conn: c, buf: door.NewSendBuffer(c.client.Socket)}
	idle := time.NewTimer(time.Hour)
	idle.Stop()
	defer idle.Stop()
	var items []item
	for closed := false; !closed && w.buf.Err() == nil; {
		select {
		case <-c.out.wake:
		case <-idle.C:
			w.buf.Send("\n") // a heart-beat
		}
		var beat time.Duration // the idle time after which a heart-beat is due; 0: never
		items, beat, closed = c.out.next(items)
		w.writeAll(items)
		clear(items)
		if cap(items) > 1024 { // do not keep the memory of a burst
			items = nil
		}
		if beat > 0 {
			idle.Reset(beat)
		}
	}
	if w.buf.Err() != nil || c.client.Socket.CloseWrite() != nil {
		c.client.Abort()
		c.client.Cancel()
	}
}

// writeAll encodes and writes items. It skips messages that are to stay in their queues because the connection is ending.
func (w *writer) writeAll(items []item) {
	if len(items) == 0 {
		return
	}
	w.buf.Begin()
	for i := range items {
		it := &items[i]
		if it.frame != nil {
			w.frame(it.frame)
		} else {
			w.buffered.Add(&it.message)
			// begin counts the message for the next report. It returns false for a message that is to stay in its queue.
			if w.unreported.begin(it) {
				w.frame(w.messageFrame(it))
			}
		}
		it.message, w.message.body = message.Message{}, nil
		if len(w.buf.Bytes) == 0 {
			w.reportWritten()
		}
	}
	w.buf.End()
	w.reportWritten()
	clear(w.message.headers)
}

// reportWritten releases the memory of the written messages, and reports them to the channel, which reopens their consumers' windows and
// acknowledges those with ack:auto. It is called when the buffer is empty.
func (w *writer) reportWritten() {
	if w.buf.Err() == nil {
		w.client.Held.Release(&w.buffered)
		w.unreported.report(w.conn)
	}
}

// messageFrame builds the MESSAGE frame of a delivery. The result is valid until the next call.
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

// frame adds a frame to the send buffer. Over a WebSocket it flushes at once, because browser clients treat each WebSocket message as one
// whole frame.
func (w *writer) frame(f *frame) {
	w.buf.Bytes = f.appendHead(w.buf.Bytes)
	w.buf.AddBody(f.body, frameEnd)
	if w.web != nil {
		w.buf.Flush()
	}
}
