package origin

import (
	"fmt"
	"sort"

	"warren/dataplane/base/deque"
	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// Config of an Attachment.
type Config struct {
	Self   protocol.NodeID
	Limits Limits
	// NextSession returns the number of a new session. The numbers must keep growing across the successive attachments that a node has for
	// a queue, because the master ignores a Hello whose number is not higher than the last. If it is nil, the attachment counts by itself,
	// which is enough if it lives as long as the node.
	NextSession func() uint64
	// FanOutPermits limits how many messages with a large fan-out are in flight. If it is nil, there is no limit.
	FanOutPermits FanOutPermits
	// MemoryShort, if not nil, reports whether the node has no memory for small deliveries. A consumer that has read all its deliveries
	// then returns its credit at once, because the master sends such a consumer only one small message (memory.ConsumerAllowance) until it
	// hears that the message was read.
	MemoryShort func() bool
	// Undeletions is how often the queue has been undeleted. It becomes part of each origin's ID, so that the undeleted queue does not take
	// new publishes for repeats of old ones (protocol.UndeletionMark).
	Undeletions uint64
}

// Attachment is this node's half of one queue. It keeps its channels' publishes, acknowledgements, consumers and calls, and repeats them to
// each new master in a new session. A removal is "stable" once the queue's copies have it on disk. See the package comment for how to drive
// it.
type Attachment struct {
	cfg Config

	// These fields say who is master, and how far the session with it has come.
	master  protocol.NodeID
	epoch   uint64 // the master's term, or 0 if none is known yet
	session uint64
	state   sessionState
	links   map[protocol.NodeID]bool
	// downCode is why the queue cannot be used, or 0. With ErrDown it has no master, and none is expected soon.
	downCode protocol.Code
	// paused is set if the queue has no master, but publishes and consumers wait for one.
	paused  bool
	awaited bool // paused, and calls wait too
	closed  bool // the queue was deleted

	channels map[Channel]*channel

	// Publishes.
	origins     []*originState // sorted by ref
	byRef       map[uint64]*originState
	nextRef     uint64
	unsent      deque.Deque[*originState] // one element per kept publish that was not sent in this session
	credit      protocol.Credit
	room        int64 // bytes that the link to the master can take now
	keptCount   int
	totalKept   uint64
	keptBytes   int64
	unsentBytes int64 // the part of keptBytes that was not sent in this session
	// blocked lists the channels that got ErrBlocked, and are to be told Unblocked.
	blocked []*channel

	// Consumers and deliveries.
	consumers    map[uint64]*consumer
	nextConsumer uint64
	nextDelivery uint64
	window       protocol.Credit // the initial credit of each consumer

	// Acknowledgements until they are stable.
	keptAcks         deque.Deque[keptAck]
	recent           recentReturns
	unsentReturns    []unsentReturn
	holdsReturnsBack bool   // requeues are held back, from a Pause until a Resume
	settled          uint64 // total number of deliveries that were acknowledged or rejected
	ackNumber        uint64

	// Dead letters (letters.go).
	letters       map[backingqueue.OriginID]*letter
	letterRefs    map[uint64]*letter
	unsentLetters deque.Deque[*letter]

	calls    []*call // sorted by ID
	nextCall uint64

	// outs holds the outputs that the owner has not fetched yet. The fields that begin with "open" describe the batches among them to which
	// more items may still be added.
	outs            []Output
	openPublish     *protocol.Publish // the newest Publish in outs, while it may still grow
	openBytes       int64
	openItems       int // length of the newest batch, as a capacity hint for the next
	openAck         *protocol.Ack
	openLetters     *protocol.Attach
	openLetterItems *protocol.Publish
	openLetterBytes int64
	// openAckItems is the number of deliveries in openAck.
	openAckItems int
	openGrant    *protocol.CreditGrant
}

// sessionState says how far the session with the master has come.
type sessionState uint8

const (
	detached sessionState = iota // no master, or no link to it
	greeting                     // Hello is under way
	open
)

// channel is what the attachment knows of one local channel.
type channel struct {
	key            Channel
	origin         *originState // nil before the first publish
	outstanding    map[uint64]outstanding
	tags           map[string]*consumer
	waits          bool   // the channel is blocked, and is to be told Unblocked
	noteDeliveryID uint64 // the delivery that note is about; see Annotate
	note           []byte
	noPenalty      bool   // see RequeueWithoutPenalty
	lastFinished   uint64 // the highest ID of a delivery that was acknowledged, or rejected for good
}

// consumer is one consumer of a local channel.
type consumer struct {
	id      uint64
	ch      *channel
	args    Consume
	active  bool   // the master has accepted the consumer
	pending uint64 // the ID of its consume call, until that is answered
	rank    protocol.ConsumerRank
	// untaken counts the deliveries that the channel has yet to pass on, and creditToGrant the credit that has yet to be granted to the
	// master. Together with the master's own credit and the deliveries in flight they add up to the window. So creditToGrant is negative
	// while untaken alone exceeds the window.
	untaken, creditToGrant protocol.Credit
	// receivedWhileShort is set if a delivery has come while the node was short of memory (Config.MemoryShort).
	receivedWhileShort bool
	// allowed is how many deliveries a consumer with Consume.Credited may have in all (see SetCredit), received how many it has had, and
	// receivedBeforeSession how many it had when this session began.
	allowed, received, receivedBeforeSession uint64
}

// outstanding is a delivery that its channel has not settled yet.
type outstanding struct {
	protocol.MessageRef
	consumer uint64
	epoch    uint64 // the term in which it was delivered
	unseen   bool   // see MarkUnseen
}

// call is a request of a channel that the master has not answered yet.
type call struct {
	protocol.Call
	ch  *channel
	tag string
}

// New makes an attachment that knows no master yet.
func New(cfg Config) *Attachment {
	cfg.Limits = cfg.Limits.WithDefaults()
	return &Attachment{
		cfg: cfg, links: map[protocol.NodeID]bool{cfg.Self: true},
		channels: map[Channel]*channel{}, byRef: map[uint64]*originState{}, consumers: map[uint64]*consumer{},
		letters: map[backingqueue.OriginID]*letter{}, letterRefs: map[uint64]*letter{},
	}
}

// Outputs returns, in order, the outputs since the last call. The slice belongs to the caller.
func (a *Attachment) Outputs() []Output {
	outs := a.outs
	a.outs = nil
	a.closeBatches()
	return outs
}

// Idle reports whether the attachment holds nothing: no channel, publish, acknowledgement or call. Only then may its owner
// drop it, since a channel's publishes are numbered here.
func (a *Attachment) Idle() bool {
	return len(a.channels) == 0 && len(a.origins) == 0 && a.keptAcks.Len() == 0 && len(a.calls) == 0 && len(a.letters) == 0 &&
		len(a.unsentReturns) == 0
}

// Blocked reports whether Publish would return ErrBlocked now.
func (a *Attachment) Blocked() bool {
	l := &a.cfg.Limits
	return l.checkReached("Publishes", a.keptCount >= l.Publishes) || l.checkReached("Bytes", a.keptBytes >= l.Bytes) ||
		l.checkReached("Unsent", a.linkFull() && a.unsentBytes >= l.Unsent)
}

// linkFull reports whether publishes wait because the link to the master has no room.
func (a *Attachment) linkFull() bool { return a.state == open && a.room <= 0 }

// SetLinkRoom says how many bytes the link to the queue process on node takes now. Publishes beyond that wait for the next
// call. The owner calls SetLinkRoom after sending, and when a full link has room again. It may cause outputs.
func (a *Attachment) SetLinkRoom(node protocol.NodeID, bytes int64) {
	if node != a.master || a.state == detached {
		return
	}
	a.room = bytes
	a.sendPending()
	a.unblock()
}

// PendingCounts returns how many publishes and acknowledgements are kept, and the publishes' size.
func (a *Attachment) PendingCounts() (publishes int, bytes int64, acks int) {
	return a.keptCount, a.keptBytes, a.keptAcks.Len()
}

// Publishes returns how many publishes the attachment has ever kept, and how many of those the master has answered.
func (a *Attachment) Publishes() (all, answered uint64) {
	return a.totalKept, a.totalKept - uint64(a.keptCount)
}

// Session is the state of the session with the master: its epoch, and whether the node has attached.
func (a *Attachment) Session() (epoch uint64, attached bool) { return a.epoch, a.state == open }

// channel returns the state of a channel, and creates it on first use.
func (a *Attachment) channel(key Channel) *channel {
	ch := a.channels[key]
	if ch == nil {
		ch = &channel{key: key, outstanding: map[uint64]outstanding{}, tags: map[string]*consumer{}}
		a.channels[key] = ch
	}
	return ch
}

// CloseChannel forgets the channel. Its deliveries are requeued, its consumers end, and its calls are no longer answered. Its unconfirmed
// publishes are still kept until they are stable, but their confirms are not output.
func (a *Attachment) CloseChannel(key Channel) {
	ch := a.channels[key]
	if ch == nil {
		return
	}
	delete(a.channels, key)
	ids := make([]uint64, 0, len(ch.outstanding))
	for id := range ch.outstanding {
		ids = append(ids, id)
	}
	sort.Slice(ids, func(i, j int) bool { return ids[i] < ids[j] })
	cs := make([]*consumer, 0, len(ch.tags))
	for _, c := range ch.tags {
		cs = append(cs, c)
	}
	sort.Slice(cs, func(i, j int) bool { return cs[i].id < cs[j].id })
	// The master may deliver between any two messages, so the consumers' credit is taken away first. Otherwise a requeued message could be
	// delivered here again, which counts towards a delivery limit. The consumers end last, so that no message overtakes a requeued one at
	// the next single active consumer.
	if len(ids) > 0 && a.state == open {
		for _, c := range cs {
			a.grant(c, protocol.Credit{})
		}
	}
	a.requeueAtClose(ch, ids)
	for _, c := range cs {
		a.dropConsumer(c)
	}
	kept := a.calls[:0]
	for _, c := range a.calls {
		if c.ch != ch {
			kept = append(kept, c)
			continue
		}
		// A deletion that the channel has begun to prepare is aborted, since the channel will never complete it.
		if c.Op == protocol.OpPrepareDelete && a.state == open {
			a.send(&protocol.Call{Header: a.head(), Op: protocol.OpAbortDelete})
		}
	}
	a.calls = kept
	if o := ch.origin; o != nil {
		o.ch = nil
		a.closeOriginIfDone(o)
	}
}

// Publish takes the channel's next message for this queue and returns its number. A channel's numbers for a queue count from 1 without
// gaps, and each is answered by Confirmed or Nacked, whether or not the channel is in confirm mode. With ErrBlocked the message was not
// taken. While the queue is down, the publish is nacked at once.
func (a *Attachment) Publish(key Channel, m message.Message) (number uint64, err error) {
	if a.closed {
		return 0, fmt.Errorf("publish: %w", ErrClosed)
	}
	ch := a.channel(key)
	if a.Blocked() && a.downCode == 0 {
		if !ch.waits {
			ch.waits = true
			a.blocked = append(a.blocked, ch)
		}
		return 0, ErrBlocked
	}
	o := ch.origin
	if o == nil {
		o = a.newOrigin(ch)
	}
	number = o.base + uint64(o.kept.Len())
	if a.downCode != 0 {
		o.base++
		a.outs = append(a.outs, Output{Kind: Nacked, Channel: key, First: number, Last: number, Refused: []message.Message{m}})
		return number, nil
	}
	size := protocol.Size(&m)
	o.kept.Push(keptPublish{message: m, size: size})
	a.keptCount++
	a.totalKept++
	a.keptBytes += size
	a.unsentBytes += size
	a.unsent.Push(o)
	a.sendPending()
	return number, nil
}

// Taken says that the channel has passed deliveries of a consumer on, for example by writing them to its client. Their
// credit goes back to the master once half the window is owed, or at once if memory is short and the consumer has taken
// everything. Deliveries that are never taken stop that consumer, and nobody else.
func (a *Attachment) Taken(consumer uint64, count, bytes int64) {
	c := a.consumers[consumer]
	if c == nil {
		return
	}
	c.untaken.Count -= count
	c.untaken.Bytes -= bytes
	c.creditToGrant.Count += count
	c.creditToGrant.Bytes += bytes
	halfRead := c.creditToGrant.Count*2 >= a.window.Count || c.creditToGrant.Bytes*2 >= a.window.Bytes
	rationRead := c.receivedWhileShort && c.untaken.Count == 0
	if a.state == open && (halfRead || rationRead) {
		a.grantOwed(c)
		c.receivedWhileShort = false
	}
}

// grantOwed sends the master the credit that a consumer owes it, as far as that is positive.
func (a *Attachment) grantOwed(c *consumer) {
	credit := protocol.Credit{Count: max(0, c.creditToGrant.Count), Bytes: max(0, c.creditToGrant.Bytes)}
	if credit != (protocol.Credit{}) {
		a.grant(c, credit)
		c.creditToGrant.Count -= credit.Count
		c.creditToGrant.Bytes -= credit.Bytes
	}
}

// correctCredit is called when a consumer attaches, for which the master gives it a whole window. Deliveries of earlier
// sessions that the channel has not taken yet still need their part of that window, so the master's credit is reduced
// by them.
func (a *Attachment) correctCredit(c *consumer) {
	c.creditToGrant = protocol.Credit{}
	if c.untaken.Count > 0 {
		a.grant(c, protocol.Credit{}) // takes the window away
		c.creditToGrant = protocol.Credit{Count: a.window.Count - c.untaken.Count, Bytes: a.window.Bytes - c.untaken.Bytes}
		a.grantOwed(c)
	}
}

// grant adds credit for a consumer to the open CreditGrant. An empty credit takes all of the consumer's credit away.
func (a *Attachment) grant(c *consumer, credit protocol.Credit) {
	if a.openGrant == nil || a.batchFull(len(a.openGrant.Items)) {
		a.openGrant = &protocol.CreditGrant{Header: a.head()}
		a.send(a.openGrant)
	}
	a.openGrant.Items = append(a.openGrant.Items, protocol.ConsumerCredit{Consumer: c.id, Credit: credit})
}

// Ack acknowledges deliveries of the channel; unknown IDs are ignored. The acknowledgement is kept until the removal is stable.
func (a *Attachment) Ack(key Channel, ids []uint64) {
	a.settle(a.channels[key], ids, verdict{outcome: protocol.Acked})
}

// AckFinal is Ack with protocol.Ack.Final set. A repeat to a later master lacks that mark.
func (a *Attachment) AckFinal(key Channel, ids []uint64) {
	a.settle(a.channels[key], ids, verdict{outcome: protocol.Acked, final: true})
}

// Reject rejects deliveries of the channel without requeueing, so the queue drops or dead-letters them. The rejection is kept like an Ack.
func (a *Attachment) Reject(key Channel, ids []uint64) {
	a.settle(a.channels[key], ids, verdict{outcome: protocol.Rejected})
}

// head is the header of a message in the present session.
func (a *Attachment) head() protocol.Header {
	return protocol.Header{Epoch: a.epoch, Session: a.session}
}

// send outputs a message for the master.
func (a *Attachment) send(m protocol.Message) {
	a.outs = append(a.outs, Output{Kind: Send, To: a.master, Message: m})
}

// closeBatches ends all open batches, so that nothing that is added later overtakes the next message.
func (a *Attachment) closeBatches() {
	a.openPublish, a.openAck, a.openGrant = nil, nil, nil
	a.openLetters, a.openLetterItems = nil, nil
}

// originState is one channel's publishes to this queue.
type originState struct {
	ref      uint64
	id       backingqueue.OriginID
	ch       *channel // nil once the channel is closed
	base     uint64   // the number of the first publish in kept
	kept     deque.Deque[keptPublish]
	sent     int    // how many of kept were sent in this session
	attached bool   // the origin was announced to the master in this session
	tried    uint64 // highest number that was sent to any master
}

// mustNotEvict reports whether a full queue is to refuse this origin's publishes instead of dropping other messages for them. That applies
// to the node's own channels (connection 0) that keep a refused message and try again (ResendMark), such as the one that publishes
// quarantined messages back to their queue.
func (o *originState) mustNotEvict() bool {
	return o.id.Connection == 0 && o.id.Channel&protocol.ResendMark != 0
}

// keptPublish is a publish that has not been confirmed yet. size is its protocol.Size.
type keptPublish struct {
	message message.Message
	size    int64
	permit  FanOutPermit
	void    bool // nacked, and kept only so that the numbers have no gap
}
