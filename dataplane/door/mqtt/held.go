package mqtt

import (
	"warren/dataplane/base/deque"
	"warren/dataplane/door/outgoing"
	"warren/dataplane/message"
)

// This file accounts for the memory of the messages in an outbox (docs/design/memory.md). To park a message is to hand it to the node's
// pager, which may move it to disk until it is needed. The caller of an outbox method holds the outbox's lock, unless the method locks it
// itself.

// held refers to a message that waits for the client. The message belongs to this connection alone, is shared with other connections, or is
// parked.
type held struct {
	message *message.Message // nil while it is parked
	shared  *outgoing.SharedMessage
	parked  *outgoing.ParkedMessage
}

func (h *held) bytes() int {
	if h.parked != nil {
		return int(h.parked.Bytes())
	}
	return len(h.message.Body) + len(h.message.Properties)
}

// count adds the message to a tally for the connection's account. A parked message is not charged to that account.
func (h *held) count(t *outgoing.Tally) {
	switch {
	case h.shared != nil:
		t.AddShared(h.shared)
	case h.parked == nil:
		t.Add(h.message)
	}
}

// drop gives up the reference to the message, and adds it to a tally for the account to release.
func (h *held) drop(t *outgoing.Tally) {
	h.count(t)
	switch {
	case h.shared != nil:
		h.shared.Release()
	case h.parked != nil:
		h.parked.Release()
	default:
		*h.message = message.Message{} // cleared because it shares an array with other messages
	}
	*h = held{}
}

// parkWaitingMessages parks all messages that wait for the client's window or behind a blocked write. It locks the outbox.
func (o *outbox) parkWaitingMessages() {
	o.mu.Lock()
	defer o.mu.Unlock()
	var parked outgoing.Tally
	// mailbox has the messages that need no acknowledgement, and arrivals those that need one.
	for _, pending := range [...]*deque.Deque[arrival]{&o.mailbox, &o.arrivals} {
		for i := range pending.Len() {
			var k *outgoing.ParkedMessage
			switch h := &pending.At(i).held; {
			case h.parked != nil:
				continue
			case h.shared != nil:
				// The extra reference goes to the parked message, because drop releases the outbox's own below.
				h.shared.Retain()
				k = h.shared.Park()
			default:
				k = o.conn.client.Limits().Memory.Pager.Park(*h.message)
			}
			pending.At(i).drop(&parked)
			pending.At(i).parked = k
		}
	}
	o.conn.client.Held.Release(&parked)
}

// loading pairs a parked message with the copy that the writer has just read from disk.
type loading struct {
	parked *outgoing.ParkedMessage
	shared *outgoing.SharedMessage
}

// unpark takes a parked message back, and reports whether it is in memory now. If not, it sets o.toLoad, and the writer has to load the
// message.
func (o *outbox) unpark(h *held) bool {
	if h.parked == nil {
		return true
	}
	s := h.parked.Get()
	if s == nil && o.loaded.parked == h.parked { // load has just read the message
		s = o.loaded.shared
		s.Retain()
	}
	if s == nil {
		h.parked.Retain()
		o.toLoad = h.parked
		return false
	}
	h.parked.Release()
	*h = held{message: &s.Message, shared: s}
	var t outgoing.Tally
	h.count(&t)
	o.conn.client.Held.Hold(&t)
	return true
}

// load reads k, which is the outbox's toLoad, from disk, and lets the outbox prepare it for sending. unpark finds the message in o.loaded
// during that call. load releases the reference that unpark has taken for toLoad.
func (w *writer) load(k *outgoing.ParkedMessage) {
	s, err := k.Load(w.ctx, "connection "+w.client.Info.Name())
	if err != nil {
		w.end(w.toMQTTError(err))
		return
	}
	defer s.Release()
	o := &w.out
	o.mu.Lock()
	defer o.mu.Unlock()
	defer k.Release()
	o.toLoad, o.loaded = nil, loading{k, s}
	o.prepare()
	o.loaded = loading{}
}

func releaseAll(page []*outgoing.ParkedMessage) {
	for _, k := range page {
		k.Release()
	}
}

// discard releases all messages after the writer has ended. It locks the outbox.
func (o *outbox) discard() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.phase = closed
	if o.answers.closing != nil {
		o.answers.closing.Stop()
	}
	o.answers.holds.giveUp()
	var all outgoing.Tally
	for o.mailbox.Len() > 0 {
		new(o.mailbox.Pop()).drop(&all)
	}
	for o.arrivals.Len() > 0 {
		new(o.arrivals.Pop()).drop(&all)
	}
	for o.ready.Len() > 0 {
		new(o.ready.Pop()).drop(&all)
	}
	for _, run := range o.retained {
		releaseAll(run.page)
	}
	if o.toLoad != nil {
		o.toLoad.Release()
	}
	o.retained, o.toLoad = nil, nil
	o.conn.client.Held.Release(&all)
}
