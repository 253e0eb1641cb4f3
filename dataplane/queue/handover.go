package queue

import "warren/dataplane/queue/protocol"

// A node ignores what its former master has sent, as soon as it knows the next one. So a planned move begins with receipts: the
// master stops delivering, and waits until the nodes have got what is under way to them (mirroring.md, Planned moves).
//
// The master asks for a receipt with a Ready, which travels behind the deliveries, and the node answers with a Hello, which travels
// behind its acknowledgements and returns. Nodes of all versions do that.

// handover is the state of a planned move before the master's term ends.
type handover uint8

const (
	noHandover handover = iota
	// collecting: nothing is delivered, and the nodes that have answered wait for the next master.
	collecting
	// postponed: some nodes take long to answer. The queue serves all others meanwhile, and asks them again afterwards.
	postponed
)

// exposure says what a node would lose with its session.
type exposure struct {
	// answers are deliveries, returns of deliveries, or nacks of publishes that became dead letters. The next master would repeat
	// such a delivery, count it once more, or confirm such a publish.
	answers bool
	// messages are deliveries with automatic acknowledgement. The queue does not have those messages any more.
	messages bool
}

// addDelivery notes that a delivery was sent in this session.
func (e *exposure) addDelivery(noAck bool) {
	e.answers, e.messages = true, e.messages || noAck
}

// receipt is one node's part in a handover.
type receipt struct {
	// awaited is set from the request for the node's receipt until its answer.
	awaited bool
	// late: the move was postponed for this node. It gets no new session until the move ends, or it would be late again.
	late bool
	// hello is the node's answer while the node waits for the next master. Until it is welcomed, the node keeps all that its
	// clients do.
	hello *protocol.Hello
}

// BeginHandover stops deliveries and calls, and asks the nodes for their receipts. It also continues a postponed handover.
// CompleteHandover or CancelHandover follows in the end, unless the term ends.
func (p *Process) BeginHandover() {
	p.handover = collecting
	for _, n := range p.order {
		if n.sent.answers && !n.receipt.awaited {
			n.receipt.awaited = true
			n.send(&protocol.Ready{Header: protocol.Header{Epoch: p.epoch}})
		}
	}
}

// HandingOver reports whether a handover has begun in this term, and has not been cancelled.
func (p *Process) HandingOver() bool { return p.handover != noHandover && p.active() }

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

// takeReceipt takes a Hello as the node's receipt: the node has got all that was sent in its old session. It reports
// whether the node is to wait for the next master. In that case the Hello is kept, and is answered only if the move is
// postponed or cancelled.
func (p *Process) takeReceipt(n *node, h *protocol.Hello) (waits bool) {
	wasAsked := n.receipt.awaited || n.receipt.hello != nil
	waits = n.receipt.late || (wasAsked && p.handover == collecting)
	n.sent, n.receipt = exposure{}, receipt{late: n.receipt.late}
	if waits {
		n.open, n.attached, n.receipt.hello = false, false, h
	}
	return waits
}

// PostponeHandover lets the queue go on for all nodes but those whose receipts are missing. It closes the sessions of those
// nodes, which will ignore whatever follows the request for their receipt.
func (p *Process) PostponeHandover() {
	p.handover = postponed
	for _, n := range p.order {
		if h := n.receipt.hello; h != nil {
			p.hello(n, h)
		} else if n.receipt.awaited {
			n.open, n.attached, n.receipt.late = false, false, n.sent.messages
		}
	}
}

// CancelHandover gives the planned move up. The nodes that waited for the next master get their sessions from this one.
func (p *Process) CancelHandover() {
	p.PostponeHandover()
	p.handover = noHandover
	for _, n := range p.order {
		h := n.receipt.hello
		n.receipt = receipt{}
		if h != nil {
			p.hello(n, h)
		}
	}
}

// CompleteHandover stores death marks for the waiting dead letters, whose reasons only this master knows. It comes
// right before the Backing hands the queue over.
func (p *Process) CompleteHandover() error {
	p.letters.markWhere(p.letters.isForCopies)
	return p.err
}

// EndsWithMove reports whether a move of the master would delete the queue: it is an auto-delete queue, and a move
// cancels all of its consumers. cancels tells from a consumer's arguments whether a move cancels it.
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
