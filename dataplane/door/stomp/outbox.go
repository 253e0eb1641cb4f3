package stomp

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/door"
	"warren/dataplane/door/outgoing"
	"warren/dataplane/message"
)

const (
	// maxControlBytes is how many bytes of receipts and errors may wait for the client before the reader blocks.
	maxControlBytes = 1 << 20
	// frameWeight is the estimated size of a frame without its body and header values.
	frameWeight = 128
)

// outbox collects the frames and messages for the client, in order, from the reader and from the broker. It is the channel's door.Sink, so
// none of its methods blocks. The consumers' windows limit the messages, and maxControlBytes limits all other frames.
type outbox struct {
	wake           chan struct{} // wakes the writer
	changed        chan struct{} // wakes the reader in conn.await
	maxUnconfirmed int
	account        *outgoing.Account

	mu            sync.Mutex
	items         []item
	weight        int // estimated bytes of the frames in items; see maxControlBytes
	closed        bool
	beat          time.Duration // an idle writer sends a heart-beat after this time; 0: never
	subscriptions map[string]*subscription
	held          map[string][]*unackedSet // unsettled deliveries by consumer tag, which a later subscription may reuse
	deliveries    uint64                   // the number of the last delivery
	published     uint64                   // the sequence number of the last publish
	returned      bool                     // see takeReturned
	unconfirmed   map[uint64]unconfirmed
	stats         info.Channel
}

// item is a frame, or a message for a subscription.
type item struct {
	frame       *frame
	to          *subscription
	number      uint64
	redelivered bool
	message     message.Message
}

// unackedSet contains the unsettled deliveries of one subscription. It outlasts an UNSUBSCRIBE.
type unackedSet struct {
	door.Deliveries
	cumulative bool // an ACK or a NACK also settles all earlier deliveries
}

// unconfirmed is a SEND that waits for the broker's answer.
type unconfirmed struct {
	receipt     receipt
	destination string
	commit      *outcome // nil outside a transaction
}

// outcome counts the unconfirmed and the refused messages of a COMMIT. The outbox's lock guards it.
type outcome struct{ open, refused int }

func (o *outbox) init(maxUnconfirmed int, account *outgoing.Account) {
	o.account = account
	o.wake, o.changed, o.maxUnconfirmed = make(chan struct{}, 1), make(chan struct{}, 1), maxUnconfirmed
	o.subscriptions, o.held, o.unconfirmed = map[string]*subscription{}, map[string][]*unackedSet{}, map[uint64]unconfirmed{}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// satisfies evaluates a condition, such as hasRoom, under the lock.
func (o *outbox) satisfies(ok func(*outbox) bool) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return ok(o)
}

func (o *outbox) hasRoom() bool     { return o.weight <= maxControlBytes }
func (o *outbox) mayPublish() bool  { return len(o.unconfirmed) < o.maxUnconfirmed }
func (o *outbox) allAnswered() bool { return len(o.unconfirmed) == 0 }

// push queues a frame. The caller holds the lock.
func (o *outbox) push(f *frame) {
	if o.closed {
		return
	}
	o.items = append(o.items, item{frame: f})
	o.weight += frameWeight + len(f.body)
	for _, h := range f.headers {
		o.weight += len(h.value)
	}
	signal(o.wake)
}

func (o *outbox) send(f *frame) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.push(f)
}

// close queues last, which may be nil, and makes the outbox drop all later frames.
func (o *outbox) close(last *frame) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if last != nil {
		o.push(last)
	}
	o.closed = true
	signal(o.wake)
}

func (o *outbox) setHeartBeat(interval time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.beat = interval
}

// next takes all queued items for the writer, and reuses the memory of spare for new ones.
func (o *outbox) next(spare []item) (items []item, beat time.Duration, closed bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	items, o.items, o.weight = o.items, spare[:0], 0
	signal(o.changed)
	return items, o.beat, o.closed
}

// expect registers a publish that awaits its confirm, and returns its sequence number.
func (o *outbox) expect(u unconfirmed) uint64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.published++
	o.unconfirmed[o.published] = u
	if u.commit != nil {
		u.commit.open++
	}
	return o.published
}

// Confirm implements door.Sink.
func (o *outbox) Confirm(seqs []uint64, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, seq := range seqs {
		u, open := o.unconfirmed[seq]
		if !open {
			continue
		}
		delete(o.unconfirmed, seq)
		if u.commit != nil {
			u.commit.open--
		}
		switch {
		case ok && u.receipt.wanted:
			o.push(receiptFrame(u.receipt.id))
		case !ok:
			if u.commit != nil {
				u.commit.refused++
			}
			detail := fmt.Sprintf("A queue of '%s' has refused the message: it is full, not available, or does not exist.\n", u.destination)
			o.push(errorFrame("Message refused", detail, u.receipt.header()...))
		}
	}
	signal(o.changed)
}

// Return implements door.Sink. It is called during the Publish of a message whose queue does not exist, and prevents the following confirm
// from causing a receipt.
func (o *outbox) Return(uint16, string, message.Message) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if u := o.unconfirmed[o.published]; u.commit != nil {
		u.commit.open--
	}
	delete(o.unconfirmed, o.published)
	o.returned = true
}

// takeReturned reports whether the last publish has found no queue.
func (o *outbox) takeReturned() (returned bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	returned, o.returned = o.returned, false
	return returned
}

// subscription returns the subscription with a consumer tag, or nil.
func (o *outbox) subscription(tag string) *subscription {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.subscriptions[tag]
}

// add registers a subscription, whose messages are held back until start. It returns the number of other subscriptions.
func (o *outbox) add(s *subscription) (others int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	s.starting = true
	o.subscriptions[s.tag] = s
	return len(o.subscriptions) - 1
}

// start queues a subscription's receipt, and then the messages and the cancellation that arrived before it.
func (o *outbox) start(s *subscription, r receipt) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if r.wanted {
		o.push(receiptFrame(r.id))
	}
	for i := range s.held {
		o.deliver(s, &s.held[i])
	}
	s.starting, s.held = false, nil
	if s.cancelled {
		o.cancelled(s)
	}
}

// remove unregisters a subscription, and releases the deliveries that were held back for its receipt.
func (o *outbox) remove(s *subscription) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.subscriptions, s.tag)
	o.forgetSettled(s.tag)
	var unsent outgoing.Tally
	for i := range s.held {
		unsent.Add(&s.held[i].Message)
	}
	s.held = nil
	o.account.Release(&unsent)
}

// forgetSettled drops a tag's empty sets of unacknowledged deliveries, except that of its current subscription. The caller holds the lock.
func (o *outbox) forgetSettled(tag string) {
	s := o.subscriptions[tag]
	o.held[tag] = slices.DeleteFunc(o.held[tag], func(h *unackedSet) bool { return h.Len() == 0 && (s == nil || s.unackedSet != h) })
	if len(o.held[tag]) == 0 {
		delete(o.held, tag)
	}
}

// unackedSets iterates over all sets of unacknowledged deliveries. The caller holds the lock.
func (o *outbox) unackedSets(yield func(*unackedSet) bool) {
	for _, all := range o.held {
		for _, h := range all {
			if !yield(h) {
				return
			}
		}
	}
}

// unackedSetOf returns the set that contains a delivery, or nil. The caller holds the lock.
func (o *outbox) unackedSetOf(tag string, delivery uint64) *unackedSet {
	for _, h := range o.held[tag] {
		if h.Has(delivery) {
			return h
		}
	}
	return nil
}

// Deliver implements door.Sink.
func (o *outbox) Deliver(ds []door.Delivery) {
	o.mu.Lock()
	defer o.mu.Unlock()
	var arrived outgoing.Tally
	for i := range ds {
		switch s := o.subscriptions[ds[i].ConsumerTag]; {
		case s == nil:
			continue
		case s.starting:
			s.held = append(s.held, ds[i])
		default:
			o.deliver(s, &ds[i])
		}
		arrived.Add(&ds[i].Message)
	}
	o.account.Hold(&arrived)
}

// deliver numbers a delivery and queues it. The caller holds the lock.
func (o *outbox) deliver(s *subscription, d *door.Delivery) {
	if o.closed {
		return
	}
	o.deliveries++
	if s.mode != ackAuto {
		if s.unackedSet == nil {
			s.unackedSet = &unackedSet{cumulative: s.mode == ackCumulative}
			o.held[s.tag] = append(o.held[s.tag], s.unackedSet)
		}
		s.unackedSet.Add(o.deliveries, d.Token)
	}
	o.items = append(o.items, item{to: s, number: o.deliveries, redelivered: d.Redelivered, message: d.Message})
	signal(o.wake)
}

// ConsumerCancelled implements door.Sink.
func (o *outbox) ConsumerCancelled(tag string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch s := o.subscriptions[tag]; {
	case s == nil:
	case s.starting:
		s.cancelled = true
	default:
		o.cancelled(s)
	}
}

// cancelled removes a subscription that the broker has cancelled, and queues an ERROR frame. The caller holds the lock.
func (o *outbox) cancelled(s *subscription) {
	delete(o.subscriptions, s.tag)
	o.forgetSettled(s.tag)
	detail := "The server has canceled a subscription.\nNo more messages will be delivered for " + describeTag(s.tag) + ".\n"
	// The client's ID is the tag without its prefix.
	o.push(errorFrame("Server cancelled subscription", detail, header{"subscription", s.tag[len(namedTag):]}))
}

// knowsTag reports whether a tag belongs to a subscription, or still has unsettled deliveries.
func (o *outbox) knowsTag(tag string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.subscriptions[tag] != nil || o.held[tag] != nil
}

// takeSettled removes the deliveries that an ACK or a NACK settles, and returns their tokens; none if the delivery is unknown. As the standard
// says, a cumulative one covers only its own subscription.
func (o *outbox) takeSettled(tag string, delivery uint64) (tokens []door.Token) {
	o.mu.Lock()
	defer o.mu.Unlock()
	h := o.unackedSetOf(tag, delivery)
	if h == nil {
		return nil
	}
	var one [1]door.UnsettledDelivery
	settled, _ := h.Take(delivery, h.cumulative, one[:0])
	for _, d := range settled {
		tokens = append(tokens, d.Token)
	}
	o.forgetSettled(tag)
	return tokens
}

// checkSettlements returns the error that the settlements would cause if they were carried out in order.
func (o *outbox) checkSettlements(settlements []settlement) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	settled, upTo := map[uint64]bool{}, map[*unackedSet]uint64{}
	for _, s := range settlements {
		h := o.unackedSetOf(s.tag, s.delivery)
		if h == nil || settled[s.delivery] || s.delivery <= upTo[h] {
			return s.unknown()
		}
		settled[s.delivery] = true
		if h.cumulative {
			upTo[h] = s.delivery
		}
	}
	return nil
}

// UnsettledAges implements door.ChannelFrontend.
func (o *outbox) UnsettledAges(now time.Time) (ages door.Ages) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for h := range o.unackedSets {
		ages = h.CollectAges(now, ages)
	}
	return ages
}

// updateStats updates the statistics that only the reader knows.
func (o *outbox) updateStats(change func(*info.Channel)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	change(&o.stats)
}

// Describe implements door.ChannelFrontend.
func (o *outbox) Describe() info.Channel {
	o.mu.Lock()
	defer o.mu.Unlock()
	d := o.stats
	d.Confirm, d.Unconfirmed, d.Consumers = o.published > 0, uint64(len(o.unconfirmed)), uint64(len(o.subscriptions))
	for h := range o.unackedSets {
		d.Unacknowledged += uint64(h.Len())
	}
	return d
}
