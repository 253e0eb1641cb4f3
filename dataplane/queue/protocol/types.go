package protocol

import (
	"cmp"

	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
)

// Limits of one message; the sender splits, the decoder refuses what exceeds them.
const (
	// MaxItems is how many elements one list of a message holds at most (and how many positions the ranges of an Ack cover).
	MaxItems = 4096
	// BatchBytes closes a batch of messages: it takes no further one once its bodies reach this.
	BatchBytes = 256 << 10
	// MaxNote bounds Ack.Note.
	MaxNote = 16 << 10
)

// NodeID is one incarnation of a node. A restarted node is another one.
type NodeID struct {
	Name        string
	Incarnation uint64
}

// Position is where a message stands in its queue: the term of the master that took it, and its sequence number. Two
// terms may have used the same sequence number.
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
	// The following kinds need the feature flag warren_0_8.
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

// Credit is a number of messages and of their bytes (Size).
type Credit struct{ Count, Bytes int64 }

// Overhead is what a message counts for in credit and limits besides its body.
const Overhead = 128

// Size is what m counts for in credit and limits, in bytes.
func Size(m *message.Message) int64 {
	return int64(len(m.Body)+len(m.Properties)+len(m.Exchange)+len(m.RoutingKey)) + Overhead
}

// Hello opens a session (node to master). It may be lost while nobody is master yet: Ready brings another.
type Hello struct{ Header }

// Attach tells the master what the node has (node to master). Origins may come at any time in a session, before the
// first Publish that names them; the rest only until Last.
type Attach struct {
	Header
	Origins     []AttachOrigin
	Consumers   []Consumer
	Outstanding []Outstanding
	Last        bool // the node has attached
}

// AttachOrigin names an origin and the short Ref that stands for it in this session.
type AttachOrigin struct {
	Ref    uint64
	ID     backingqueue.OriginID
	Lowest uint64 // lowest number still kept, or the next one
	Tried  uint64 // highest number that was sent to any master
	// Kept: it is a letter whose source keeps it if it is refused.
	Kept bool
	// Spares: it is Kept, and to be refused rather than push another message out.
	Spares bool
}

// Consumer is a basic.consume. ID is given by the node and unique there.
type Consumer struct {
	ID        uint64
	Call      uint64 // answered with a Reply if not 0; 0 in Attach: it was consuming before
	Tag       string // for lists of consumers only
	Prefetch  uint32 // 0: no limit
	NoAck     bool
	Exclusive bool
	Priority  int32
	Args      []byte // AMQP field table as the client sent it; for lists of consumers only

	// Connection and Channel are its channel's place on its node. For lists of consumers only.
	Connection, Channel uint64
	// Turn is what a master last told the node of it.
	Turn Turn
	// Credited: it gets no more than Quota deliveries in this session. Both are written only then.
	Credited bool
	Quota    uint64
}

// Turn is a consumer's place in a queue with a single active consumer. Its node keeps it, and tells each new master.
// It is zero in other queues.
type Turn struct {
	Came   Moment
	Active Moment // since when; zero while it waits
}

// Moment orders what the masters of a queue did: by their terms, and by a count within each.
type Moment struct{ Epoch, Count uint64 }

// Compare orders the earlier moment first.
func (m Moment) Compare(other Moment) int {
	return cmp.Or(cmp.Compare(m.Epoch, other.Epoch), cmp.Compare(m.Count, other.Count))
}

// Outstanding is a delivery that a channel has not acknowledged. Consumer is 0 for a basic.get, and may name a consumer
// that was cancelled.
type Outstanding struct {
	Consumer uint64
	Named
	// Carried: its channel has the ResendMark.
	Carried bool
}

// Named identifies a message for a master that may not know its position: by the position, and by who published it.
// Origin is zero where the deliverer did not know it any more (then every member has the message).
type Named struct {
	Position
	Origin backingqueue.OriginID
	Number uint64
}

// Publish brings publishes in the order of their channels (node to master).
type Publish struct {
	Header
	Items []PublishItem
}

// PublishItem is one publish. Void: the number was answered with a nack before, and is there only so that no number is
// missing.
type PublishItem struct {
	Ref     uint64
	Number  uint64
	Void    bool
	Message message.Message
}

// Outcome is what a channel did with deliveries.
type Outcome uint8

// Outcomes of a delivery.
const (
	Acked Outcome = iota + 1
	Rejected
	Requeued
)

// Cause is why deliveries go back. Only queues with delayed retries, and those of a sealed cluster, tell the causes apart.
type Cause uint8

const (
	// Returned: basic.nack, basic.recover, STOMP's NACK, or AMQP 1.0's released.
	Returned Cause = iota
	// Failed: basic.reject, modified with delivery-failed, or the end of the channel.
	Failed
	// NoPenalty: no consumer is to blame. Its node sends it away, or an operator has only looked at the messages.
	NoPenalty
)

// Ack ends deliveries (node to master). Seqs are those delivered in this master's term, Named are those from before.
// Number grows by one per Ack of a session that has to be kept until it is stable; it is 0 for Requeued.
type Ack struct {
	Header
	Number  uint64
	Outcome Outcome
	Seqs    []backingqueue.Range
	Named   []Named
	// Asked: with Requeued, the client asked for it, and did not merely go away.
	Asked bool
	// Unseen: with Requeued, no client has got the deliveries, so they were no attempts. It is written only if it is set.
	Unseen bool
	// Note has the form of a message's properties. The messages get its headers. It is written only if there is one.
	Note []byte
	// Cause comes with Requeued. It is written unless it is Returned.
	Cause Cause
}

// CreditGrant returns credit to consumers: the channel has taken that much off the node's hands (node to master).
type CreditGrant struct {
	Header
	Items []ConsumerCredit
}

// ConsumerCredit is the credit that goes back to one consumer. None at all takes away what it has, because its channel is closing.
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

// Call asks the master for something; a Reply with the same ID follows unless ID is 0 (node to master). It is served when the publish
// After has been taken: the last one that the channel made to the queue.
type Call struct {
	Header
	ID       uint64
	Op       Op
	Consumer Consumer // OpConsume; OpCancel: ID only
	NoAck    bool     // OpGet; OpPrepareDelete: see IfExpired
	IfUnused bool     // OpPrepareDelete
	IfEmpty  bool     // OpPrepareDelete
	After    Published
}

// IfExpired reports whether the call prepares the deletion of a queue that has expired, which any use since forbids. It has no field of
// its own on the wire.
func (m *Call) IfExpired() bool { return m.Op == OpPrepareDelete && m.NoAck }

// Published names a publish of this session: that of the Number of the origin Ref. The zero value is none.
type Published struct{ Ref, Number uint64 }

// CloseOrigin says that the channel is gone and all its publishes are stable (node to master).
type CloseOrigin struct {
	Header
	Ref uint64
}

// Ready says that a master has begun its term (master to node, Session is 0). Wait: it makes nothing ready until this
// node has attached or is down, so a node that has nothing must attach all the same.
type Ready struct {
	Header
	Wait bool
}

// Welcome answers Hello: the session is open and the node may send that much of publishes (master to node).
type Welcome struct {
	Header
	Publish  Credit
	Consumer Credit // what each consumer may have under way: see CreditGrant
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

// smallCredit is the most bytes of credit that a publisher does not miss for a while.
const smallCredit = 64 << 10

// Lazy reports whether no publisher waits for the Confirm: it answers no publish, and gives back the credit of one small message at most.
func (c *Confirm) Lazy() bool {
	return len(c.Results) == 0 && c.Credit.Count <= 1 && c.Credit.Bytes <= smallCredit
}

// Result answers publishes of one origin: those from First to Last are nacked, or (Nack false) all up to Last that were
// not answered yet are confirmed.
type Result struct {
	Ref         uint64
	First, Last uint64
	Nack        bool
}

// Reply answers a Call (master to node). With ID 0 it answers none, and tells a consumer its Turn.
type Reply struct {
	Header
	ID        uint64
	Code      Code
	Messages  uint64   // ready messages after a depth, get (still there), purge (removed), prepare delete
	Consumers uint64   // OpConsume, OpDepth
	Get       *Deliver // OpGet: one item, or nil if the queue is empty

	Consumer uint64 // whose Turn it tells
	Turn     Turn
}

// Cancelled says that the master ended or refused a consumer (master to node).
type Cancelled struct {
	Header
	Consumer uint64
	Code     Code
}

// Pause begins a planned move (master to node). No delivery follows it. The node answers with a Receipt, and keeps its returns of
// deliveries until a Resume or a new session.
type Pause struct {
	Header
	// Returns counts the Acks with Requeued that the master has had in this session. The node need not repeat those.
	Returns uint64
}

// Resume ends a Pause (master to node). The node sends the returns that it has kept, and then a Receipt.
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
