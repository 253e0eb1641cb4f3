package queue

import (
	"math"
	"sort"

	"warren/dataplane/base/deque"
	"warren/dataplane/queue/protocol"
)

// This file is the master's side of a node's session: the node says Hello, attaches by reporting its state, and may go down. A new master
// is gathering until all awaited nodes have attached. A missing message is one that a node has reported, and that this master lacks after a
// failover. A delivery is carried if it went to a shovel, a federation link or a migration worker, which counts as no delivery attempt. A
// queue is frozen while the deletion that one node (frozenBy) has prepared is undecided.

// hello begins a new session with a node, and answers with Welcome. The node then attaches: it reports its origins, consumers and
// outstanding deliveries, and these replace the state of its earlier session. So its waiting publishes, unstable Acks and pending calls are
// dropped, and its consumers are stale until it reports them again.
func (p *Process) hello(n *node, h *protocol.Hello) {
	if h.Session <= n.session {
		return
	}
	n.paused = false // a new session ends the node's pause, so a handover has to ask again
	n.forgetInFlight()
	if p.frozenBy != nil {
		if p.frozenBy != n {
			return // unfreeze asks the node for a new session if the queue is not deleted
		}
		p.unfreeze()
	}
	n.session, n.open, n.attached = h.Session, true, false
	n.refs = map[uint64]*originState{}
	n.held, n.heldLetters = line{}, line{}
	n.blockedIndefinitely, n.returnAcks = false, 0
	n.acks, n.firstAck, n.unstable, n.throttled = deque.Deque[ackBatch]{}, 1, 0, false
	n.confirm, n.deliver = nil, nil
	n.room = math.MaxInt64 // unlimited until the next call of SetLinkRoom, since the link may be a new one
	for _, c := range n.consumers {
		c.stale = true
	}
	p.dropCalls(func(c pendingCall) bool { return c.node == n }) // the node repeats its calls
	n.send(&protocol.Welcome{
		Header: n.head(), Publish: p.opt.publishWindow(), Consumer: p.opt.ConsumerWindow(),
	})
}

// attach handles one part of a node's report of its state. Origins may come at any time of a session; consumers and outstanding deliveries
// only until the part marked Last.
func (p *Process) attach(n *node, m *protocol.Attach) {
	for _, a := range m.Origins {
		p.attachOrigin(n, a)
	}
	if n.attached {
		return
	}
	for i := range m.Consumers {
		p.attachConsumer(n, &m.Consumers[i])
	}
	for i := range m.Outstanding {
		p.attachOutstanding(n, &m.Outstanding[i])
	}
	if m.Last {
		p.nodeAttached(n)
	}
}

// attachConsumer takes over a consumer that an earlier session or master has admitted. A consumer that still waits for
// its answer becomes a pending call, so that it comes after all admitted ones.
func (p *Process) attachConsumer(n *node, c *protocol.Consumer) {
	if c.Call != 0 && n.consumers[c.ID] == nil {
		p.call(n, &protocol.Call{ID: c.Call, Op: protocol.OpConsume, Consumer: *c})
		return
	}
	p.consume(n, c, c.Call)
}

// attachOrigin binds an origin to the short reference that the node uses for it in this session. The node will not send numbers below
// a.Lowest again, so missing messages with such numbers are forgotten. a.HighestSent is the highest number that was sent to any master.
// a.SourceKeeps says that a dead letter's source keeps the letter after a refusal, and a.NoEviction that the origin's messages must not
// push others out of a full queue.
func (p *Process) attachOrigin(n *node, a protocol.AttachOrigin) {
	if a.Lowest == 0 {
		p.stats.defects++ // publish numbers begin at 1, so the report is faulty
		return
	}
	p.sources = p.sources || IsLetter(a.ID) // the origins may now include dead letters of other queues
	o := p.origins[a.ID]
	if o == nil {
		o = &originState{id: a.ID}
		p.origins[a.ID] = o
	}
	o.node, o.ref, o.session, o.closing = n, a.Ref, n.session, false
	o.tried, o.kept, o.noEviction = max(o.tried, a.HighestSent), a.SourceKeeps, a.NoEviction
	// All numbers below Lowest count as arrived and handled, since the node will not repeat them.
	o.taken, o.handledInSession, o.arrived = max(o.taken, a.Lowest-1), a.Lowest-1, a.Lowest-1
	n.refs[a.Ref] = o
	p.fail("attach an origin", p.b.AttachOrigin(o.id, a.Lowest))
	p.forgetMissingUpTo(o.id, o.taken)
}

// attachOutstanding notes a delivery that a channel of n still holds. If the process has given the message to somebody
// else in the meantime, it stays there, and the acknowledgement of either holder counts.
func (p *Process) attachOutstanding(n *node, d *protocol.Outstanding) {
	// The node holds a delivery, so a planned move has to wait for the node's receipt (handover.go).
	n.sent.answers = true
	c := n.consumers[d.Consumer]
	if d.Consumer != 0 && p.opt.SingleActive {
		c = p.turns.holder(c, n, d.Forwarded) // the consumer to charge, or a dummy if that consumer has ended
	}
	seq, ok := p.locate(&d.MessageRef)
	if !ok {
		if p.mayArriveAsRepeat(&d.MessageRef) { // the publisher's node may still send the message again
			p.noteMissing(missing{ackRef: ackRef{node: n, session: n.session}, consumer: c, carried: d.Forwarded}, &d.MessageRef)
		}
		return
	}
	u, held := p.unacked[seq]
	dead := p.letters.has(seq) || p.isDeadLate(seq)
	switch {
	case dead || held && u.node != n:
		return
	case !held && p.state != gathering:
		return // requeued while the node was away; the node's acknowledgement is still valid
	case held && u.consumer != nil:
		u.consumer.unacked--
	}
	if c != nil {
		c.unacked++
	}
	now := unacked{node: n, consumer: c, session: n.session, size: p.b.BodySize(seq), carried: d.Forwarded}
	// If the node knows the message under another position, only its origin identifies it, so a pin keeps that origin open.
	if d.Position != (protocol.Position{Epoch: p.b.EpochOf(seq), Seq: seq}) {
		now.pin = p.pin(d.Origin)
	}
	p.hold(seq, now)
	if held {
		p.unpin(u.pin)
		p.closeUnpinned()
		return
	}
	p.attempts.mark(seq, d.Forwarded) // an earlier master has delivered the message
	if p.isLate(seq) {
		p.late.outstanding++
	}
}

// nodeAttached is called when a node has reported all of its state. Anything from an earlier session that the node has not reported again
// is dropped: such consumers end, such deliveries were lost with the link and become ready, and such origins are closed.
func (p *Process) nodeAttached(n *node) {
	n.attached, n.awaited = true, false
	for _, c := range sortedConsumers(n) {
		if c.stale {
			p.dropConsumer(c)
		}
	}
	p.returnOutstanding(n, func(u unacked) bool { return u.session != n.session })
	for _, m := range p.missing {
		if m.node == n && m.session != n.session {
			p.releaseMissingClaim(m)
		}
	}
	for _, o := range p.originsWhere(func(o *originState) bool { return o.node == n && o.session != n.session }) {
		p.loseOrigin(o)
	}
	n.activate()
	p.serveIfAttached()
}

// nodeDown forgets an incarnation of a node, which is gone for good. Its deliveries become ready, and its consumers,
// calls and origins end.
func (p *Process) nodeDown(n *node) {
	delete(p.nodes, n.id)
	for i := range p.peers {
		if p.peers[i] == n {
			p.peers = append(p.peers[:i], p.peers[i+1:]...)
			break
		}
	}
	n.gone, n.open, n.attached, n.awaited = true, false, false, false
	p.dropCalls(func(c pendingCall) bool { return c.node == n })
	p.returnOutstanding(n, func(unacked) bool { return true })
	for _, c := range sortedConsumers(n) {
		p.dropConsumer(c)
	}
	for _, m := range p.missing {
		if m.node == n {
			p.releaseMissingClaim(m)
		}
	}
	for _, o := range p.originsWhere(func(o *originState) bool { return o.node == n }) {
		p.loseOrigin(o)
	}
	if p.frozenBy == n {
		p.unfreeze()
	}
	p.serveIfAttached()
}

// releaseMissingClaim frees a missing message from its holder. It is called when the node that reported a missing message has gone, or has
// not reported it again in a new session. If the node held the message, the message counts as requeued. An acknowledgement or rejection
// stays in force.
func (p *Process) releaseMissingClaim(m *missing) {
	m.ack = 0
	if m.outcome == 0 {
		m.outcome = protocol.Requeued
	}
	if m.consumer != nil {
		m.consumer.unacked--
		m.consumer = nil
	}
}

// returnOutstanding requeues the messages outstanding at n that the predicate selects. They may never have reached a client, so the
// delivery limit is not applied to them.
func (p *Process) returnOutstanding(n *node, which func(unacked) bool) {
	var seqs []uint64
	for seq, u := range p.unacked {
		if u.node == n && which(u) {
			seqs = append(seqs, seq)
		}
	}
	sort.Slice(seqs, func(i, j int) bool { return seqs[i] < seqs[j] })
	for _, seq := range seqs {
		p.takeBack(seq, p.unacked[seq], false)
	}
	p.closeUnpinned()
}

// takeBack requeues a delivery that may never have reached a client, and therefore does not apply the delivery limit. If delayed is true,
// the message waits for its retry.
func (p *Process) takeBack(seq uint64, u unacked, delayed bool) {
	p.endDelivery(seq, u)
	if !u.carried {
		p.attempts.countReturn(seq)
	}
	if delayed {
		p.scheduleRetry(seq)
	} else {
		p.order.giveBack(seq)
	}
}

// serveIfAttached lets a new master begin to serve once no node is awaited. Every message that no node has reported as outstanding is then
// ready (mirroring.md, Failover, as a client sees it). At any time, it also closes the origins that have lost their channels.
func (p *Process) serveIfAttached() {
	if p.state != gathering {
		p.closeOrphans()
		return
	}
	for _, n := range p.peers {
		if n.awaited {
			return
		}
	}
	p.state = serving
	p.reviewCatchUp()
	p.turns.resume()
	p.forgetMissingUnattached()
	for _, o := range p.originsWhere(func(o *originState) bool { return o.closing }) {
		p.closeIfStable(o)
	}
	p.closeOrphans()
}

// unfreeze resumes the queue after a PrepareDelete that led to no deletion. Each node begins a new session, in which it repeats the
// messages that the frozen queue has ignored.
func (p *Process) unfreeze() {
	p.frozenBy = nil
	for _, n := range p.peers {
		n.requestNewSession()
	}
}
