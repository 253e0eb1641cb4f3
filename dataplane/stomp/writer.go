package stomp

import (
	"strconv"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/outgoing"
)

// writer owns the sending side of a connection.
type writer struct {
	*conn
	buf     door.SendBuffer
	message frame // its memory is used again
	// withholds is set once a message was left to its queue. No later one may be written, since Drained counts them in their order.
	withholds bool
	// runs and gathered are the messages in buf.
	runs     []run
	gathered outgoing.Tally
}

// write sends what the outbox has, until that is closed or a write fails.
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
			w.buf.Send("\n")
		}
		var beat time.Duration
		items, beat, closed = c.out.next(items)
		w.writeAll(items)
		c.out.wrote()
		clear(items)
		if cap(items) > 1024 {
			items = nil
		}
		if beat > 0 {
			idle.Reset(beat)
		}
	}
	if w.buf.Err() != nil || c.client.Socket.CloseWrite() != nil {
		c.client.Cut()
		c.client.Cancel()
	}
}

// run counts the messages for one subscription that are gathered in the buffer.
type run struct {
	to       *subscription
	messages int
	bytes    int64
}

func (w *writer) writeAll(items []item) {
	if len(items) == 0 {
		return
	}
	w.buf.Begin()
	for i := range items {
		it := &items[i]
		switch {
		case it.frame != nil:
			w.frame(it.frame)
		case w.withholds || !it.to.private && w.out.leaving.Load():
			w.withholds = true
			w.gathered.Add(&it.message)
		default:
			w.frame(w.messageFrame(it))
			w.count(it)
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

func (w *writer) count(it *item) {
	if len(w.runs) == 0 || w.runs[len(w.runs)-1].to != it.to {
		w.runs = append(w.runs, run{to: it.to})
	}
	last := &w.runs[len(w.runs)-1]
	last.messages++
	last.bytes += int64(len(it.message.Body))
	w.gathered.Add(&it.message)
}

// reportWritten is called when the buffer is empty. It gives the windows of the written messages back, which also acknowledges those
// with ack:auto.
func (w *writer) reportWritten() {
	if w.buf.Err() != nil {
		return
	}
	w.client.Held.Release(&w.gathered)
	for _, r := range w.runs {
		w.channel.Drained(r.to.tag, r.messages, r.bytes)
	}
	clear(w.runs)
	w.runs = w.runs[:0]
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
	w.buf.Bytes = f.appendHead(w.buf.Bytes)
	w.buf.AddBody(f.body, frameEnd)
	if w.web != nil {
		w.buf.Flush()
	}
}
