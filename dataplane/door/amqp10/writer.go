package amqp10

import (
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/outgoing"
	"warren/dataplane/message/amqp10wire"
)

// maxControlBytes is how many bytes of control frames may wait for a client before the reader stops reading from it.
const maxControlBytes = 256 << 10

// batch is a sequence of encoded frames, with the memory and consumer windows to release once they are written.
type batch struct {
	parts    [][]byte
	payload  int            // bytes of messages
	weight   int64          // the size of the control frames, which no consumer's window limits
	held     outgoing.Tally // the memory of the batch's messages
	finished []finished
	last     bool // the connection's final batch
}

// finished counts the messages of a link whose last frames are in a batch.
type finished struct {
	link     *consumer
	messages int
}

// frame adds the head of a frame. The caller appends its payload bytes to parts.
func (b *batch) frame(channel uint16, p amqp10wire.Performative, payload int) {
	b.parts = append(b.parts, amqp10wire.AppendFrame(make([]byte, 0, amqp10wire.MaxTransferHead), channel, p, payload))
	b.payload += payload
}

// control adds a frame without a payload.
func (b *batch) control(channel uint16, p amqp10wire.Performative) {
	b.frame(channel, p, 0)
	b.weight += frameWeight + int64(len(b.parts[len(b.parts)-1]))
}

// finish records that the batch completes one more message of a link.
func (b *batch) finish(l *consumer) {
	if n := len(b.finished); n == 0 || b.finished[n-1].link != l {
		b.finished = append(b.finished, finished{link: l})
	}
	b.finished[len(b.finished)-1].messages++
}

// writer owns the sending side of a connection. Other goroutines queue batches without blocking, and only the writer's goroutine waits for
// the client.
type writer struct {
	client *door.Client
	wake   chan struct{}
	room   chan<- struct{} // tells the reader that the control frames may no longer exceed maxControlBytes
	weight atomic.Int64    // the sum of the queued batches' weights

	mu      sync.Mutex
	batches []batch
	closed  bool
	idle    time.Duration // an empty frame is sent after this time without output; 0: never
}

func newWriter(c *door.Client, room chan<- struct{}) *writer {
	return &writer{client: c, wake: make(chan struct{}, 1), room: room}
}

// push queues the content of b for writing, and empties b.
func (w *writer) push(b *batch) {
	if len(b.parts) == 0 && !b.last {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.closed {
		w.batches, w.closed = append(w.batches, *b), b.last
		w.weight.Add(b.weight)
		signal(w.wake)
	}
	*b = batch{}
}

// send queues one control frame on channel 0.
func (w *writer) send(p amqp10wire.Performative) {
	var b batch
	b.control(0, p)
	w.push(&b)
}

func (w *writer) sendHeader(header string) { w.push(&batch{parts: [][]byte{[]byte(header)}}) }

func (w *writer) full() bool { return w.weight.Load() > maxControlBytes }

func (w *writer) keepAlive(idle time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.idle = idle
}

// run writes until the last batch, or until a write fails.
func (w *writer) run() {
	timer := time.NewTimer(time.Hour)
	timer.Stop()
	defer timer.Stop()
	var err error
	for closed := false; !closed && err == nil; {
		select {
		case <-timer.C:
			w.sendHeader(amqp10wire.EmptyFrame)
		case <-w.wake:
		}
		w.mu.Lock()
		batches, idle := w.batches, w.idle
		w.batches, closed = nil, w.closed
		w.mu.Unlock()
		err = w.write(batches)
		if idle > 0 {
			timer.Reset(idle)
		}
	}
	if err != nil || w.client.Socket.CloseWrite() != nil {
		w.client.Abort()
		w.client.Cancel()
	}
}

// write writes batches to the socket, and releases their memory and consumer windows.
func (w *writer) write(batches []batch) error {
	out := door.NewSendBuffer(w.client.Socket)
	out.Begin()
	defer out.End()
	for i := range batches {
		b := &batches[i]
		for _, part := range b.parts {
			out.AddBody(part, "")
			if out.Err() != nil {
				return out.Err()
			}
		}
		w.client.Held.Release(&b.held)
		for _, f := range b.finished {
			f.link.onWritten(f.messages)
		}
		if w.weight.Add(-b.weight)+b.weight > maxControlBytes { // the writer was full before this batch was written
			signal(w.room)
		}
		*b = batch{}
	}
	out.Flush()
	return out.Err()
}
