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

// This file answers a client's publishes. A PUBACK (QoS 1) or PUBREC (QoS 2) is sent once the message's queues have confirmed it. A QoS 2
// message of a persistent session is "held": it is stored in the session's state until the client's PUBREL releases it to its queues, so
// that it is published exactly once even if the client reconnects to another node.

// maxHeldBytes limits the bytes of a client's QoS 2 messages that wait to be stored in the replicated session state.
const maxHeldBytes = 8 << 20

// maxRetryBytes limits the bytes of a client's unanswered messages if the node has to keep them for a retry. It is twice what one queue
// accepts before it applies back-pressure, so it does not slow down a client whose messages are accepted.
const maxRetryBytes = 32 << 20

// Before MQTT 5, a client cannot be told that a message was refused, and resends it only on a new connection. So the node itself retries
// the message for refusalRetryTime, and then closes the connection. It first waits for refusalPause, so that a client that reconnects at
// once causes no storm of connections.
const (
	refusalRetryTime = 10 * time.Second
	refusalPause     = time.Second
)

var errRefused = packet.Errorf(packet.BrokerError, "a message was refused: one of its queues is full or down, or the limit of retained messages is reached")

// answers queues the PUBACKs and PUBRECs for a client's publishes. They are sent in the order of the publishes, as the standard demands.
type answers struct {
	pending    deque.Deque[answer]
	last       uint64       // the sequence number of the newest answer
	heldBytes  int          // limited by maxHeldBytes
	retryBytes int          // limited by maxRetryBytes
	refused    []uint16     // identifiers of refused QoS 2 messages that are still in conn.received
	warned     bool         // a refusal has been logged as a warning
	holds      storeRetries // the QoS 2 messages that the session could not store yet
	closing    *time.Timer  // closes the connection after a refusal that cannot be reported
}

// answer is one pending PUBACK or PUBREC.
type answer struct {
	kind            packet.Type
	reason          packet.Reason
	id              uint16
	missingConfirms uint8 // how many confirms are still missing
	duplicate       bool  // answers a duplicate, and has the same result as the original
	holds           bool  // the message is stored in the session until its PUBREL
	held            int   // its part of answers.heldBytes
	retrySize       int   // its part of answers.retryBytes
}

// mayPublish reports whether the client's unanswered publishes are within all limits, so that the reader may accept another.
func (o *outbox) mayPublish() bool {
	return o.answers.pending.Len() < receiveMaximum && o.answers.heldBytes < maxHeldBytes && o.answers.retryBytes < maxRetryBytes
}

func (o *outbox) allAnswered() bool { return o.answers.pending.Len() == 0 }

// expectConfirm queues the answer to a publish, and returns its sequence number. A held message needs a second confirm, from the stored
// session.
func (o *outbox) expectConfirm(p *packet.Packet, held bool) uint64 {
	a := answer{kind: packet.PubAck, id: p.ID, missingConfirms: 1}
	if p.QoS == 2 {
		a.kind = packet.PubRec
	}
	if held {
		a.missingConfirms, a.holds, a.held = 2, true, len(p.Payload)
	}
	if o.conn.version < packet.V5 {
		a.retrySize = len(p.Payload)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.answers.pending.Push(a)
	o.answers.heldBytes += a.held
	o.answers.retryBytes += a.retrySize
	o.answers.last++
	return o.answers.last
}

// repeatAnswer queues the PUBREC for a duplicate of a QoS 2 message.
func (o *outbox) repeatAnswer(id uint16) {
	o.update(func() {
		o.answers.pending.Push(answer{kind: packet.PubRec, id: id, duplicate: true})
		o.answers.last++
		o.sendAnswers()
	})
}

// Return implements door.Sink. It is called during the Publish of a message that no queue accepts, so it concerns the newest answer.
func (o *outbox) Return(uint16, string, message.Message) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if pending := &o.answers.pending; pending.Len() > 0 {
		pending.At(pending.Len() - 1).reason = packet.NoSubscribers
	}
}

// Confirm implements door.Sink.
func (o *outbox) Confirm(seqs []uint64, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	pending := &o.answers.pending
	first := o.answers.last + 1 - uint64(pending.Len())
	for _, seq := range seqs {
		if seq < first || seq > o.answers.last {
			continue
		}
		a := pending.At(int(seq - first))
		a.missingConfirms--
		if !ok {
			a.reason = packet.BrokerError
		}
	}
	o.sendAnswers()
	o.wakeWriter()
}

// sendAnswers sends the complete answers at the front of the queue. Before MQTT 5 a refusal cannot be reported, so the message gets no
// answer and the connection is closed. The caller holds the lock.
func (o *outbox) sendAnswers() {
	all := &o.answers
	for all.pending.Len() > 0 && all.pending.At(0).missingConfirms == 0 {
		a := all.pending.Pop()
		all.heldBytes -= a.held
		all.retryBytes -= a.retrySize
		if a.duplicate && slices.Contains(all.refused, a.id) {
			a.reason = packet.BrokerError
		}
		if a.reason.Failed() {
			o.noteRefusal(a)
		}
		if !a.reason.Failed() || o.conn.version == packet.V5 {
			o.pushControl(&packet.Packet{Type: a.kind, ID: a.id, Reason: a.reason})
		} else if all.closing == nil && o.phase != closed {
			all.closing = time.AfterFunc(refusalPause, func() { o.conn.end(errRefused) })
		}
		signal(o.changed)
	}
}

// noteRefusal logs a refused publish, and cleans up its QoS 2 state. The caller holds the lock.
func (o *outbox) noteRefusal(a answer) {
	if a.kind == packet.PubRec && !a.duplicate {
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

// takeRefused returns the identifiers of the refused QoS 2 messages, and forgets them.
func (o *outbox) takeRefused() (ids []uint16) {
	o.mu.Lock()
	defer o.mu.Unlock()
	ids, o.answers.refused = o.answers.refused, nil
	return ids
}
