package queue

import (
	"warren/dataplane/base/deque"
	"warren/dataplane/queue/protocol"
)

// node is the master's end of its session with one node: the requests that the node has sent, and the answers on their way to it. A session
// begins with the node's Hello. The node then attaches, which means that it reports its origins, consumers and outstanding deliveries.
type node struct {
	*term
	id       protocol.NodeID
	session  uint64
	open     bool // Welcome was sent
	gone     bool // the node is down, or this master's term has ended
	attached bool
	awaited  bool // a new master delivers nothing until this node has attached
	// refs maps the short references of this session to their origins.
	refs map[uint64]*originState
	// held has the publishes, and heldLetters the dead letters, that have arrived and could not be stored yet.
	held                line
	heldLetters         line
	blockedIndefinitely bool // the first publish in held waits for dead letters to leave or for a majority, which may take long

	consumers map[uint64]*consumer
	sent      inFlightKinds // kinds of message sent in this session that a move must not lose
	// paused is set while a planned move withholds deliveries from the node. receiptsOwed counts its missing receipts.
	paused       bool
	receiptsOwed int

	acks     deque.Deque[ackBatch] // the Acks that are not yet stable (on all disks), numbered from firstAck
	firstAck uint64
	// returnAcks counts the Acks with Requeued in this session.
	returnAcks uint64
	// unstable counts the deliveries in acks. With too many the node is throttled, and its consumers get nothing.
	unstable  int
	throttled bool
	room      int64 // bytes that the link to the node can take now
	// awaitsRoom is set if a consumer was passed over because the link was full.
	awaitsRoom bool

	confirm      *protocol.Confirm // the newest Confirm in outs, which may still grow
	deliver      *protocol.Deliver // the newest Deliver in outs, which may still grow
	deliverBytes int64
	deliverItems int      // length of the newest Deliver, as a capacity hint for the next
	deliverRefs  []uint64 // the store's references for deliver.Origins
}

// head is the header of a message in the node's present session.
func (n *node) head() protocol.Header {
	return protocol.Header{Epoch: n.epoch, Session: n.session}
}

// send outputs a message to the node. It ends the growing batches, so that nothing that is added later overtakes the
// message.
func (n *node) send(m protocol.Message) {
	n.confirm, n.deliver = nil, nil
	n.outs = append(n.outs, Output{Kind: ToNode, Node: n.id, Message: m})
}

// forgetInFlight is called when no message of the node's session is in flight any more, because all have arrived or are lost.
func (n *node) forgetInFlight() { n.sent, n.receiptsOwed = inFlightKinds{}, 0 }

// requestNewSession asks n to begin a new session, because messages that it sent in this one may have been dropped.
func (n *node) requestNewSession() {
	n.open, n.attached = false, false
	n.send(&protocol.Ready{Header: protocol.Header{Epoch: n.epoch}, Wait: n.awaited})
}

// deliverIsFull reports whether the newest Deliver to n takes no further message.
func (n *node) deliverIsFull() bool {
	return n.opt.checkReached("BatchItems", len(n.deliver.Items) >= n.opt.BatchItems) ||
		n.opt.checkReached("BatchBytes", n.deliverBytes >= int64(n.opt.BatchBytes))
}

// openConfirm returns the Confirm to n that is in the outputs and may still grow. It begins a new one if necessary.
func (n *node) openConfirm() *protocol.Confirm {
	if n.confirm == nil || n.opt.checkReached("BatchItems", len(n.confirm.Results) >= n.opt.BatchItems) {
		c := &protocol.Confirm{Header: n.head()}
		n.outs = append(n.outs, Output{Kind: ToNode, Node: n.id, Message: c})
		n.confirm = c
	}
	return n.confirm
}

// result adds an answer to the growing Confirm. It extends the last answer if that is of the same origin and kind, and for nacks also
// adjacent: a confirm covers all numbers up to Last, but a nack only those from First to Last.
func (n *node) result(r protocol.Result) {
	c := n.openConfirm()
	if k := len(c.Results); k > 0 && c.Results[k-1].Ref == r.Ref && c.Results[k-1].Nack == r.Nack {
		last := &c.Results[k-1]
		if !r.Nack || last.Last+1 == r.First {
			last.Last = max(last.Last, r.Last)
			return
		}
	}
	c.Results = append(c.Results, r)
}

// answer sends the result of a publish if it is known as soon as the Backing has seen the publish: a nack, or the confirm of a repeat that
// is confirmable already. Other confirms follow in Confirmable. A publish with AlreadyNacked, which only keeps the origin's numbers free of
// gaps, gets no second answer.
func (n *node) answer(o *originState, item *protocol.PublishItem, taken PublishResult) {
	switch taken {
	case PublishStored, PublishDuplicate:
		if item.AlreadyNacked {
			return
		}
		o.stored = max(o.stored, item.Number)
		if o.confirmed >= item.Number {
			n.result(protocol.Result{Ref: o.ref, Last: item.Number})
		}
	case PublishLost, PublishGap, PublishRefused:
		if !item.AlreadyNacked {
			n.result(protocol.Result{Ref: o.ref, First: item.Number, Last: item.Number, Nack: true})
		}
	}
}

// credit returns to the node the share of its publish window that a publish has used.
func (n *node) credit(item *protocol.PublishItem) {
	c := n.openConfirm()
	c.Credit.Count++
	if item.AlreadyNacked {
		c.Credit.Bytes += protocol.Overhead
	} else {
		c.Credit.Bytes += protocol.Size(&item.Message)
	}
}

// activate puts each of the node's consumers that has room into its line.
func (n *node) activate() {
	for _, c := range sortedConsumers(n) {
		c.activate()
	}
}

// ackBatch is the record of an Ack that is not stable yet.
type ackBatch struct {
	// op is the removal that has to be stable first, and items the number of deliveries.
	op    Op
	items int
	// missing counts the other things that the Ack waits for: missing messages whose repeats may still come, and dead letters in flight.
	missing int
}

// releaseAcks tells n up to which number its Acks are stable. It ends the throttling once at most half the limit is
// unstable.
func (n *node) releaseAcks() {
	released := false
	for n.acks.Len() > 0 {
		b := n.acks.At(0)
		if b.missing > 0 || b.op > n.stable {
			break
		}
		n.unstable -= b.items
		n.acks.Pop()
		n.firstAck++
		released = true
	}
	if released {
		n.openConfirm().AckStable = n.firstAck - 1
	}
	if n.throttled && n.unstable <= n.opt.UnstableAcks/2 {
		n.throttled = false
		n.activate()
	}
}

// ackRef refers to an Ack that must not become stable yet, because some of its effects are still pending.
type ackRef struct {
	node    *node
	session uint64
	ack     uint64 // the Ack's number, or 0 for none
}

// current reports whether a refers to an Ack of its node's present session. A node sends the Acks of earlier sessions again.
func (a ackRef) current() bool { return a.ack != 0 && a.session == a.node.session && !a.node.gone }

// batch returns the record of the Ack, which must be current.
func (a ackRef) batch() *ackBatch { return a.node.acks.At(int(a.ack - a.node.firstAck)) }

// block keeps the Ack from becoming stable until unblock.
func (a ackRef) block() {
	if a.current() {
		a.batch().missing++
	}
}

// unblock lets the Ack become stable with everything removed so far.
func (a *ackRef) unblock() {
	if a.current() {
		b := a.batch()
		b.missing--
		b.op = a.node.lastOp
		a.node.releaseAcks()
	}
	a.ack = 0
}
