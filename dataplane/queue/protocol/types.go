package protocol

import (
	"cmp"

	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
)

// These are the limits of one message. The sender splits larger data, and the decoder refuses a message that exceeds them.
const (
	// MaxItems is how many elements one list of a message holds at most (and how many positions the ranges of an Ack cover).
	MaxItems = 4096
	// BatchBytes limits a batch of messages: no further message is added once the bodies reach this size.
	BatchBytes = 256 << 10
	// MaxNote bounds Ack.Note.
	MaxNote = 16 << 10
)

// NodeID identifies one incarnation of a node. A restarted node has another NodeID.
type NodeID struct {
	Name        string
	Incarnation uint64
}

// Position identifies a message in its queue: the epoch of the master that accepted it, and its sequence number. Two epochs may have used
// the same sequence number. Where the epoch is clear, "position" means the sequence number alone, which ascends in the order of publishing.
type Position struct{ Epoch, Seq uint64 }

// Kind names a message on the wire; the numbers are never reused.
type Kind uint8

// Kinds of messages.
const (
	KindHello Kind = iota + 1
	KindAttach
	KindPublish
	KindAck
	KindCredit
	KindCall
	KindCloseOrigin
	KindReady
	KindWelcome
	KindDeliver
	KindConfirm
	KindReply
	KindCancelled
	KindPause
	KindResume
	KindReceipt
)

// Message is one of the pointer types of this package. A message that was handed over belongs to its receiver.
type Message interface {
	Kind() Kind
	// Head is the header all messages share.
	Head() *Header
}

// Header says to which master's term and which session a message belongs.
type Header struct{ Epoch, Session uint64 }

// Head implements Message.
func (h *Header) Head() *Header { return h }

// Credit is a flow-control allowance: a number of messages, and of their bytes as Size counts them.
type Credit struct{ Count, Bytes int64 }

// Overhead is what a message counts for in credit and limits besides its body.
const Overhead = 128

// Size is what m counts for in credit and limits, in bytes.
func Size(m *message.Message) int64 {
	return int64(len(m.Body)+len(m.Properties)+len(m.Exchange)+len(m.RoutingKey)) + Overhead
}

// Hello opens a session (node to master). It may be lost while nobody is master yet. The next master's Ready then makes the node send
// another.
type Hello struct{ Header }

// Attach reports the node's origins, consumers and unacknowledged deliveries (node to master). Origins may come at any time in a session,
// before the first Publish that names them. The other lists may come only until Last.
type Attach struct {
	Header
	Origins     []AttachOrigin
	Consumers   []Consumer
	Outstanding []Outstanding
	Last        bool // this is the last part, so the node has attached
}

// AttachOrigin names an origin and the short Ref that stands for it in this session.
type AttachOrigin struct {
	Ref         uint64
	ID          backingqueue.OriginID
	Lowest      uint64 // lowest publish number that the node still keeps, or else the next one
	HighestSent uint64 // highest number that was sent to any master
	// SourceKeeps is set for a dead letter whose source queue keeps it if it is refused.
	SourceKeeps bool
	// NoEviction asks a full queue to refuse the origin's messages rather than push other messages out.
	NoEviction bool
}

// Consumer is a basic.consume. ID is given by the node and unique there.
type Consumer struct {
	ID        uint64
	Call      uint64 // ID of the call to answer with a Reply; 0 in an Attach if the consumer was admitted before
	Tag       string // for lists of consumers only
	Prefetch  uint32 // 0: no limit
	NoAck     bool
	Exclusive bool
	Priority  int32
	Args      []byte // AMQP field table as the client sent it; for lists of consumers only

	// Connection and Channel identify the consumer's channel on its node. They are for lists of consumers only.
	Connection, Channel uint64
	// Rank is the consumer's place, as a master last reported it to the node.
	Rank ConsumerRank
	// If Credited is set, as for an AMQP 1.0 link whose client grants credit, the consumer gets no more than Quota deliveries in this
	// session. Only then are these fields encoded.
	Credited bool
	Quota    uint64
}

// ConsumerRank is a consumer's place in a queue with a single active consumer. Its node keeps it, and tells each new master.
// It is zero in other queues.
type ConsumerRank struct {
	Registered LogicalTime
	Activated  LogicalTime // when it became active; zero while it waits
}

// LogicalTime is a logical time that orders the actions of a queue's masters: by their epochs, and by a count within each.
type LogicalTime struct{ Epoch, Count uint64 }

// Compare orders the earlier moment first.
func (m LogicalTime) Compare(other LogicalTime) int {
	return cmp.Or(cmp.Compare(m.Epoch, other.Epoch), cmp.Compare(m.Count, other.Count))
}

// Outstanding is a delivery that a channel has not acknowledged. Consumer is 0 for a basic.get, and may name a consumer
// that was cancelled.
type Outstanding struct {
	Consumer uint64
	MessageRef
	// Forwarded is set if the channel belongs to a shovel, a federation link or a migration worker (ResendMark), and so only passes
	// messages on.
	Forwarded bool
}

// MessageRef identifies a message for a master that may not know its position: by the position, and by the origin and number of its publish.
// Origin is zero if the delivering master no longer knew it, in which case every member has the message.
type MessageRef struct {
	Position
	Origin backingqueue.OriginID
	Number uint64
}

// Publish brings publishes in the order of their channels (node to master).
type Publish struct {
	Header
	Items []PublishItem
}

// PublishItem is one publish. AlreadyNacked means that the number was nacked before, and is sent only to keep the numbers free of gaps.
type PublishItem struct {
	Ref           uint64
	Number        uint64
	AlreadyNacked bool
	Message       message.Message
}

// Outcome is what a channel did with deliveries.
type Outcome uint8

// Outcomes of a delivery.
const (
	Acked Outcome = iota + 1
	Rejected
	Requeued
)

// Cause is why deliveries are requeued. Only queues with delayed retries, and queues of a sealed cluster (one that admits no clients),
// distinguish the causes.
type Cause uint8

const (
	// Returned stands for basic.nack, basic.recover, STOMP's NACK, or AMQP 1.0's released.
	Returned Cause = iota
	// Failed stands for basic.reject, AMQP 1.0's modified with delivery-failed, or the end of the channel.
	Failed
	// NoPenalty means that no consumer is to blame: its node has disconnected it, it has stopped in order, or an operator has only
	// looked at the messages.
	NoPenalty
)

// Ack settles deliveries (node to master). Seqs are deliveries of this master's term, and Refs are earlier ones. The node keeps
// acknowledgements and rejections until they are stable (on the copies' disks), and Number counts such Acks within a session. It is 0 for
// Requeued.
type Ack struct {
	Header
	Number  uint64
	Outcome Outcome
	Seqs    []backingqueue.Range
	Refs    []MessageRef
	// ByClient, with Requeued, means that the client asked for the requeue, and did not merely go away.
	ByClient bool
	// Unseen, with Requeued, means that no client has got the deliveries, so they do not count as attempts. It is written only if it is
	// set.
	Unseen bool
	// Note has the form of a message's properties. Its headers are added to the messages. It is written only if it is not empty.
	Note []byte
	// Cause comes with Requeued. It is written unless it is Returned.
	Cause Cause
	// Final, with Acked, means that a client has processed the messages, and has never published on that channel. So no publish that still
	// waits for a disk takes the place of these messages. It is written only if it is set, which needs the policy key confirm-when.
	Final bool
}

// CreditGrant returns credit to consumers, because their channels have passed that many deliveries on (node to master).
type CreditGrant struct {
	Header
	Items []ConsumerCredit
}

// ConsumerCredit is the credit that goes back to one consumer. Zero credit takes all of the consumer's credit away, because its channel is
// closing.
type ConsumerCredit struct {
	Consumer uint64
	Credit
}

// Op is what a Call asks for.
type Op uint8

// Operations of a Call.
const (
	OpConsume Op = iota + 1
	OpCancel
	OpGet
	OpPurge
	OpDepth
	// OpPrepareDelete checks the conditions and, where they hold, freezes the queue until the metadata has deleted it, or
	// OpAbortDelete comes, or the asking node goes.
	OpPrepareDelete
	OpAbortDelete
)

// Call is a request to the master (node to master). A Reply with the same ID follows unless ID is 0. The call is served only after the
// publish After, which is the channel's last publish to the queue.
type Call struct {
	Header
	ID       uint64
	Op       Op
	Consumer Consumer // OpConsume; OpCancel: ID only
	NoAck    bool     // OpGet; OpPrepareDelete: see IfExpired
	IfUnused bool     // OpPrepareDelete
	IfEmpty  bool     // OpPrepareDelete
	After    PublishRef
}

// IfExpired reports whether the call prepares the deletion of an expired queue. Such a deletion fails if the queue has been used since. The
// flag has no field of its own on the wire.
func (m *Call) IfExpired() bool { return m.Op == OpPrepareDelete && m.NoAck }

// PublishRef identifies a publish of this session by its origin's Ref and its Number. The zero value means none.
type PublishRef struct{ Ref, Number uint64 }

// CloseOrigin says that the channel is gone and all its publishes are stable (node to master).
type CloseOrigin struct {
	Header
	Ref uint64
}

// Ready says that a master has begun its term (master to node, Session is 0). With Wait, the master delivers nothing until this node has
// attached or is down, so even a node that has nothing to report must attach.
type Ready struct {
	Header
	Wait bool
}

// Welcome answers Hello and opens the session (master to node). Publish is the node's initial credit for publishes.
type Welcome struct {
	Header
	Publish  Credit
	Consumer Credit // the initial credit of each consumer; see CreditGrant
}

// Deliver brings messages to consumers (master to node).
type Deliver struct {
	Header
	Origins []backingqueue.OriginID // of this batch
	Items   []DeliverItem
}

// DeliverItem is one delivery. Origin is an index into Deliver.Origins plus one, or 0 if unknown.
type DeliverItem struct {
	Consumer    uint64
	Position    Position
	Origin      uint32
	Number      uint64
	Redelivered bool
	Message     message.Message
}

// Confirm answers publishes and acknowledgements, and gives credit back (master to node).
type Confirm struct {
	Header
	Results   []Result
	AckStable uint64 // all Acks up to this Number are stable; 0: nothing new
	Credit    Credit // returned for publishes
}

// smallCredit is the most bytes of credit whose return can be delayed without slowing a publisher down.
const smallCredit = 64 << 10

// CanBeDelayed reports whether no publisher waits for the Confirm: it answers no publish, and gives back the credit of one small message at most.
func (c *Confirm) CanBeDelayed() bool {
	return len(c.Results) == 0 && c.Credit.Count <= 1 && c.Credit.Bytes <= smallCredit
}

// Result answers publishes of one origin. With Nack, those from First to Last are nacked. Otherwise all unanswered publishes up to Last are
// confirmed.
type Result struct {
	Ref         uint64
	First, Last uint64
	Nack        bool
}

// Reply answers a Call (master to node). With ID 0 it answers none, and tells a consumer its Rank.
type Reply struct {
	Header
	ID        uint64
	Code      Code
	Messages  uint64   // ready messages (depth, get), removed messages (purge), or messages to be deleted (prepare delete)
	Consumers uint64   // OpConsume, OpDepth
	Get       *Deliver // OpGet: one item, or nil if the queue is empty

	Consumer uint64 // the consumer that Rank belongs to
	Rank     ConsumerRank

	// Unacked is, for OpPrepareDelete, how many messages will be deleted besides Messages, because clients or operators hold them, or they
	// wait as dead letters. It is written only if it is not 0.
	Unacked uint64
}

// Cancelled says that the master ended or refused a consumer (master to node).
type Cancelled struct {
	Header
	Consumer uint64
	Code     Code
}

// Pause begins a planned move of the master (master to node). No delivery follows it. The node answers with a Receipt, and holds its
// requeues back until a Resume or a new session.
type Pause struct {
	Header
	// Returns counts the Acks with Requeued that the master has received in this session. The node need not repeat those.
	Returns uint64
}

// Resume ends a Pause (master to node). The node sends the requeues that it has held back, and then a Receipt.
type Resume struct{ Header }

// Receipt answers a Pause or a Resume, whose Header it repeats (node to master). It proves that all earlier messages of both
// directions have arrived.
type Receipt struct{ Header }

// ReceiptFor returns the answer to m if m is a Pause or a Resume, and otherwise nil.
func ReceiptFor(m Message) *Receipt {
	if k := m.Kind(); k == KindPause || k == KindResume {
		return &Receipt{*m.Head()}
	}
	return nil
}

// Kind implements Message.
func (*Pause) Kind() Kind { return KindPause }

// Kind implements Message.
func (*Resume) Kind() Kind { return KindResume }

// Kind implements Message.
func (*Receipt) Kind() Kind { return KindReceipt }

// Kind implements Message.
func (*Hello) Kind() Kind { return KindHello }

// Kind implements Message.
func (*Attach) Kind() Kind { return KindAttach }

// Kind implements Message.
func (*Publish) Kind() Kind { return KindPublish }

// Kind implements Message.
func (*Ack) Kind() Kind { return KindAck }

// Kind implements Message.
func (*CreditGrant) Kind() Kind { return KindCredit }

// Kind implements Message.
func (*Call) Kind() Kind { return KindCall }

// Kind implements Message.
func (*CloseOrigin) Kind() Kind { return KindCloseOrigin }

// Kind implements Message.
func (*Ready) Kind() Kind { return KindReady }

// Kind implements Message.
func (*Welcome) Kind() Kind { return KindWelcome }

// Kind implements Message.
func (*Deliver) Kind() Kind { return KindDeliver }

// Kind implements Message.
func (*Confirm) Kind() Kind { return KindConfirm }

// Kind implements Message.
func (*Reply) Kind() Kind { return KindReply }

// Kind implements Message.
func (*Cancelled) Kind() Kind { return KindCancelled }
