package queue

import (
	"warren/dataplane/base/memory"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// This file keeps deliveries within the node's memory budget, so that consumers that do not read cannot exhaust the node's memory. The
// budget is checked before a message is read from the store (mayRead), and charged afterwards (take). A consumer that has read all its
// deliveries may get one small message beyond the budget (memory.ConsumerAllowance), so that stalled clients do not stop all others.

// Permits is the node's memory budget for deliveries (docs/design/memory.md). A message for which there is no room stays ready, so no
// delivery attempt is counted for it.
type Permits interface {
	// HasRoom reports whether a body of that size may be sent to a node now. If not, a Flush follows when it may.
	HasRoom(to protocol.NodeID, body int64) bool
	// MayExceedUnackedLimit reports whether a consumer that has very many unacknowledged messages (memory.UnackedLimit or more) may be sent another.
	MayExceedUnackedLimit(to protocol.NodeID) bool
	// Charge charges a delivery to the budget. body is the size of the body, and size that of the whole message.
	Charge(to protocol.NodeID, body, size int64)
}

// recipient is a consumer or a basic.get that wants the next message.
type recipient struct {
	node    *node
	unacked int
	// overdrawn is set if the consumer was sent a small message although the budget had no room (memory.ConsumerAllowance), and has not read it
	// yet.
	overdrawn bool
	// waits is set if the next message has to stay where it is for now.
	waits bool
}

// mayRead reports whether the next message may be read from the store for this recipient, and sets waits if not. A consumer that holds very
// many messages needs a permit to get more, and a large body needs room in memory. After a small message the size is not looked up, since
// small messages mostly follow each other.
func (t *recipient) mayRead(r *ready) bool {
	permits := r.opt.Permits
	if permits == nil {
		return true
	}
	t.waits = t.unacked >= memory.UnackedLimit && !permits.MayExceedUnackedLimit(t.node.id)
	if t.waits || r.small {
		return !t.waits
	}
	if at, ok := r.order.next(); ok && !r.closed {
		body := r.b.BodySize(at.seq)
		t.waits = body > memory.ConsumerAllowance && !permits.HasRoom(t.node.id, body)
	}
	return !t.waits
}

// take charges a message that was read to the memory for deliveries, and reports whether it may be delivered. Without room, a recipient may
// still get one message within memory.ConsumerAllowance.
func (t *recipient) take(r *ready, e *backingqueue.Entry) bool {
	permits := r.opt.Permits
	if permits == nil {
		return true
	}
	body, size := int64(len(e.Message.Body)), protocol.Size(&e.Message)
	r.small = !memory.IsLarge(body) // lets the next mayRead skip the look-up of the size
	room := permits.HasRoom(t.node.id, body)
	t.waits = !room && (t.overdrawn || size > memory.ConsumerAllowance)
	if t.waits {
		r.small = body <= memory.ConsumerAllowance // so mayRead checks a body beyond the allowance before it is read again
		return false
	}
	t.overdrawn = !room
	permits.Charge(t.node.id, body, size)
	return true
}
