package queue

import (
	"slices"

	"warren/dataplane/base/info"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// This file serves the calls that the clients' nodes send to a queue's master. Most calls wait in Process.calls for the next Flush, the
// step in which the process delivers messages and returns its outputs. A call with the ID 0 wants no reply.

// pendingCall is a node's request (consume, cancel, get, purge, delete and so on) that waits to be served by a Flush.
type pendingCall struct {
	node    *node
	session uint64
	call    *protocol.Call
}

// call handles a request from a node. Most calls are served by a Flush, after earlier publishes were offered to the consumers and have met
// the queue's limits, so that the actions of one channel take effect in their order.
//
// While the nodes attach to a new master, the master does not know which messages are ready or who consumes, and a new consumer could take
// the place of an exclusive one. During that time, only known consumers are changed or cancelled at once, and a cancel waits too if it
// could delete an auto-delete queue. The consumers of a closed channel, which wants no reply, are always cancelled at once, because nobody
// would take their deliveries.
func (p *Process) call(n *node, m *protocol.Call) {
	c := n.consumers[m.Consumer.ID]
	keepsQueue := m.Op == protocol.OpConsume || (m.Op == protocol.OpCancel && !p.opt.AutoDelete)
	knownWhileGathering := p.state == gathering && c != nil && keepsQueue
	// A consume without an ID from a Credited consumer, which gets only as many messages as its AMQP 1.0 client allows, just updates that
	// quota.
	if m.Op == protocol.OpConsume && m.ID == 0 && m.Consumer.Credited {
		if c != nil { // a new quota applies at once, also to messages that are requeued after this call
			p.consume(n, &m.Consumer, 0)
		}
		return
	}
	ofClosedChannel := m.Op == protocol.OpCancel && m.ID == 0
	if knownWhileGathering || ofClosedChannel {
		p.serve(n, m)
		return
	}
	p.calls = append(p.calls, pendingCall{n, n.session, m})
}

// due reports whether a call may be served, which is when the earlier publishes of its channel have been stored. A call may also be served
// if the node's publishes are blocked for long, since a purge or a new consumer may be what unblocks them.
func (p *Process) due(c *pendingCall) bool {
	// During a planned move, a node holds its requeues back. Its calls wait for its receipt, so that the requeues are handled first; see
	// node.resume.
	if c.node.paused || c.node.receiptsOwed > 0 { // see node.resume
		return false
	}
	// After names the last publish of the caller's channel.
	after := c.call.After
	o := c.node.refs[after.Ref]
	if o == nil || c.node.blockedIndefinitely {
		return true
	}
	// The publish must have arrived, and must not be among those that the master holds because it could not store them yet (held).
	return o.arrived >= after.Number && (c.node.held.Len() == 0 || o.handledInSession >= after.Number)
}

// serveCalls serves the pending calls that are due, in the order of their arrival, and reports whether it served any. Calls of ended
// sessions are dropped. So are calls to a queue that is frozen for deletion; their nodes repeat them if the deletion is aborted.
func (p *Process) serveCalls() (served bool) {
	calls := p.calls
	p.calls = nil
	for _, c := range calls {
		switch {
		case !p.active() || !c.node.open || c.node.session != c.session || p.lifetime.ending:
		case p.frozenBy != nil:
			if c.node == p.frozenBy && c.call.Op == protocol.OpAbortDelete {
				p.unfreeze()
			}
		// A call also waits if it would delete the queue while dead letters are under way. So does the depth query of a declaration while
		// an auto-delete queue is about to be deleted, so that the declaration then makes a new queue.
		case !p.due(&c) || (p.endsQueue(c.call) && p.awaitsLetters()) || (c.call.Op == protocol.OpDepth && p.aboutToGo()):
			p.calls = append(p.calls, c)
		case c.call.Op == protocol.OpGet:
			if p.get(c.node, c.call) {
				served = true
			} else {
				p.calls = append(p.calls, c)
			}
		default:
			p.serve(c.node, c.call)
			served = true
		}
	}
	if served && p.opt.AutoDelete && len(p.calls) > 0 { // a new consumer may have prevented the deletion that earlier calls wait for
		p.serveCalls()
	}
	return served
}

// serve carries out any call but a get, and answers it. Every call counts as a use of the queue, except the one that
// prepares its expiry.
func (p *Process) serve(n *node, m *protocol.Call) {
	if !m.IfExpired() {
		p.noteUse()
	}
	switch m.Op {
	case protocol.OpConsume:
		p.consume(n, &m.Consumer, m.ID)
	case protocol.OpCancel:
		if c := n.consumers[m.Consumer.ID]; c != nil {
			p.dropConsumer(c)
		}
		p.dropCalls(func(c pendingCall) bool { // the consumer was cancelled before its consume was served
			return c.node == n && c.call.Op == protocol.OpConsume && c.call.Consumer.ID == m.Consumer.ID
		})
		if !p.endIfUnused() { // otherwise the queue's deletion answers the call
			p.reply(n, m.ID, 0, 0)
		}
	case protocol.OpDepth:
		if isCarrier(&m.Consumer) { // a shovel, link or migration worker asks how many messages there are to move
			p.reply(n, m.ID, 0, p.length())
		} else {
			// Messages that the length limit is about to drop are not counted.
			p.reply(n, m.ID, 0, max(0, p.readyCount()-p.pendingTrimCount()))
		}
	case protocol.OpPurge:
		p.servePurge(n, m.ID)
	case protocol.OpPrepareDelete:
		p.prepareDelete(n, m)
	case protocol.OpAbortDelete: // the queue is not frozen, but a PrepareDelete may be pending
		if p.dropCalls(func(c pendingCall) bool { return c.node == n && c.call.Op == protocol.OpPrepareDelete }) {
			n.requestNewSession() // the dropped calls may include another channel's, which the node must repeat
		}
	default:
		p.reply(n, m.ID, protocol.ErrUnknownCall, 0)
	}
}

// reply answers the call id with a code, a number of messages and the number of consumers. An id of 0 wants no answer.
func (p *Process) reply(n *node, id uint64, code protocol.Code, messages int) {
	if id != 0 {
		n.send(&protocol.Reply{
			Header: n.head(), ID: id, Code: code,
			Messages: uint64(messages), Consumers: uint64(p.consumers.count),
		})
	}
}

// dropCalls forgets the pending calls that which selects, and reports whether there were any.
func (p *Process) dropCalls(which func(pendingCall) bool) bool {
	before := len(p.calls)
	p.calls = slices.DeleteFunc(p.calls, which)
	return len(p.calls) < before
}

// hasServableGet reports whether a basic.get is about to take a message.
func (p *Process) hasServableGet() bool {
	return slices.ContainsFunc(p.calls, func(c pendingCall) bool { return c.call.Op == protocol.OpGet && p.due(&c) })
}

// get answers a basic.get with the next ready message, or with none. It runs only within Flush, because a message that
// it delivers must either reach its node or stay ready. It reports false if the call has to wait, for memory or for the
// next Flush.
func (p *Process) get(n *node, m *protocol.Call) (served bool) {
	p.noteUse()
	r := &protocol.Reply{Header: n.head(), ID: m.ID}
	var e backingqueue.Entry
	ok := !p.set.Paused
	t := recipient{node: n}
	if ok {
		e, ok = p.plain.next(&t)
	}
	// A key's next message may be about to become deliverable. A consumer with room would get that message first.
	t.waits = t.waits || (!ok && !p.set.Paused && p.active() && p.order.undecided() && p.consumers.busyNow() == 1)
	if p.err != nil || t.waits {
		return !t.waits
	}
	if ok {
		p.stats.countDelivery(m.NoAck, info.GetOK, info.GetNoAck, e.Delivered)
		n.sent.addDelivery(m.NoAck)
		n.deliverRefs = n.deliverRefs[:0]
		r.Get = &protocol.Deliver{Header: r.Header}
		r.Get.Items = []protocol.DeliverItem{p.item(n, r.Get, 0, &e)}
		if m.NoAck {
			p.drops.add(&e) // the message is removed at the end of this Flush
		} else {
			p.trackNewDelivery(n, nil, &e, isCarrier(&m.Consumer))
		}
	}
	if !ok {
		p.stats.counters[info.GetEmpty]++
	}
	p.nextExpiry = p.kind.expire() // so that the reply does not count expired messages at the head
	r.Messages, r.Consumers = uint64(p.readyCount()), uint64(p.consumers.count)
	n.send(r)
	return true
}

// prepareDelete checks the conditions of a deletion, and answers with the number of messages. If they hold, the queue
// is frozen until the metadata have deleted it or the node aborts.
func (p *Process) prepareDelete(n *node, m *protocol.Call) {
	switch count := p.length(); {
	case m.IfUnused && p.consumers.count > 0, m.IfExpired() && !p.lifetime.expiredUnused:
		p.reply(n, m.ID, protocol.ErrInUse, count)
	case m.IfEmpty && (count > 0 || p.letters.count() > 0):
		// serveCalls has already waited for dead letters that were merely in flight.
		p.reply(n, m.ID, protocol.ErrNotEmpty, count)
	default:
		p.frozenBy = n
		n.send(&protocol.Reply{
			Header: n.head(), ID: m.ID, Messages: uint64(count), Consumers: uint64(p.consumers.count),
			Unacked: uint64(p.outstanding() + p.letters.count()),
		})
	}
}

// IsFrozen reports whether a node has prepared the queue's deletion.
func (p *Process) IsFrozen() bool { return p.frozenBy != nil }
