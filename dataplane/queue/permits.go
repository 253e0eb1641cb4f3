package queue

import (
	"warren/dataplane/backingqueue"
	"warren/dataplane/memory"
	"warren/dataplane/queue/protocol"
)

// Permits gives a queue room in memory for its deliveries (docs/design/memory.md). A message that finds none stays
// ready, and so loses no attempt.
type Permits interface {
	// Room reports whether a body of that size may be sent to a node now. If not, a Flush follows when it may.
	Room(to protocol.NodeID, body int64) bool
	// MayHoard is Room for a consumer that has a memory.Hoard.
	MayHoard(to protocol.NodeID) bool
	// Spend says that a message with such a body is sent, which takes size bytes in all.
	Spend(to protocol.NodeID, body, size int64)
}

// taker is a consumer or a basic.get that wants the next message.
type taker struct {
	node    *node
	unacked int
	// overdrawn: it has had its memory.Allowance, and has not read that yet.
	overdrawn bool
	// waits: the next message found no room.
	waits bool
}

// mayRead asks for room before a large message is read. Small messages mostly follow each other, and are spared the
// look into the index.
func (t *taker) mayRead(r *ready) bool {
	permits := r.opt.Permits
	if permits == nil {
		return true
	}
	t.waits = t.unacked >= memory.Hoard && !permits.MayHoard(t.node.id)
	if t.waits || r.small {
		return !t.waits
	}
	for l := r.count() - 1; l >= 0; l-- {
		if seq, _, ok := r.headOf(l); ok {
			body := r.b.BodySize(seq)
			t.waits = body > memory.Allowance && !permits.Room(t.node.id, body)
			break
		}
	}
	return !t.waits
}

// take counts a message that was read, if there is room for it.
func (t *taker) take(r *ready, e *backingqueue.Entry) bool {
	permits := r.opt.Permits
	if permits == nil {
		return true
	}
	body, size := int64(len(e.Message.Body)), protocol.Size(&e.Message)
	r.small = !memory.IsLarge(body)
	room := permits.Room(t.node.id, body)
	t.waits = !room && (t.overdrawn || size > memory.Allowance)
	if t.waits {
		r.small = body <= memory.Allowance
		return false
	}
	t.overdrawn = !room
	permits.Spend(t.node.id, body, size)
	return true
}
