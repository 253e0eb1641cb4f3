package queue

import "warren/dataplane/queue/protocol"

// A node ignores what its former master has sent, as soon as it knows the next one. So a planned move begins with receipts: the
// master stops delivering, and waits until the nodes have got what is under way to them (mirroring.md, Planned moves).
//
// The master asks for a receipt with a Ready, which travels behind the deliveries, and the node answers with a Hello, which travels
// behind its acknowledgements and returns. Nodes of all versions do that.

// handover is the state of a planned move before the master's term ends.
type handover struct {
	begun bool
	// prolonged: the move takes long, so nodes that have answered get a new session in which they go on publishing.
	prolonged bool
}

// exposure says what a node would lose with its session.
type exposure struct {
	// answers are deliveries, returns of deliveries, or nacks of publishes that became dead letters. The next master would repeat
	// such a delivery, count it once more, or confirm such a publish.
	answers bool
	// messages are deliveries with automatic acknowledgement. The queue does not have those messages any more.
	messages bool
}

func (e *exposure) addDelivery(noAck bool) {
	e.answers, e.messages = true, e.messages || noAck
}

// receipt is one node's part in a handover.
type receipt struct {
	awaited bool
	// hello is the node's answer while the node waits for the next master. Until it is welcomed, the node keeps all that its
	// clients do.
	hello *protocol.Hello
}

// BeginHandover stops deliveries and calls, and asks the nodes for their receipts. CompleteHandover or CancelHandover follows,
// unless the term ends.
func (p *Process) BeginHandover() {
	p.handover = handover{begun: true}
	for _, n := range p.order {
		if n.sent.answers {
			n.receipt.awaited = true
			n.send(&protocol.Ready{Header: protocol.Header{Epoch: p.epoch}})
		}
	}
}

// HandingOver reports whether a handover has begun in this term, and has not been cancelled.
func (p *Process) HandingOver() bool { return p.handover.begun && p.active() }

// MissingReceipts names the nodes that have not answered yet. atRisk are those of them that were sent deliveries with automatic
// acknowledgement, which a move would lose.
func (p *Process) MissingReceipts() (all, atRisk []string) {
	for _, n := range p.order {
		if n.receipt.awaited {
			all = append(all, n.id.Name)
		}
		if n.receipt.awaited && n.sent.messages {
			atRisk = append(atRisk, n.id.Name)
		}
	}
	return all, atRisk
}

// takeReceipt notes that a node has left its session. It reports whether the node is to wait for the next master.
func (p *Process) takeReceipt(n *node, h *protocol.Hello) (waits bool) {
	waits = (n.receipt.awaited || n.receipt.hello != nil) && !p.handover.prolonged
	n.sent, n.receipt = exposure{}, receipt{}
	if waits {
		n.open, n.attached, n.receipt.hello = false, false, h
	}
	return waits
}

// ProlongHandover lets the nodes that have answered go on publishing, while the master waits for the others. It closes the sessions of
// those others: they will ignore whatever follows the request for their receipt, also if the move is cancelled.
func (p *Process) ProlongHandover() {
	if p.handover.prolonged {
		return
	}
	p.handover.prolonged = true
	for _, n := range p.order {
		if h := n.receipt.hello; h != nil {
			p.hello(n, h)
		} else if n.receipt.awaited {
			n.open, n.attached = false, false
		}
	}
	p.WindowOpen() // for the publishes that waited because consumers come first
}

// CancelHandover lets the queue go on as before.
func (p *Process) CancelHandover() {
	p.ProlongHandover()
	p.handover = handover{}
	for _, n := range p.order {
		n.receipt = receipt{}
	}
}

// CompleteHandover tells the other copies what only this master knows. It comes right before the Backing hands the queue over.
func (p *Process) CompleteHandover() error {
	p.letters.markWhere(p.letters.isForCopies)
	return p.err
}

// EndsWithMove reports whether the queue is deleted when its master moves: it is an auto-delete queue, and cancels says of each
// consumer's arguments that the consumer is cancelled by a move.
func (p *Process) EndsWithMove(cancels func(args []byte) bool) bool {
	if !p.opt.AutoDelete || p.consumers.count == 0 {
		return false
	}
	for _, n := range p.order {
		for _, c := range n.consumers {
			if !cancels(c.args.Args) {
				return false
			}
		}
	}
	return true
}
