package origin

import (
	"math"
	"sort"

	"warren/dataplane/base/deque"
	"warren/dataplane/queue/protocol"
)

// This file manages the session between an Attachment, this node's half of one queue, and the queue's master. Each new master or new link
// begins a session: the node sends Hello, the master answers Welcome, and the node reports its state in Attach messages. A call is a
// request that awaits a Reply, and a return is a requeue. Consecutive items share one message, a batch; closeBatches ends the open batches,
// so that nothing added later overtakes the next message.

// SetMaster says who is master according to the metadata. It is ignored unless the epoch is newer than the known one. When another node (or
// incarnation) takes over, consumers with CancelOnFailover are cancelled, and the others move to the new master.
func (a *Attachment) SetMaster(node protocol.NodeID, epoch uint64) {
	if a.closed || epoch <= a.epoch {
		return
	}
	moved := a.epoch != 0 && a.master != node
	a.master, a.epoch, a.downCode, a.paused = node, epoch, 0, false
	if moved {
		a.cancelConsumers(protocol.ErrFailover, func(c *consumer) bool { return c.args.CancelOnFailover && c.active })
	}
	a.beginSession()
}

// LinkUp says that messages can be sent to node; a link to the own node is always up.
func (a *Attachment) LinkUp(node protocol.NodeID) {
	if a.links[node] {
		return
	}
	a.links[node] = true
	if node == a.master && a.epoch != 0 {
		a.beginSession()
	}
}

// LinkDown says that the link to node broke, and that messages on their way may be lost. The owner must call it before
// it reports a new link with LinkUp, or no new session repeats what was lost.
func (a *Attachment) LinkDown(node protocol.NodeID) {
	if node == a.cfg.Self {
		return
	}
	delete(a.links, node)
	if node == a.master {
		a.state = detached
		a.unblock() // channels may have waited for room on that link
	}
}

// Down says that the queue has had no master since the master of epoch, and that none is expected soon. Publishes are nacked, calls fail
// and consumers end. Acknowledgements and deliveries are kept for the next master (SetMaster with a higher epoch). If this node's metadata
// lag, the next master's Ready may arrive first. The Down then names an older epoch than the known one, and is ignored.
func (a *Attachment) Down(epoch uint64) {
	if a.noteNoMaster(epoch) {
		a.fail(protocol.ErrDown)
	}
}

// Pause is Down for a queue that confirms by majority: only calls fail. Publishes, dead letters and consumers wait for the next master.
func (a *Attachment) Pause(epoch uint64) { a.pause(epoch, false) }

// Await is Down for a queue that is about to continue: everything waits, as in a failover. Down or Pause may follow.
func (a *Attachment) Await(epoch uint64) { a.pause(epoch, true) }

// pause ends the session while publishes and consumers wait for the next master. Calls wait too if awaited is true, and
// otherwise fail.
func (a *Attachment) pause(epoch uint64, awaited bool) {
	if a.closed || !a.noteNoMaster(epoch) {
		return
	}
	a.downCode, a.paused, a.awaited, a.state = 0, true, awaited, detached
	a.closeBatches()
	if !awaited {
		a.failCalls(protocol.ErrDown)
	}
	a.unblock() // channels may have waited for room on the link
}

// noteNoMaster notes that the master of epoch has no successor. It reports false if a later master is known, so that the
// news is outdated.
func (a *Attachment) noteNoMaster(epoch uint64) bool {
	if epoch < a.epoch {
		return false
	}
	if epoch > a.epoch { // this node never heard of that epoch's master, and must ignore it from now on
		a.master, a.epoch = protocol.NodeID{}, epoch
	}
	return true
}

// Delete says that the queue is gone for good. It acts like Down, but nothing is kept and every later operation fails.
func (a *Attachment) Delete() {
	a.fail(protocol.ErrDeleted)
	a.closed = true
	a.keptAcks, a.unsentReturns = deque.Deque[keptAck]{}, nil
	for _, ch := range a.channels {
		clear(ch.outstanding)
	}
}

// fail ends the session because the queue is down or deleted. It answers all publishes, dead letters and calls, and
// cancels the consumers.
func (a *Attachment) fail(code protocol.Code) {
	if a.closed {
		return
	}
	a.downCode, a.paused, a.state = code, false, detached
	a.closeBatches()
	a.answerAll(code == protocol.ErrDeleted) // publishes are confirmed if the queue was deleted, and otherwise nacked
	a.failLetters(code)
	a.failCalls(code) // first, so that a consumer with a pending cancel ends with the reply to that call
	a.cancelConsumers(code, func(c *consumer) bool { return c.active })
}

// failCalls answers every waiting call with the code.
func (a *Attachment) failCalls(code protocol.Code) {
	calls := a.calls
	a.calls = nil
	for _, c := range calls {
		a.reply(c, &Reply{Code: code})
	}
}

// Master returns the node that SetMaster has named last.
func (a *Attachment) Master() protocol.NodeID { return a.master }

// Attached reports whether this node has reported its state to the master, so that the session is open.
func (a *Attachment) Attached() bool { return a.state == open }

// beginSession ends the present session, and begins a new one with a Hello if there is a master and a link to it.
func (a *Attachment) beginSession() {
	a.state = detached
	a.closeBatches()
	if a.closed || a.downCode != 0 || a.paused || !a.links[a.master] {
		return
	}
	if a.cfg.NextSession != nil {
		a.session = a.cfg.NextSession()
	} else {
		a.session++
	}
	a.state, a.room = greeting, math.MaxInt64 // unlimited until the next call of SetLinkRoom
	a.send(&protocol.Hello{Header: a.head()})
}

// Handle handles a message from the queue process on node from. Messages of other sessions than the present one are ignored, except that
// every Pause and Resume is answered with a Receipt.
func (a *Attachment) Handle(from protocol.NodeID, m protocol.Message) {
	h := m.Head()
	if _, ok := m.(*protocol.Ready); ok {
		a.handleReady(from, h.Epoch)
		return
	}
	current := !a.closed && from == a.master && h.Epoch == a.epoch && h.Session == a.session && a.state != detached
	if receipt := protocol.ReceiptFor(m); receipt != nil {
		if current {
			a.pauseOrResume(m)
		}
		a.closeBatches()
		a.outs = append(a.outs, Output{Kind: Send, To: from, Message: receipt})
		return
	}
	if !current {
		return
	}
	switch m := m.(type) {
	case *protocol.Welcome:
		a.handleWelcome(m)
	case *protocol.Deliver:
		a.deliver(m)
	case *protocol.Confirm:
		a.credit.Count += m.Credit.Count
		a.credit.Bytes += m.Credit.Bytes
		for _, r := range m.Results {
			a.handleResult(r)
		}
		a.dropStableAcks(m.AckStable)
		a.sendPending()
	case *protocol.Reply:
		a.handleReply(m)
	case *protocol.Cancelled:
		a.handleCancelled(m)
	}
}

// handleReady takes a master's Ready: the master has begun its term, or asks for a new session. A later epoch is believed
// even before this node's metadata know it, since the master has it from the metadata.
func (a *Attachment) handleReady(from protocol.NodeID, epoch uint64) {
	a.links[from] = true
	switch {
	case epoch > a.epoch:
		a.SetMaster(from, epoch)
	case epoch == a.epoch && from == a.master:
		a.beginSession()
	}
}

// handleWelcome opens the session, and reports the node's state to the master: origins, kept acknowledgements, recent requeues, consumers,
// outstanding deliveries and unanswered calls. It then sends the kept dead letters and publishes again.
func (a *Attachment) handleWelcome(w *protocol.Welcome) {
	if a.state != greeting {
		return
	}
	a.state, a.holdsReturnsBack = open, false
	a.closeBatches()
	a.credit, a.window = w.Publish, w.Consumer
	a.attachOrigins()
	a.attachLetters()
	a.ackNumber = 0
	// Kept acknowledgements are sent again. The master may be another one now, so each names its message in full and not by position alone
	// (bySeq is false).
	for i := range a.keptAcks.Len() {
		k := a.keptAcks.At(i)
		k.batch = a.sendAck(k.MessageRef, verdict{outcome: k.outcome}, false)
	}
	held := a.heldDeliveries()
	a.repeatReturns(held)
	a.closeBatches()
	a.attachConsumers()
	a.attachOutstanding(held)
	a.sendUnsentReturns()
	a.closeBatches()
	a.send(&protocol.Attach{Header: a.head(), Last: true})
	for _, c := range a.calls {
		if c.Op != protocol.OpConsume { // consume calls were sent with the consumers
			a.sendCall(c)
		}
	}
	a.resendLetters()
	a.sendPending()
}

// attachOrigins names all origins of channels in a new session, and puts all their kept publishes in line to be sent
// again.
func (a *Attachment) attachOrigins() {
	a.unsent, a.unsentBytes = deque.Deque[*originState]{}, a.keptBytes
	var at *protocol.Attach
	longest := 0
	for _, o := range a.origins {
		if at == nil || a.batchFull(len(at.Origins)) {
			at = &protocol.Attach{Header: a.head()}
			a.send(at)
		}
		at.Origins = append(at.Origins, o.wire())
		o.attached, o.sent = true, 0
		longest = max(longest, o.kept.Len())
	}
	for round := range longest { // round robin, so that no channel waits for another's backlog
		for _, o := range a.origins {
			if round < o.kept.Len() {
				a.unsent.Push(o)
			}
		}
	}
}

// attachConsumers names all consumers in a new session, and corrects the credit that the master gives them.
func (a *Attachment) attachConsumers() {
	var at *protocol.Attach
	consumers := a.sortedConsumers()
	for _, c := range consumers {
		if at == nil || a.batchFull(len(at.Consumers)) {
			at = &protocol.Attach{Header: a.head()}
			a.send(at)
		}
		c.receivedBeforeSession = c.received
		at.Consumers = append(at.Consumers, c.wire())
	}
	for _, c := range consumers {
		a.correctCredit(c)
	}
}

// heldDelivery is a delivery that the master must count as outstanding.
type heldDelivery struct {
	id uint64
	protocol.Outstanding
}

// heldDeliveries returns the deliveries that the channels hold, and those whose returns have not been sent, in the
// order of their delivery.
func (a *Attachment) heldDeliveries() (all []heldDelivery) {
	for _, ch := range a.channels {
		for id, d := range ch.outstanding {
			all = append(all, ch.held(id, &d))
		}
	}
	for _, r := range a.unsentReturns {
		all = append(all, r.heldDelivery)
	}
	sort.Slice(all, func(i, j int) bool { return all[i].id < all[j].id })
	return all
}

// held describes an outstanding delivery of the channel for a new session.
func (ch *channel) held(id uint64, d *outstanding) heldDelivery {
	// ResendMark flags the channel of a shovel, a federation link or a migration worker, whose deliveries count as no attempts.
	carried := ch.key.Channel&protocol.ResendMark != 0
	return heldDelivery{id, protocol.Outstanding{Consumer: d.consumer, MessageRef: d.MessageRef, Forwarded: carried}}
}

// attachOutstanding names the held deliveries in a new session, in batches.
func (a *Attachment) attachOutstanding(all []heldDelivery) {
	var at *protocol.Attach
	for _, d := range all {
		if at == nil || a.batchFull(len(at.Outstanding)) {
			at = &protocol.Attach{Header: a.head()}
			a.send(at)
		}
		at.Outstanding = append(at.Outstanding, d.Outstanding)
	}
}

func (a *Attachment) sortedConsumers() []*consumer {
	cs := make([]*consumer, 0, len(a.consumers))
	for _, c := range a.consumers {
		cs = append(cs, c)
	}
	sort.Slice(cs, func(i, j int) bool { return cs[i].id < cs[j].id })
	return cs
}
