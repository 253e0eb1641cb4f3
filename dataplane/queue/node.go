package queue

import (
	"warren/dataplane/base/deque"
	"warren/dataplane/queue/protocol"
)

// node is the master's end of its session with one node: what the node has sent, and the answers on their way to it.
type node struct {
	*term
	id       protocol.NodeID
	session  uint64
	open     bool // Welcome was sent
	gone     bool // it is down, or the term has ended
	attached bool
	awaited  bool // nothing is ready before it has attached
	// refs maps the short references of this session to their origins.
	refs map[uint64]*originState
	// held has the publishes, and heldLetters the dead letters, that have arrived and could not be stored yet.
	held        line
	heldLetters line
	heldLong    bool // the first of held waits for dead letters to leave or for a majority, which may take long

	consumers map[uint64]*consumer
	sent      exposure // in this session
	// paused is set while a planned move withholds deliveries from the node. receiptsOwed counts its missing receipts.
	paused       bool
	receiptsOwed int
	owesHello    bool // see askForHello

	acks     deque.Deque[ackBatch] // numbers firstAck, firstAck+1, …
	firstAck uint64
	// returnAcks counts the Acks with Requeued in this session.
	returnAcks uint64
	// unstable counts the deliveries in acks. With too many the node is throttled, and its consumers get nothing.
	unstable  int
	throttled bool
	room      int64 // bytes that the link to it takes now
	// awaitsRoom is set if a consumer was passed over because the link was full.
	awaitsRoom bool

	confirm      *protocol.Confirm // newest in outs, may still grow
	deliver      *protocol.Deliver
	deliverBytes int64
	deliverItems int      // of the newest batch: the next one is likely to have as many
	deliverRefs  []uint64 // of deliver.Origins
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

// forgetExposure is called when nothing of the node's session is under way any more, because it has arrived or is lost.
func (n *node) forgetExposure() { n.sent, n.receiptsOwed, n.owesHello = exposure{}, 0, false }

// resync asks n to begin another session: what was sent in this one may not have been taken.
func (n *node) resync() {
	n.open, n.attached = false, false
	n.send(&protocol.Ready{Header: protocol.Header{Epoch: n.epoch}})
}

// deliverIsFull reports whether the newest Deliver to n takes no further message.
func (n *node) deliverIsFull() bool {
	return n.opt.hit("BatchItems", len(n.deliver.Items) >= n.opt.BatchItems) ||
		n.opt.hit("BatchBytes", n.deliverBytes >= int64(n.opt.BatchBytes))
}

// growingConfirm returns the Confirm to n that is in the outputs and may still grow. It begins a new one if necessary.
func (n *node) growingConfirm() *protocol.Confirm {
	if n.confirm == nil || n.opt.hit("BatchItems", len(n.confirm.Results) >= n.opt.BatchItems) {
		c := &protocol.Confirm{Header: n.head()}
		n.outs = append(n.outs, Output{Kind: ToNode, Node: n.id, Message: c})
		n.confirm = c
	}
	return n.confirm
}

// result adds an answer to the growing Confirm. It extends the last answer if that is of the same origin and kind, and
// for nacks also adjacent.
func (n *node) result(r protocol.Result) {
	c := n.growingConfirm()
	if k := len(c.Results); k > 0 && c.Results[k-1].Ref == r.Ref && c.Results[k-1].Nack == r.Nack {
		last := &c.Results[k-1]
		if !r.Nack || last.Last+1 == r.First {
			last.Last = max(last.Last, r.Last)
			return
		}
	}
	c.Results = append(c.Results, r)
}

// answer gives a publish the answer that is known as soon as the Backing has seen it: a nack, or the confirm of a
// repeat that is confirmable already. Other confirms follow in Confirmable. A void publish was answered before.
func (n *node) answer(o *originState, item *protocol.PublishItem, taken Taken) {
	switch taken {
	case TakenNew, TakenRepeat:
		if item.Void {
			return
		}
		o.stored = max(o.stored, item.Number)
		if o.confirmed >= item.Number {
			n.result(protocol.Result{Ref: o.ref, Last: item.Number})
		}
	case TakenLost, TakenGap, TakenRefused:
		if !item.Void {
			n.result(protocol.Result{Ref: o.ref, First: item.Number, Last: item.Number, Nack: true})
		}
	}
}

// credit gives back what a publish took of the node's window.
func (n *node) credit(item *protocol.PublishItem) {
	c := n.growingConfirm()
	c.Credit.Count++
	if item.Void {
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

// ackBatch is an Ack until it is stable.
type ackBatch struct {
	// op is the removal that has to be stable first, and items the number of deliveries.
	op    Op
	items int
	// missing counts what else the Ack waits for: missing messages whose repeats may still come, and dead letters under
	// way.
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
		n.growingConfirm().AckStable = n.firstAck - 1
	}
	if n.throttled && n.unstable <= n.opt.UnstableAcks/2 {
		n.throttled = false
		n.activate()
	}
}

// ackRef names an Ack that must not become stable yet, because something of it is still to be done.
type ackRef struct {
	node    *node
	session uint64
	ack     uint64 // 0: none
}

// current reports whether there is an Ack, and it is of its node's present session. A node sends the Acks of earlier
// sessions again.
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

// askForHello takes the place of a Pause while a node may run 0.7.0. The node leaves its session, and its Hello is its receipt.
func (n *node) askForHello() {
	n.owesHello = true
	n.send(&protocol.Ready{Header: protocol.Header{Epoch: n.epoch}})
}
