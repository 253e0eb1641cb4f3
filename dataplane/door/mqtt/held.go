package mqtt

import (
	"warren/dataplane/base/deque"
	"warren/dataplane/door/outgoing"
	"warren/dataplane/message"
)

// How the messages in an outbox count in the node's memory (docs/design/memory.md). Every method of the outbox here
// needs its lock, unless it takes it.

// held is a message for the client. It is the connection's own, shared with others, or parked.
type held struct {
	message *message.Message // nil while it is parked
	shared  *outgoing.Shared
	parked  *outgoing.Parked
}

func (h *held) bytes() int {
	if h.parked != nil {
		return int(h.parked.Bytes())
	}
	return len(h.message.Body) + len(h.message.Properties)
}

// count adds the message to a tally for the connection's account.
func (h *held) count(t *outgoing.Tally) {
	switch {
	case h.shared != nil:
		t.AddShared(h.shared)
	case h.parked == nil:
		t.Add(h.message)
	}
}

// drop lets go of the message, and adds it to a tally for the account to release.
func (h *held) drop(t *outgoing.Tally) {
	h.count(t)
	switch {
	case h.shared != nil:
		h.shared.Release()
	case h.parked != nil:
		h.parked.Release()
	default:
		*h.message = message.Message{} // it lies in one array with others
	}
	*h = held{}
}

// park takes the lock. It lets the node move what waits for the client's window, or behind a write, out of memory.
func (o *outbox) park() {
	o.mu.Lock()
	defer o.mu.Unlock()
	var parked outgoing.Tally
	for _, line := range [...]*deque.Deque[arrival]{&o.mailbox, &o.arrivals} {
		for i := range line.Len() {
			var k *outgoing.Parked
			switch h := &line.At(i).held; {
			case h.parked != nil:
				continue
			case h.shared != nil:
				h.shared.Retain()
				k = h.shared.Park()
			default:
				k = o.conn.client.Limits().Memory.Pager.Park(*h.message)
			}
			line.At(i).drop(&parked)
			line.At(i).parked = k
		}
	}
	o.conn.client.Held.Release(&parked)
}

// loading is a parked message that is not in memory, and what the writer has read of it.
type loading struct {
	parked *outgoing.Parked
	shared *outgoing.Shared
}

// unpark reports whether the message is in memory now. If not, the writer has to load it.
func (o *outbox) unpark(h *held) bool {
	if h.parked == nil {
		return true
	}
	s := h.parked.Get()
	if s == nil && o.loaded.parked == h.parked {
		s = o.loaded.shared
		s.Retain()
	}
	if s == nil {
		h.parked.Retain()
		o.missing = h.parked
		return false
	}
	h.parked.Release()
	*h = held{message: &s.Message, shared: s}
	var t outgoing.Tally
	h.count(&t)
	o.conn.client.Held.Hold(&t)
	return true
}

// load reads the message that the outbox misses, and has it prepared.
func (w *writer) load(k *outgoing.Parked) {
	s, err := k.Load(w.ctx, "connection "+w.client.Info.Name())
	if err != nil {
		w.end(w.reasonOf(err))
		return
	}
	defer s.Release()
	o := &w.out
	o.mu.Lock()
	defer o.mu.Unlock()
	defer k.Release()
	o.missing, o.loaded = nil, loading{k, s}
	o.prepare()
	o.loaded = loading{}
}

func releaseAll(page []*outgoing.Parked) {
	for _, k := range page {
		k.Release()
	}
}

// discard takes the lock, and lets go of everything after the writer has ended.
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
	if o.missing != nil {
		o.missing.Release()
	}
	o.retained, o.missing = nil, nil
	o.conn.client.Held.Release(&all)
}
