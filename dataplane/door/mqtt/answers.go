package mqtt

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"warren/dataplane/base/deque"
	"warren/dataplane/door/mqtt/packet"
	"warren/dataplane/message"
)

// maxHeldBytes limits the bytes of a client's QoS 2 messages that wait to be stored in the replicated session state.
const maxHeldBytes = 8 << 20

// maxRepeatableBytes limits the bytes of a client's unanswered messages if the node has to keep them for a retry. It is twice the window of
// one queue, so it does not slow down a client whose messages are accepted.
const maxRepeatableBytes = 32 << 20

// Before MQTT 5, a client cannot be told that a message was refused, and resends it only on a new connection. So the node itself retries
// the message for refusalPatience, and then closes the connection. It first waits for refusalPause, so that a client that reconnects at
// once causes no storm of connections.
const (
	refusalPatience = 10 * time.Second
	refusalPause    = time.Second
)

var errRefused = packet.Errorf(packet.BrokerError, "a message was refused: one of its queues is full or down, or the limit of retained messages is reached")

// answers queues the PUBACKs and PUBRECs for a client's publishes. They are sent in the order of the publishes, as the standard demands.
type answers struct {
	line            deque.Deque[answer]
	last            uint64 // the sequence number of the newest answer
	heldBytes       int
	repeatableBytes int
	refused         []uint16 // identifiers of refused QoS 2 messages that are still in conn.received
	warned          bool
	holds           refusedHolds
	closing         *time.Timer // closes the connection after a refusal that cannot be reported
}

// answer is one pending PUBACK or PUBREC.
type answer struct {
	kind       packet.Type
	reason     packet.Reason
	id         uint16
	waits      uint8 // how many confirms are still missing
	repeat     bool  // answers a duplicate, and has the same result as the original
	holds      bool  // the message is stored in the session until its PUBREL
	held       int   // its part of answers.heldBytes
	repeatable int   // its part of answers.repeatableBytes
}

func (o *outbox) mayPublish() bool {
	return o.answers.line.Len() < receiveMaximum && o.answers.heldBytes < maxHeldBytes && o.answers.repeatableBytes < maxRepeatableBytes
}

func (o *outbox) allAnswered() bool { return o.answers.line.Len() == 0 }

// expectConfirm queues the answer to a publish, and returns its sequence number. A held message needs a second confirm, from the stored
// session.
func (o *outbox) expectConfirm(p *packet.Packet, held bool) uint64 {
	a := answer{kind: packet.PubAck, id: p.ID, waits: 1}
	if p.QoS == 2 {
		a.kind = packet.PubRec
	}
	if held {
		a.waits, a.holds, a.held = 2, true, len(p.Payload)
	}
	if o.conn.version < packet.V5 {
		a.repeatable = len(p.Payload)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.answers.line.Push(a)
	o.answers.heldBytes += a.held
	o.answers.repeatableBytes += a.repeatable
	o.answers.last++
	return o.answers.last
}

// repeatAnswer queues the PUBREC for a duplicate of a QoS 2 message.
func (o *outbox) repeatAnswer(id uint16) {
	o.change(func() {
		o.answers.line.Push(answer{kind: packet.PubRec, id: id, repeat: true})
		o.answers.last++
		o.sendAnswers()
	})
}

// Return implements door.Sink. It is called during the Publish of a message that no queue accepts, so it concerns the newest answer.
func (o *outbox) Return(uint16, string, message.Message) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if line := &o.answers.line; line.Len() > 0 {
		line.At(line.Len() - 1).reason = packet.NoSubscribers
	}
}

// Confirm implements door.Sink.
func (o *outbox) Confirm(seqs []uint64, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	line := &o.answers.line
	first := o.answers.last + 1 - uint64(line.Len())
	for _, seq := range seqs {
		if seq < first || seq > o.answers.last {
			continue
		}
		a := line.At(int(seq - first))
		a.waits--
		if !ok {
			a.reason = packet.BrokerError
		}
	}
	o.sendAnswers()
	o.wake()
}

// sendAnswers sends the complete answers at the front of the queue. Before MQTT 5 a refusal cannot be reported, so the message gets no
// answer and the connection is closed. The caller holds the lock.
func (o *outbox) sendAnswers() {
	all := &o.answers
	for all.line.Len() > 0 && all.line.At(0).waits == 0 {
		a := all.line.Pop()
		all.heldBytes -= a.held
		all.repeatableBytes -= a.repeatable
		if a.repeat && slices.Contains(all.refused, a.id) {
			a.reason = packet.BrokerError
		}
		if a.reason.Failed() {
			o.noteRefusal(a)
		}
		if !a.reason.Failed() || o.conn.version == packet.V5 {
			o.push(&packet.Packet{Type: a.kind, ID: a.id, Reason: a.reason})
		} else if all.closing == nil && o.phase != closed {
			all.closing = time.AfterFunc(refusalPause, func() { o.conn.end(errRefused) })
		}
		signal(o.changed)
	}
}

func (o *outbox) noteRefusal(a answer) {
	if a.kind == packet.PubRec && !a.repeat {
		o.answers.refused = append(o.answers.refused, a.id)
	}
	if a.holds { // no PUBREL will follow, and the end of the session would publish the message
		o.conn.device.DropHeld(a.id)
	}
	level := slog.LevelDebug // a client must not fill the log
	if !o.answers.warned {
		level, o.answers.warned = slog.LevelWarn, true
	}
	o.conn.client.Log.Log(context.Background(), level, "message refused", "client_id", o.conn.id,
		"reason", "one of its queues is full or down, or the limit of retained messages is reached")
}

// wasRefused reports whether the last QoS 2 message with this identifier was refused, in which case the next one is no duplicate.
func (o *outbox) wasRefused(id uint16) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Contains(o.answers.refused, id)
}

func (o *outbox) takeRefused() (ids []uint16) {
	o.mu.Lock()
	defer o.mu.Unlock()
	ids, o.answers.refused = o.answers.refused, nil
	return ids
}
