package origin

import (
	"math"
	"sort"

	"warren/dataplane/queue/deque"
	"warren/dataplane/queue/protocol"
)

// SetMaster says who is master, as the metadata has it. A lower or equal epoch than known is ignored. When another node
// (or incarnation) takes over, consumers that asked for it are cancelled, the others move.
func (a *Attachment) SetMaster(node protocol.NodeID, epoch uint64) {
	if a.closed || epoch <= a.epoch {
		return
	}
	moved := a.epoch != 0 && a.master != node
	a.master, a.epoch, a.down, a.paused = node, epoch, 0, false
	if moved {
		a.cancelConsumers(protocol.ErrFailover, func(c *consumer) bool { return c.args.CancelOnFailover && c.active })
	}
	a.greet()
}

// LinkUp says that messages can be sent to node; a link to the own node is always up.
func (a *Attachment) LinkUp(node protocol.NodeID) {
	if a.links[node] {
		return
	}
	a.links[node] = true
	if node == a.master && a.epoch != 0 {
		a.greet()
	}
}

// LinkDown says that the link to node broke, and that messages on their way may be lost. Whoever reports a new link
// without having reported the end of the old one loses that: LinkDown comes first.
func (a *Attachment) LinkDown(node protocol.NodeID) {
	if node == a.cfg.Self {
		return
	}
	delete(a.links, node)
	if node == a.master {
		a.state = detached
		a.unblock() // those that waited for room on that link
	}
}

// Down says that the queue has no master since that of epoch, and that none is expected soon: publishes are nacked, calls fail
// and consumers end. Acknowledgements and deliveries are kept for the master that returns (SetMaster with a higher epoch). That
// master's own word may come before what this node's metadata say of the time before it: then Down is too old, and ignored.
func (a *Attachment) Down(epoch uint64) {
	if a.loseMaster(epoch) {
		a.fail(protocol.ErrDown)
	}
}

// Pause is Down for a queue that confirms by majority: only calls fail. Publishes, dead letters and consumers wait for the next master.
func (a *Attachment) Pause(epoch uint64) { a.pause(epoch, false) }

// Await is Down for a queue that is about to continue: everything waits, as in a failover. Down or Pause may follow.
func (a *Attachment) Await(epoch uint64) { a.pause(epoch, true) }

func (a *Attachment) pause(epoch uint64, awaited bool) {
	if a.closed || !a.loseMaster(epoch) {
		return
	}
	a.down, a.paused, a.awaited, a.state = 0, true, awaited, detached
	a.seal()
	if !awaited {
		a.failCalls(protocol.ErrDown)
	}
	a.unblock() // those that waited for room on the link
}

// loseMaster reports whether it is news that the master of epoch has no successor.
func (a *Attachment) loseMaster(epoch uint64) bool {
	if epoch < a.epoch {
		return false
	}
	if epoch > a.epoch { // the master of that epoch was never heard of, and is not to be believed if it is heard now
		a.master, a.epoch = protocol.NodeID{}, epoch
	}
	return true
}

// Delete says that the queue is gone for good: as Down, but nothing is kept and every later operation fails.
func (a *Attachment) Delete() {
	a.fail(protocol.ErrDeleted)
	a.closed = true
	a.keptAcks, a.unsentReturns = deque.Deque[keptAck]{}, nil
	for _, ch := range a.channels {
		clear(ch.outstanding)
	}
}

func (a *Attachment) fail(code protocol.Code) {
	if a.closed {
		return
	}
	a.down, a.paused, a.state = code, false, detached
	a.seal()
	a.answerAll(code == protocol.ErrDeleted)
	a.failLetters(code)
	a.failCalls(code) // first, so that a consumer which its channel cancels ends by that
	a.cancelConsumers(code, func(c *consumer) bool { return c.active })
}

func (a *Attachment) failCalls(code protocol.Code) {
	calls := a.calls
	a.calls = nil
	for _, c := range calls {
		a.reply(c, &Reply{Code: code})
	}
}

// Master is the last one that SetMaster has named.
func (a *Attachment) Master() protocol.NodeID { return a.master }

// Attached reports whether the master has been told all that this node holds.
func (a *Attachment) Attached() bool { return a.state == open }

func (a *Attachment) greet() {
	a.state = detached
	a.seal()
	if a.closed || a.down != 0 || a.paused || !a.links[a.master] {
		return
	}
	if a.cfg.NextSession != nil {
		a.session = a.cfg.NextSession()
	} else {
		a.session++
	}
	a.state, a.room = greeting, math.MaxInt64 // until Room says otherwise
	a.send(&protocol.Hello{Header: a.head()})
}

// Handle takes a message from the queue process on node from. Messages of other sessions than the present one are
// ignored.
func (a *Attachment) Handle(from protocol.NodeID, m protocol.Message) {
	h := m.Head()
	if _, ok := m.(*protocol.Ready); ok {
		a.ready(from, h.Epoch)
		return
	}
	if a.closed || from != a.master || h.Epoch != a.epoch || h.Session != a.session || a.state == detached {
		return
	}
	switch m := m.(type) {
	case *protocol.Welcome:
		a.welcome(m)
	case *protocol.Deliver:
		a.deliver(m)
	case *protocol.Confirm:
		a.credit.Count += m.Credit.Count
		a.credit.Bytes += m.Credit.Bytes
		for _, r := range m.Results {
			a.result(r)
		}
		a.acksStable(m.AckStable)
		a.pump()
	case *protocol.Reply:
		a.replied(m)
	case *protocol.Cancelled:
		a.cancelled(m)
	}
}

// ready: a master began its term, or asks for a new session. It is believed, as it knows its own term from the metadata.
func (a *Attachment) ready(from protocol.NodeID, epoch uint64) {
	a.links[from] = true
	switch {
	case epoch > a.epoch:
		a.SetMaster(from, epoch)
	case epoch == a.epoch && from == a.master:
		a.greet()
	}
}

// welcome tells the master everything (mirroring.md: origins, acknowledgements, consumers, deliveries), then goes on
// with the publishes, the oldest first.
func (a *Attachment) welcome(w *protocol.Welcome) {
	if a.state != greeting {
		return
	}
	a.state = open
	a.seal()
	a.credit, a.window = w.Publish, w.Consumer
	a.attachOrigins()
	a.attachLetters()
	a.ackNumber = 0
	for i := range a.keptAcks.Len() {
		k := a.keptAcks.At(i)
		k.batch = a.sendAck(k.Named, verdict{outcome: k.outcome}, false)
	}
	held := a.heldDeliveries()
	a.repeatReturns(held)
	a.seal()
	a.attachConsumers()
	a.attachOutstanding(held)
	a.sendUnsentReturns()
	a.seal()
	a.send(&protocol.Attach{Header: a.head(), Last: true})
	for _, c := range a.calls {
		if c.Op != protocol.OpConsume { // those went with the consumers
			a.sendCall(c)
		}
	}
	a.resendLetters()
	a.pump()
}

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
	for round := range longest { // in turn, so that no channel waits for another's backlog
		for _, o := range a.origins {
			if round < o.kept.Len() {
				a.unsent.Push(o)
			}
		}
	}
}

func (a *Attachment) attachConsumers() {
	var at *protocol.Attach
	consumers := a.sortedConsumers()
	for _, c := range consumers {
		if at == nil || a.batchFull(len(at.Consumers)) {
			at = &protocol.Attach{Header: a.head()}
			a.send(at)
		}
		c.before = c.received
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

// heldDeliveries are those that the channels have, and those whose returns have not been sent, in the order of their delivery.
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

func (ch *channel) held(id uint64, d *outstanding) heldDelivery {
	carried := ch.key.Channel&protocol.ResendMark != 0
	return heldDelivery{id, protocol.Outstanding{Consumer: d.consumer, Named: d.Named, Carried: carried}}
}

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
