package origin

import (
	"errors"

	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// Channel identifies a channel of this node. No value is used twice in one incarnation of the node, so a channel number that a client opens
// again is another Channel.
type Channel struct{ Connection, Channel uint64 }

// ErrBlocked means that a publish was not taken, because the attachment keeps as many as its limits allow. The channel publishes the same
// message again after an Output Unblocked.
var ErrBlocked = errors.New("too many publishes wait for the queue's master")

// ErrClosed means that the queue was deleted, or the channel was closed.
var ErrClosed = errors.New("attachment or channel is closed")

// Kind names an Output.
type Kind uint8

// Kinds of Output.
const (
	// Send asks the owner to send Message to the queue process on To. Messages to one node keep their order.
	Send Kind = iota + 1
	// Deliveries hands messages to the Channel, in order.
	Deliveries
	// Confirmed says that the Channel's publishes First to Last to this queue are confirmed. Each number is answered exactly once, by
	// Confirmed or Nacked.
	Confirmed
	// Nacked says that the Channel's publishes First to Last to this queue were refused, or that their fate is unknown.
	Nacked
	// Unblocked says that a publish that failed with ErrBlocked may be tried again.
	Unblocked
	// Replied answers a call.
	Replied
	// LetterAnswered answers the dead letter Letter. If Code is 0, the queue's copies have stored it. Otherwise the queue has refused it, is
	// down, or is deleted.
	LetterAnswered
	// Cancelled says that the Channel's consumer Tag has ended because of Code. Its deliveries stay valid.
	Cancelled
)

// Output is an action that the attachment asks of its owner, who carries the outputs out in order. The comment of each field lists the
// kinds that use it.
type Output struct {
	Kind        Kind
	To          protocol.NodeID       // Send
	Message     protocol.Message      // Send
	Channel     Channel               // all but Send
	Deliveries  []Delivery            // Deliveries
	First, Last uint64                // Confirmed, Nacked
	Refused     []message.Message     // Nacked: the messages from First to Last
	Reply       *Reply                // Replied
	Tag         string                // Cancelled
	Code        protocol.Code         // Cancelled, LetterAnswered; for Confirmed, ErrDeleted if the queue was deleted before it answered
	Letter      backingqueue.OriginID // LetterAnswered
}

// epochStride folds the epoch of a message's position into its sequence number. Two epochs may have used the same sequence numbers, and
// their messages must differ also in the low 15 bits, from which MQTT makes packet identifiers. Otherwise a client could take a new message
// for the retransmission of an old one. The value is the golden section of that range, which keeps successive epochs far apart.
const epochStride = 20251

// Delivery is one message for a channel. ID names it in Ack, Reject and Requeue; it grows with each delivery of the
// attachment. Consumer and Size are for Taken.
type Delivery struct {
	ID          uint64
	Consumer    uint64 // 0 for a basic.get
	Tag         string
	NoAck       bool // nothing to acknowledge
	Redelivered bool
	Size        int64
	Position    uint64 // position in its queue, as one number; see epochStride
	Message     message.Message
}

// Reply answers the call with the same ID.
type Reply struct {
	Call      uint64
	Op        protocol.Op
	Tag       string        // OpConsume, OpCancel
	Code      protocol.Code // 0: it succeeded
	Messages  uint64        // see protocol.Reply
	Unacked   uint64
	Consumers uint64
	Get       *Delivery // OpGet; nil if the queue is empty
}

// Consume are the arguments of a basic.consume.
type Consume struct {
	Tag       string
	Prefetch  uint32
	NoAck     bool
	Exclusive bool
	Priority  int32
	Args      []byte
	// CancelOnFailover ends the consumer with ErrFailover when another node becomes master (x-cancel-on-ha-failover). It is set only if the
	// client can be notified (capability consumer_cancel_notify).
	CancelOnFailover bool
	// Credited limits the consumer to the deliveries that SetCredit grants, as an AMQP 1.0 link needs.
	Credited bool
}
