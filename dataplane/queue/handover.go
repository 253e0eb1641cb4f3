package queue

import (
	"slices"

	"warren/dataplane/queue/protocol"
)

// A node ignores all messages from its former master as soon as it knows the next one, so messages in flight would be lost. A planned move
// of the master therefore begins with a handover: the master stops accepting publishes, pauses each node, and waits for the node's receipt,
// which confirms that everything has arrived (mirroring.md, Planned moves).

// inFlightKinds records which kinds of message were sent to a node in its session, and would be lost if the session ended now.
type inFlightKinds struct {
	// answers is set after deliveries, returns of deliveries, answers to purges, or nacks of publishes that became dead letters. The next
	// master would repeat such a delivery or purge, count the delivery once more, or confirm such a publish.
	answers bool
	// messages is set after deliveries with automatic acknowledgement. The queue does not have those messages any more.
	messages bool
}

// addDelivery notes that a delivery was sent in this session.
func (e *inFlightKinds) addDelivery(noAck bool) {
	e.answers, e.messages = true, e.messages || noAck
}

// BeginHandover stops taking publishes. The next Flush delivers for the last time, and pauses the nodes. CompleteHandover,
// PostponeHandover or CancelHandover follows, unless the term ends.
func (p *Process) BeginHandover() { p.handingOver = p.active() }

// stoppedForHandover reports whether a handover keeps the queue from delivering. A message never expires before it was offered to the
// consumers once (plain.go), and the next master assumes that all stored messages were. So deliveries go on until the messages with a time
// to live have been offered.
func (p *Process) stoppedForHandover() bool {
	return p.handingOver && !p.hasUnofferedExpiring()
}

// hasUnofferedExpiring reports whether messages that may expire have not been offered to the consumers yet.
func (p *Process) hasUnofferedExpiring() bool {
	// plain.tried is the position below which all messages have had their chance to be delivered.
	return p.state == serving && p.frozenBy == nil && !p.lifetime.ending && p.plain.expiring && p.plain.tried < p.b.Stats().NextSeq
}

// pauseNodes asks each node for its receipt, unless nothing that a move could lose was sent to the node (inFlightKinds). A node that awaits
// the answer to a purge is asked only after that answer, so that the receipt covers it.
func (p *Process) pauseNodes() {
	for _, n := range p.peers {
		purges := slices.ContainsFunc(p.purges, func(a purgeAnswer) bool { return a.node == n })
		if n.paused || !n.sent.answers || purges {
			continue
		}
		n.paused = true
		n.receiptsOwed++
		n.send(&protocol.Pause{Header: n.head(), Returns: n.returnAcks})
	}
}

// MissingReceipts names the nodes whose receipts a handover still needs. atRisk are those of them that were sent deliveries with
// automatic acknowledgement, which a move would lose.
func (p *Process) MissingReceipts() (all, atRisk []string) {
	delivering := p.handingOver && p.hasUnofferedExpiring()
	for _, n := range p.peers {
		// No receipt is needed from a node that has answered its Pause or has nothing to lose, unless more deliveries are to come.
		if !delivering && n.receiptsOwed == 0 && (n.paused || !n.sent.answers) {
			continue
		}
		all = append(all, n.id.Name)
		if n.sent.messages {
			atRisk = append(atRisk, n.id.Name)
		}
	}
	return all, atRisk
}

// AwaitsPausedNode reports whether a paused node still owes its receipt. A postponed handover continues when none does.
func (p *Process) AwaitsPausedNode() bool {
	return slices.ContainsFunc(p.peers, func(n *node) bool { return n.paused && n.receiptsOwed > 0 })
}

// takeReceipt notes that a node has received everything up to its oldest unanswered Pause or Resume.
func (n *node) takeReceipt() {
	n.receiptsOwed = max(0, n.receiptsOwed-1)
	if n.paused && n.receiptsOwed == 0 {
		n.sent.messages = false
	}
}

// resume lets a paused node have deliveries again. The node's calls wait for its receipt, because the requeues that it held back during the
// pause have to be handled first.
func (n *node) resume() {
	if !n.paused {
		return
	}
	n.paused = false
	if n.open {
		n.receiptsOwed++
		n.send(&protocol.Resume{Header: n.head()})
	}
	n.activate()
}

// PostponeHandover lets the queue serve again, except for the nodes whose deliveries with automatic acknowledgement are still under
// way. Those nodes stay paused, so that the next BeginHandover does not have to wait for them again.
func (p *Process) PostponeHandover() {
	p.handingOver = false
	for _, n := range p.peers {
		if !n.sent.messages {
			n.resume()
		}
	}
	p.CatchUp()
}

// CancelHandover gives the planned move up, and lets the queue serve all nodes again.
func (p *Process) CancelHandover() {
	p.PostponeHandover()
	for _, n := range p.peers {
		n.resume()
	}
}

// CompleteHandover stores the reason of each waiting dead letter on all copies, because only this master knows it. It is called right
// before the Backing hands the queue over.
func (p *Process) CompleteHandover() error {
	p.letters.markWhere(func(d *pendingLetter) bool { return !d.lent })
	return p.err
}

// EndsWithMove reports whether a move of the master would delete the queue: it is an auto-delete queue, and a move cancels all of its
// consumers. cancels reports, from a consumer's arguments, whether a move cancels that consumer.
func (p *Process) EndsWithMove(cancels func(args []byte) bool) bool {
	if !p.opt.AutoDelete || p.consumers.count == 0 {
		return false
	}
	for _, n := range p.peers {
		for _, c := range n.consumers {
			if !cancels(c.args.Args) {
				return false
			}
		}
	}
	return true
}
