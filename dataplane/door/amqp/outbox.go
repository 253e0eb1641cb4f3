package amqp

import (
	"sync"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
	"warren/dataplane/door/outgoing"
	"warren/dataplane/message"
)

// Kinds of items in an outbox.
const (
	itemReply uint8 = iota
	itemDeliver
	itemGet
	itemReturn
)

// item is one thing to send on a channel: a method alone (itemReply), or a delivery, get-ok or return with its message.
type item struct {
	kind        uint8
	redelivered bool
	last        bool   // this is the channel's final item
	code        uint16 // the reply code of a return
	count       uint32 // get-ok: the messages that remain in the queue
	tag         uint64 // the delivery tag
	text        string // the reply text of a return
	m           codec.Method
	consumer    *consumer
	msg         message.Message
}

// consumer is the outbox's state for one consumer of the channel.
type consumer struct {
	tag   string
	noAck bool
	// The outbox's lock guards these fields. messages and bytes count the deliveries that the writer has not encoded yet,
	// which the backend must keep within the consumer's window.
	messages int
	bytes    int64
	gone     bool            // the client or the backend has cancelled the consumer
	waiting  bool            // consume-ok was not queued yet
	held     []door.Delivery // the deliveries that came while waiting was set
	// Only the writer uses these fields: the deliveries that it has encoded and not yet reported with outbox.sent.
	drained      int
	drainedBytes int64
}

// outbox collects what a channel has to send, in order, from the channel's goroutine and from the backend's goroutines. No method blocks.
// Its content is bounded all the same: deliveries by the consumers' windows, confirms by MaxUnconfirmed, and everything else because the
// channel handles no method while replyBytes is above maxReplyBytes.
type outbox struct {
	w       *writer
	channel uint16
	drained func(tag string, messages int, bytes int64) // reopens a consumer's window at the backend

	mu             sync.Mutex
	items          []item
	uncounted      outgoing.Tally // new messages that are not yet counted in the connection's memory account
	getReturnBytes int            // octets of gets and returns since the channel last waited for the client to read its spooled output
	replyBytes     int            // octets, roughly, of replies, gets and returns
	queued         bool           // the outbox is in the writer's list
	closed         bool           // the channel has ended, and push drops further items
	confirms       confirms
	unacked        door.Deliveries // the deliveries that the client has not settled
	nextTag        uint64          // the last delivery tag that was given out
	consumers      map[string]*consumer
	replyPending   bool          // the channel is carrying out a method that has a reply
	cancelled      []*consumer   // consumers that the backend cancelled while replyPending was set; the client is told after the reply
	tx             txWait        // in a transactional channel, the commit takes the place of confirms
	room           chan struct{} // signalled when replyBytes or the number of unconfirmed publishes has fallen
	window         int           // the most deliveries that one consumer may have in the outbox

	// serverClosed and clientClosed say which sides have sent channel.close; see answerCrossedClose.
	serverClosed, clientClosed bool
}

// maxReplyBytes is how many octets of replies, gets and returns may wait in an outbox before its channel stops handling methods.
const maxReplyBytes = 1 << 20

// itemOverhead is the estimated size of an item without its body and properties.
const itemOverhead = 256

// push appends an item and counts its size. An item with last closes the outbox. The caller holds mu, and calls ready afterwards.
func (o *outbox) push(it item) {
	if o.closed {
		return
	}
	if it.last { // confirms from before the close must still be sent
		o.pushConfirms()
	}
	o.items = append(o.items, it)
	if it.kind != itemReply {
		o.uncounted.Add(&it.msg)
	}
	if it.kind == itemGet || it.kind == itemReturn {
		o.getReturnBytes += itemOverhead + len(it.msg.Body) + len(it.msg.Properties)
	}
	if it.kind != itemDeliver {
		o.replyBytes += itemOverhead + len(it.msg.Body) + len(it.msg.Properties)
	}
	o.closed = it.last
}

// pushConfirms turns the answers that the writer has not taken yet into replies, which count towards the outbox's replyBytes. A
// transaction's answers are never sent. The caller holds mu.
func (o *outbox) pushConfirms() {
	if o.tx.active {
		return
	}
	for _, f := range o.confirms.flush(nil) {
		o.push(item{kind: itemReply, m: f.method()})
	}
}

// ready counts the new messages in the connection's account, and puts the outbox into the writer's list unless it is there. The
// caller does not hold mu.
func (o *outbox) ready() {
	o.mu.Lock()
	o.w.held.Hold(&o.uncounted)
	first := !o.queued
	o.queued = true
	o.mu.Unlock()
	if first {
		o.w.enqueue(o)
	}
}

// reply queues a method for the client. If last is set, the outbox accepts nothing after it.
func (o *outbox) reply(m codec.Method, last bool) {
	o.mu.Lock()
	o.push(item{kind: itemReply, m: m, last: last})
	o.mu.Unlock()
	o.ready()
}

// sendClose queues the server's channel.close, which ends the channel after a failure.
func (o *outbox) sendClose(m *codec.ChannelClose) {
	o.mu.Lock()
	o.push(item{kind: itemReply, m: m, last: true})
	o.serverClosed = true
	o.answerCrossedClose()
	o.mu.Unlock()
	o.ready()
}

// noteClientClose records that the reader has put the client's channel.close into the inbox.
func (o *outbox) noteClientClose() {
	o.mu.Lock()
	o.clientClosed = true
	answered := o.answerCrossedClose()
	o.mu.Unlock()
	if answered {
		o.ready()
	}
}

// answerCrossedClose queues close-ok if both sides have sent channel.close, and reports whether it has. A channel that fails
// never gets to the client's channel.close in its inbox, but the client still waits for the answer. The caller holds mu.
func (o *outbox) answerCrossedClose() bool {
	crossed := o.serverClosed && o.clientClosed
	if crossed { // push would refuse it, because channel.close has closed the outbox
		o.items = append(o.items, item{kind: itemReply, m: &codec.ChannelCloseOk{}})
	}
	return crossed
}

// stopAccepting makes the outbox drop all later items. What is queued is still sent.
func (o *outbox) stopAccepting() {
	o.mu.Lock()
	o.closed = true
	o.mu.Unlock()
}

// batch holds the items and confirms that the writer takes from an outbox at once.
type batch struct {
	items    []item
	confirms []confirmFrame
}

// take moves the waiting items and confirms into b, whose memory it reuses, and wakes a channel that waits for room. Items and
// confirms are taken together, so that a return that came before its confirm is sent before it.
func (o *outbox) take(b *batch) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.queued = false
	o.w.held.Hold(&o.uncounted)
	b.items, o.items = o.items, b.items[:0]
	b.confirms = b.confirms[:0]
	if !o.closed && !o.tx.active {
		b.confirms = o.confirms.flush(b.confirms)
	}
	o.replyBytes = 0
	select {
	case o.room <- struct{}{}:
	default:
	}
}

// sent reopens c's window at the backend, after the writer has encoded the given number of deliveries and body bytes.
func (o *outbox) sent(c *consumer, messages int, bytes int64) {
	o.mu.Lock()
	c.messages -= messages
	c.bytes -= bytes
	o.mu.Unlock()
	if o.drained != nil {
		o.drained(c.tag, messages, bytes)
	}
}

// deliver queues a delivery to c under the next delivery tag; the caller holds mu.
func (o *outbox) deliver(c *consumer, d *door.Delivery) {
	o.nextTag++
	if !c.noAck {
		o.unacked.Add(o.nextTag, d.Token)
	}
	o.push(item{kind: itemDeliver, tag: o.nextTag, consumer: c, redelivered: d.Redelivered, msg: d.Message})
}
