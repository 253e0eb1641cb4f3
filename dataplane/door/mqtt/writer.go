package mqtt

import (
	"sync"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/mqtt/packet"
	"warren/dataplane/door/outgoing"
)

// writer owns the sending side of a connection while there is something to send.
type writer struct {
	*conn
	buf   door.SendBuffer
	batch []prepared
	// settled is set while the channel has settlements that are not flushed.
	settled bool
}

// writers pools the writers and their batches, so that an idle connection holds none.
var writers = sync.Pool{New: func() any { return new(writer) }}

// write is the writer's goroutine. It runs until the outbox has nothing more to send.
func (c *conn) write() {
	w := writers.Get().(*writer)
	w.conn, w.buf = c, door.NewSendBuffer(c.client.Socket)
	w.buf.Begin()
	for w.step() {
	}
	w.buf.End()
	w.conn, w.buf = nil, door.SendBuffer{}
	writers.Put(w)
}

// step sends one batch, and loads further messages if necessary. It reports whether there is more work.
func (w *writer) step() bool {
	o := &w.out
	o.mu.Lock()
	o.prepare()
	w.buf.Bytes, o.control = append(w.buf.Bytes, o.control...), nil // packets other than PUBLISH go first
	for o.sendsMessages() && o.headIsReady() {
		w.batch = append(w.batch, o.ready.Pop())
	}
	// Under the lock, the writer only notes what the next batch needs: a message that has to be read back from disk (load), or a page of
	// retained messages (run). It fetches them after this batch is sent.
	last, fetches := o.phase == closing, o.needsPage()
	var load *outgoing.ParkedMessage
	if o.needsLoad() {
		load = o.toLoad
	}
	var run retainedRun
	if fetches {
		run = o.retained[0]
	}
	o.writingSince = time.Now()
	o.mu.Unlock()
	signal(o.changed)

	w.sendBatch()
	w.passSettlements()
	if w.settled {
		w.settled = false
		w.flush()
	}
	if last || w.buf.Err() != nil {
		w.hangUp()
	} else {
		w.client.AwaitSent(w.ctx)
		if load != nil {
			w.load(load)
		} else if fetches {
			w.fetchRetainedPage(run)
		}
	}

	o.mu.Lock()
	defer o.mu.Unlock()
	o.writingSince = time.Time{}
	if last || w.buf.Err() != nil {
		o.phase = closed
	}
	o.running = o.phase != closed && o.hasWork()
	return o.running
}

// passSettlements hands the acknowledgements and rejections that the outbox has collected to the channel. step flushes them.
func (w *writer) passSettlements() {
	if all := w.out.takeSettlements(); len(all) > 0 {
		w.settle(all...)
		w.settled = true
	}
}

// hangUp ends the sending side, and wakes the reader.
func (w *writer) hangUp() {
	switch {
	case w.buf.Err() != nil && w.ctx.Err() == nil: // wait a little, because the reader may still find a DISCONNECT
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.failure == nil {
			w.resetTimer(linger, w.abandon)
		}
	// The socket is closed at once after an error, if the client itself has ended the connection, or if nothing was written. Otherwise only
	// the sending side is shut down, and the deadline interrupts the reader.
	case w.buf.Err() != nil || w.failed() == errHungUp || w.buf.Writes() == 0 || w.client.Socket.CloseWrite() != nil:
		w.client.Abort()
	default:
		_ = w.client.Socket.SetReadDeadline(time.Now()) // on a closed socket the read fails too
	}
}

// fetchRetainedPage reads the next page of a subscription's retained messages.
func (w *writer) fetchRetainedPage(run retainedRun) {
	page, next, err := w.device.Retained(w.ctx, run.subscription.key, run.next, true) // true: wait if memory is short
	if err != nil {
		w.end(w.toMQTTError(err))
		return
	}
	w.out.mu.Lock()
	defer w.out.mu.Unlock()
	w.out.setFetchedPage(run, page, next)
}

// sendBatch writes the batch to the socket, and releases the memory of its messages.
func (w *writer) sendBatch() {
	for i := range w.batch {
		if out := &w.batch[i]; !out.skipped {
			w.publish(out)
		}
	}
	w.buf.Flush()
	if w.buf.Err() == nil {
		w.noteSent()
	}
	var written outgoing.Tally
	for i := range w.batch {
		w.batch[i].drop(&written)
	}
	w.client.Held.Release(&written)
	clear(w.batch)
	w.batch = w.batch[:0]
}

// noteSent reopens the consumers' windows for the messages of the batch, and counts those that were sent without a queue.
func (w *writer) noteSent() {
	unqueued, run, bytes := 0, 0, int64(0)
	for i := range w.batch {
		out := &w.batch[i]
		if out.from == nil {
			if !out.skipped && out.qos == 0 {
				unqueued++
			}
			continue
		}
		run++
		bytes += int64(len(out.message.Body))
		if i+1 == len(w.batch) || w.batch[i+1].from != out.from {
			w.channel.Drained(out.from.queue, run, bytes)
			run, bytes = 0, 0
		}
	}
	if unqueued > 0 {
		w.device.Count(unqueued, 0)
	}
}

// publish adds a PUBLISH to the send buffer. A message that exceeds the client's maximum packet size is rejected, as the standard requires.
func (w *writer) publish(out *prepared) {
	m := out.message
	p := packet.Packet{Type: packet.Publish, Topic: w.cfg.TopicOf(out.key), Payload: m.Body, QoS: out.qos, Retain: out.retain}
	if out.flight != nil { // nil with QoS 0
		p.ID, p.Dup = out.flight.ID, out.redelivered
	}
	topic, isNew := p.Topic, false
	if w.version == packet.V5 {
		p.Properties = w.cfg.propertiesOf(m, &out.extras, w.client.Limits().Clock.Time)
		for _, id := range out.ids {
			p.Properties = append(p.Properties, packet.Property{ID: packet.SubscriptionID, Number: id})
		}
		isNew = w.applyTopicAlias(&p)
	}
	before := len(w.buf.Bytes)
	w.buf.Bytes = packet.AppendHead(w.buf.Bytes, &p, w.version)
	if len(w.buf.Bytes)-before+len(m.Body) > w.maxSize {
		w.buf.Bytes = w.buf.Bytes[:before]
		w.out.update(func() { w.out.skip(out, door.Rejected) })
		return
	}
	if out.delivery != 0 && out.flight == nil { // QoS 0 is at most once, so acknowledge before the client can receive it
		w.out.update(func() { w.out.skip(out, door.AutoAcked) })
		w.passSettlements()
	}
	if isNew {
		w.outgoingAliases[topic] = uint16(len(w.outgoingAliases) + 1)
	}
	w.buf.AddBody(m.Body, "")
}

// applyTopicAlias assigns topic aliases to the first topics that a client receives, as RabbitMQ does, and applies them to p. It reports whether
// p introduces a new alias.
func (w *writer) applyTopicAlias(p *packet.Packet) (isNew bool) {
	alias, known := w.outgoingAliases[p.Topic]
	switch {
	case known:
		p.Topic = ""
	case len(w.outgoingAliases) >= w.out.aliases || len(p.Topic) < 2: // the client allows no more aliases, or the topic is shorter than an alias
		return false
	case w.outgoingAliases == nil:
		w.outgoingAliases = map[string]uint16{}
		fallthrough
	default:
		alias = uint16(len(w.outgoingAliases) + 1)
	}
	p.Properties = append(p.Properties, packet.Property{ID: packet.TopicAlias, Number: uint32(alias)})
	return !known
}
