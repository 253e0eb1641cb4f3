package queue

import (
	"warren/dataplane/queue/deque"
	"warren/dataplane/queue/protocol"
)

// node is the master's end of its session with one node: what the node has sent, and the answers on their way to it.
type node struct {
	*term
	id          protocol.NodeID
	session     uint64
	open        bool // Welcome was sent
	gone        bool // it is down, or the term has ended
	attached    bool
	awaited     bool // nothing is ready before it has attached
	refs        map[uint64]*originState
	held        deque.Deque[protocol.PublishItem]
	heldLetters deque.Deque[protocol.PublishItem]
	heldLong    bool // the first of held waits for dead letters to leave or for a majority, which may take long

	consumers map[uint64]*consumer
	sent      exposure // in this session
	receipt   receipt

	acks      deque.Deque[ackBatch] // numbers firstAck, firstAck+1, …
	firstAck  uint64
	unstable  int
	throttled bool
	room      int64 // bytes that the link to it takes now
	crowded   bool  // a consumer waited for room

	confirm      *protocol.Confirm // newest in outs, may still grow
	deliver      *protocol.Deliver
	deliverBytes int64
	deliverItems int      // of the newest batch: the next one is likely to have as many
	deliverRefs  []uint64 // of deliver.Origins
}

func (n *node) head() protocol.Header {
	return protocol.Header{Epoch: n.epoch, Session: n.session}
}

// send adds a message that must not be overtaken by batches begun before it.
func (n *node) send(m protocol.Message) {
	n.confirm, n.deliver = nil, nil
	n.outs = append(n.outs, Output{Kind: ToNode, Node: n.id, Message: m})
}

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

// growingConfirm is the Confirm to n that may still grow.
func (n *node) growingConfirm() *protocol.Confirm {
	if n.confirm == nil || n.opt.hit("BatchItems", len(n.confirm.Results) >= n.opt.BatchItems) {
		c := &protocol.Confirm{Header: n.head()}
		n.outs = append(n.outs, Output{Kind: ToNode, Node: n.id, Message: c})
		n.confirm = c
	}
	return n.confirm
}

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

func (n *node) activate() {
	for _, c := range sortedConsumers(n) {
		c.activate()
	}
}

// ackBatch is an Ack until it is stable.
type ackBatch struct {
	op      Op
	items   int
	missing int // of its messages, those whose repeat may still come
}

// releaseAcks tells n which of its Acks are stable, in order.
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

// current reports whether the Ack is of its node's present session. A node sends the others again.
func (a ackRef) current() bool { return a.ack != 0 && a.session == a.node.session && !a.node.gone }

func (a ackRef) batch() *ackBatch { return a.node.acks.At(int(a.ack - a.node.firstAck)) }

// block keeps the Ack from becoming stable.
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
