package amqp

import (
	"sync"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
	"warren/dataplane/door/outgoing"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
)

const (
	// drainEvery is the number of encoded items after which the consumers' windows are reopened, so that the backend delivers more. That
	// also happens at the end of a batch.
	drainEvery = 64
	// maxBacklog is how many outboxes and methods on channel 0 may wait for the writer before the reader is held back.
	maxBacklog = 1 << 13
)

// writer owns the sending side of a connection once the handshake is done. The outboxes of channels with output wait in a list. The writer
// serves them in turn, so that none delays the others for longer than one batch.
type writer struct {
	visible  func(properties []byte) []byte // strips the headers that this client must not see
	nc       *door.Meter
	held     *outgoing.Account // counts the messages that wait to be written
	frameMax int

	mu         sync.Mutex
	waiting    []*outbox      // the outboxes that have something to send
	control    []codec.Method // on channel 0
	final      bool           // connection.close or close-ok is in control; nothing follows it
	wake       chan struct{}
	room       chan struct{} // signalled when the writer has taken waiting and control
	cancelConn func()        // cancels the connection's context after a failed write
	stop       chan struct{} // closed to make run write the remaining output and return
	done       chan struct{} // closed when run has returned

	// Only the goroutine of run uses these fields.
	out   door.SendBuffer
	sent  uint64 // the socket's count of writes at the last heartbeat tick
	ended bool   // the final method was encoded
	batch batch
}

// newWriter makes a writer, which cancels the client when a write fails.
func newWriter(c *door.Client, frameMax uint32) *writer {
	visible := property.Visible
	// A shovel, federation link or mover also gets internal headers that must travel with the message.
	if c.Info.HasResendsProperty() {
		visible = property.Forwardable
	}
	return &writer{
		visible: visible,
		nc:      c.Socket, held: c.Held, frameMax: int(frameMax), out: door.NewSendBuffer(c.Socket), cancelConn: c.Cancel,
		wake: make(chan struct{}, 1), room: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{}),
	}
}

// signal wakes run without blocking.
func (w *writer) signal() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// enqueue adds an outbox to those that the writer has to serve.
func (w *writer) enqueue(o *outbox) {
	w.mu.Lock()
	w.waiting = append(w.waiting, o)
	w.mu.Unlock()
	w.signal()
}

// send queues a method on channel 0. After a final method, further ones are dropped.
func (w *writer) send(m codec.Method, final bool) {
	w.mu.Lock()
	if !w.final {
		w.control = append(w.control, m)
		w.final = final
	}
	w.mu.Unlock()
	w.signal()
}

// waitRoom blocks the reader while more than maxBacklog outboxes and methods wait for the writer. A client that opens and closes
// channels without reading could otherwise make that list grow without end.
func (w *writer) waitRoom(stopping <-chan struct{}) {
	for {
		w.mu.Lock()
		n := len(w.waiting) + len(w.control)
		w.mu.Unlock()
		if n <= maxBacklog {
			return
		}
		select {
		case <-w.room:
		case <-w.done:
			return
		case <-stopping:
			return
		}
	}
}

// run is the writer's goroutine. It writes what is queued, and a heartbeat after half an interval without a write. It returns when
// stop is closed or a write fails. After a failed write it closes the socket, so that the reader notices.
func (w *writer) run(heartbeat time.Duration) {
	defer close(w.done)
	w.sent = w.out.Writes()
	var tick <-chan time.Time
	if heartbeat > 0 {
		t := time.NewTicker(heartbeat / 2)
		defer t.Stop()
		tick = t.C
	}
	for {
		stopping := false
		select {
		case <-w.wake:
		case <-tick:
			if w.out.Writes() == w.sent && !w.ended {
				w.out.Send(codec.HeartbeatPayload)
			}
			w.sent = w.out.Writes()
		case <-w.stop:
			stopping = true
		}
		w.serve()
		if w.out.Err() != nil {
			_ = w.nc.Close() // the reader reports what happened
			w.cancelConn()   // the reader may be waiting for a channel that waits for this writer
			return
		}
		if stopping {
			return
		}
	}
}

// serve writes until nothing is waiting or a write fails. In each round, the channels' outboxes come before the methods on channel
// 0, so that connection.close follows what was queued before it.
func (w *writer) serve() {
	defer w.out.End()
	for w.out.Err() == nil {
		w.mu.Lock()
		control, waiting := w.control, w.waiting
		w.control, w.waiting = nil, nil
		final := w.final
		w.mu.Unlock()
		select {
		case w.room <- struct{}{}:
		default:
		}
		if len(control)+len(waiting) == 0 {
			break
		}
		w.out.Begin()
		for _, o := range waiting {
			w.outbox(o)
		}
		for _, m := range control {
			if !w.ended {
				w.out.Bytes = codec.AppendMethodFrame(w.out.Bytes, 0, m)
			}
		}
		w.ended = w.ended || final && len(control) > 0
		w.reuse(waiting)
		w.out.Flush()
	}
}

// reuse keeps the memory of a served list for the next outboxes, unless a new list has been begun.
func (w *writer) reuse(waiting []*outbox) {
	clear(waiting)
	w.mu.Lock()
	if w.waiting == nil {
		w.waiting = waiting[:0]
	}
	w.mu.Unlock()
}

// outbox takes the content of one outbox and encodes it: first the items, then the confirms. After the connection's final method it
// discards them instead.
func (w *writer) outbox(o *outbox) {
	o.take(&w.batch)
	if w.ended {
		return
	}
	items := w.batch.items
	for i, reported := 0, 0; i < len(items); i++ {
		w.item(o, &items[i])
		if i+1-reported == drainEvery || i == len(items)-1 {
			w.releaseWritten(o, items[reported:i+1])
			reported = i + 1
		}
		w.out.FlushIfFull()
	}
	for _, c := range w.batch.confirms {
		w.out.Bytes = w.confirm(w.out.Bytes, o.channel, c)
	}
	if cap(items) > 1024 { // the memory of an unusually large batch is not kept
		w.batch.items = nil
	}
}

// releaseWritten releases encoded items from the connection's memory account, and reopens the consumers' windows for the deliveries among them.
func (w *writer) releaseWritten(o *outbox, items []item) {
	var written outgoing.Tally
	for i := range items {
		if items[i].kind != itemReply {
			written.Add(&items[i].msg)
		}
	}
	w.held.Release(&written)
	for i := range items {
		c := items[i].consumer
		if c == nil || c.drained == 0 {
			continue
		}
		n, bytes := c.drained, c.drainedBytes
		c.drained, c.drainedBytes = 0, 0
		o.sent(c, n, bytes) // reopens the consumer's window at the backend
	}
	clear(items)
}

// item encodes one item with its content. A delivery is counted in its consumer's drained, by which releaseWritten reopens the consumer's
// window.
func (w *writer) item(o *outbox, it *item) {
	start := len(w.out.Bytes)
	switch it.kind {
	case itemReply:
		w.out.Bytes = codec.AppendMethodFrame(w.out.Bytes, o.channel, it.m)
		return
	case itemDeliver:
		m := codec.BasicDeliver{ConsumerTag: it.consumer.tag, DeliveryTag: it.tag, Redelivered: it.redelivered,
			Exchange: it.msg.Exchange, RoutingKey: it.msg.RoutingKey}
		w.out.Bytes = codec.CloseFrame(m.Append(codec.OpenFrame(w.out.Bytes, codec.FrameMethod, o.channel)), start)
		it.consumer.drained++
		it.consumer.drainedBytes += int64(len(it.msg.Body))
	case itemGet:
		m := codec.BasicGetOk{DeliveryTag: it.tag, Redelivered: it.redelivered,
			Exchange: it.msg.Exchange, RoutingKey: it.msg.RoutingKey, MessageCount: it.count}
		w.out.Bytes = codec.CloseFrame(m.Append(codec.OpenFrame(w.out.Bytes, codec.FrameMethod, o.channel)), start)
	case itemReturn:
		m := codec.BasicReturn{ReplyCode: it.code, ReplyText: it.text, Exchange: it.msg.Exchange, RoutingKey: it.msg.RoutingKey}
		w.out.Bytes = codec.CloseFrame(m.Append(codec.OpenFrame(w.out.Bytes, codec.FrameMethod, o.channel)), start)
	}
	w.content(o.channel, &it.msg)
}

// content writes the header and the body; no frame is larger than frame-max.
func (w *writer) content(channel uint16, m *message.Message) {
	w.out.Bytes = codec.AppendHeaderFrame(w.out.Bytes, channel, len(m.Body), w.visible(m.Properties))
	for body := m.Body; len(body) > 0; {
		part := body[:min(len(body), w.frameMax-codec.FrameOverhead)]
		body = body[len(part):]
		w.out.Bytes = codec.OpenBodyFrame(w.out.Bytes, channel, len(part))
		w.out.AddBody(part, "")
		w.out.Bytes = append(w.out.Bytes, codec.FrameEnd)
	}
}

// confirm appends the frame of a basic.ack or basic.nack to b, without allocating a method.
func (w *writer) confirm(b []byte, channel uint16, c confirmFrame) []byte {
	start := len(b)
	b = codec.OpenFrame(b, codec.FrameMethod, channel)
	if c.nack {
		m := codec.BasicNack{DeliveryTag: c.tag, Multiple: c.multiple}
		return codec.CloseFrame(m.Append(b), start)
	}
	m := codec.BasicAck{DeliveryTag: c.tag, Multiple: c.multiple}
	return codec.CloseFrame(m.Append(b), start)
}

// sendOn sends a method on a channel that has no outbox any more.
func (w *writer) sendOn(channel uint16, m codec.Method) {
	o := &outbox{w: w, channel: channel, room: make(chan struct{}, 1)}
	o.reply(m, true) // the outbox accepts nothing after m
}
