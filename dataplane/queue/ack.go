package queue

import (
	"cmp"
	"maps"
	"slices"

	"warren/dataplane/base/info"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// This file applies the nodes' acknowledgements, rejections and requeues on the master. An Ack gives this term's deliveries by position
// (Seqs), and earlier deliveries as Refs: by old position, origin and number, because a failover may have changed the position. For
// example, a consumer may get a message that only the old master had. After the failover, the publisher's node sends the message again, and
// the new master stores it at another position, perhaps after the acknowledgement has arrived (see missing). A node keeps an
// acknowledgement or rejection, and repeats it to each new master, until it is stable.

// missingKey identifies a message by its origin and its number there, which stay the same when it is published again.
type missingKey struct {
	origin backingqueue.OriginID
	number uint64
}

// missing records a message that a node has acknowledged, has outstanding or has given back, but that this master lacks after a failover.
// If the publisher's node sends the message again, it must not become ready as if it were new (mirroring.md, Failover, as a client sees
// it).
type missing struct {
	ackRef                    // the node that reported the message, and the Ack that waits for it
	outcome  protocol.Outcome // 0 if the message is still outstanding
	consumer *consumer        // the holder of an outstanding message
	carried  bool             // delivered to a shovel, a federation link or a migration worker
}

// ack handles an Ack from a node: it removes, dead-letters or requeues the messages. A numbered Ack is remembered until it is stable, that
// is, until its effect is on the disks of all copies. A node with too many unstable acknowledgements is throttled: its consumers get
// nothing, and the messages that it rejected are marked as dead in the store, so that the rejections can become stable.
func (p *Process) ack(n *node, m *protocol.Ack) {
	// Acks are numbered without gaps within a session. Requeues have the number 0, since the node does not keep them.
	if m.Number != 0 {
		if m.Number != n.firstAck+uint64(n.acks.Len()) {
			p.stats.defects++
			n.requestNewSession()
			return
		}
		n.acks.Push(ackBatch{})
	}
	var rs []backingqueue.Range
	items := len(m.Refs)
	for _, r := range m.Seqs {
		for seq := r.First; seq <= r.Last && items <= 2*protocol.MaxItems; seq++ {
			items++
			if u, ok := p.unacked[seq]; ok && u.node == n {
				rs = p.settle(rs, seq, u, m)
			}
		}
	}
	for i := range m.Refs {
		rs = p.settleNamed(rs, n, m, &m.Refs[i])
	}
	if m.Outcome == protocol.Rejected {
		p.reject(rs, ackRef{n, n.session, m.Number})
	} else {
		p.remove(rs, ReasonAcked)
	}
	p.closeUnpinned()
	if m.Number != 0 {
		b := n.acks.At(n.acks.Len() - 1)
		b.op, b.items = p.lastOp, items
		n.unstable += items
		if !n.throttled && p.opt.checkReached("UnstableAcks", n.unstable >= p.opt.UnstableAcks) {
			n.throttled = true
			p.letters.markWhere(func(d *pendingLetter) bool { return d.rejection.current() && d.rejection.node == n })
		}
		n.releaseAcks()
		if n.throttled && p.state == serving {
			p.recordMissingLetters()
		}
	}
}

// reject handles the messages that an Ack has rejected. A late one gets its death mark, and the others go to letters.reject.
func (p *Process) reject(rs []backingqueue.Range, by ackRef) {
	if _, anyLate := p.b.NextMissing(0); anyLate {
		var present []backingqueue.Range
		marked := false
		for _, r := range rs {
			for seq := r.First; seq <= r.Last; seq++ {
				if p.isLate(seq) {
					p.condemnLate(seq, ReasonRejected)
					marked = true
				} else {
					present = addRange(present, seq)
				}
			}
		}
		if marked {
			p.remove(barrierRanges(), ReasonDropped) // the Ack is stable only with the marks
		}
		rs = present
	}
	p.letters.reject(rs, by)
}

// endDelivery records that a message is no longer outstanding, which gives its consumer room for another.
func (p *Process) endDelivery(seq uint64, u unacked) {
	delete(p.unacked, seq)
	p.unackedBytes -= u.size
	if p.late.outstanding > 0 && p.isLate(seq) {
		p.late.outstanding, p.late.cursor = p.late.outstanding-1, min(p.late.cursor, seq)
	}
	p.unpin(u.pin)
	if c := u.consumer; c != nil {
		c.unacked--
		c.activate()
	}
	if p.set.Majority && !p.inUse() {
		p.noteUse()
	}
}

// settle ends one delivery. A requeued message is given back at once. Any other is added to rs, the ranges that the
// caller removes or dead-letters.
func (p *Process) settle(rs []backingqueue.Range, seq uint64, u unacked, m *protocol.Ack) []backingqueue.Range {
	p.endDelivery(seq, u)
	p.notes.add(seq, m.Note, &p.opt)
	if m.Outcome == protocol.Requeued {
		// Count only the requeues that a client asked for after it had seen the message.
		if m.ByClient && !m.Unseen {
			p.stats.requeued++
		}
		p.requeue(seq, m, u.carried)
		p.noteSettled(seq, &u, m)
		return rs
	}
	p.noteSettled(seq, &u, m)
	if m.Outcome == protocol.Acked {
		p.stats.counters[info.Acked]++
		if m.Final {
			p.b.ConfirmConsumed(seq)
		}
	}
	return addRange(rs, seq)
}

// settleNamed is settle for one of an Ack's Refs: a delivery that another master or an earlier session made. The message may be
// outstanding, ready, gone, or not here yet. An acknowledgement or rejection takes effect no matter who holds the message now. A requeue
// takes effect only if it comes from the node that holds the message.
func (p *Process) settleNamed(rs []backingqueue.Range, n *node, m *protocol.Ack, nm *protocol.MessageRef) []backingqueue.Range {
	seq, ok := p.locate(nm)
	if ok {
		u, held := p.unacked[seq]
		repeatedReturn := held && u.node == n && u.session != n.session && m.Outcome == protocol.Requeued
		switch {
		// The node repeats its latest requeues in a new session. Meanwhile the message may have been delivered to that node again, and lost
		// with the link. The requeue may thus concern the earlier delivery, so the delivery limit is not applied.
		case repeatedReturn:
			p.takeBack(seq, u, !u.carried && p.set.Retry.delays(m.Cause))
		case held && (u.node == n || m.Outcome != protocol.Requeued):
			return p.settle(rs, seq, u, m)
		case !held && m.Outcome != protocol.Requeued:
			if m.Outcome == protocol.Acked || !p.set.DeadLetter { // the message is removed
				p.letters.dropOverflow(seq)
			}
			if m.Outcome == protocol.Acked && p.isDeadLate(seq) {
				p.late.dead--
			}
			delete(p.ready.redelivered, seq)
			p.notes.add(seq, m.Note, &p.opt)
			return addRange(rs, seq) // even if it waits to be dead-lettered, since a client has settled it after all
		case !held:
			p.postponeReplayedRequeue(seq, m)
		}
		return rs
	}
	if p.mayArriveAsRepeat(nm) {
		p.noteMissing(missing{ackRef: ackRef{n, n.session, m.Number}, outcome: m.Outcome}, nm)
	}
	return rs
}

// locate finds the present position of a named message: by its old position if that still holds it or it is late there, and otherwise by
// its origin and number.
func (p *Process) locate(nm *protocol.MessageRef) (seq uint64, ok bool) {
	if seq, ok = p.b.Next(nm.Seq); ((ok && seq == nm.Seq) || p.isLate(nm.Seq)) && p.b.EpochOf(nm.Seq) == nm.Epoch {
		return nm.Seq, true
	}
	if nm.Origin == (backingqueue.OriginID{}) || p.b.EpochOf(nm.Seq) == nm.Epoch {
		return 0, false // the position was not reassigned, so the message was removed
	}
	return p.b.Find(nm.Origin, nm.Number)
}

// mayArriveAsRepeat reports whether a message that this master lacks may still arrive as a repeat, because its origin has not
// attached yet or has not sent it again yet.
func (p *Process) mayArriveAsRepeat(nm *protocol.MessageRef) bool {
	if nm.Origin == (backingqueue.OriginID{}) {
		return false
	}
	if o := p.origins[nm.Origin]; o != nil {
		return !o.closing && o.taken < nm.Number
	}
	if IsLetter(nm.Origin) && p.b.EpochOf(nm.Seq) == nm.Epoch {
		return false // this master had it, and it was removed
	}
	return p.state == gathering || p.missing[missingKey{nm.Origin, nm.Number}] != nil
}

// noteMissing records the outcome to apply to a message that this master lacks, and replaces any earlier record. The message counts towards
// its consumer's prefetch, and its Ack does not become stable until forgetMissing.
func (p *Process) noteMissing(m missing, nm *protocol.MessageRef) {
	k := missingKey{nm.Origin, nm.Number}
	if old := p.missing[k]; old != nil {
		p.forgetMissing(k, old)
	}
	p.missing[k] = &m
	m.block()
	if m.consumer != nil {
		m.consumer.unacked++
	}
	p.recordMissingLetter(k)
}

// forgetMissing undoes noteMissing. The Ack that waited for the message becomes stable together with everything removed
// so far.
func (p *Process) forgetMissing(k missingKey, m *missing) {
	delete(p.missing, k)
	if m.consumer != nil {
		m.consumer.unacked--
		m.consumer.activate()
	}
	m.unblock()
}

// arrived applies the recorded outcome to a missing message when its repeated publish arrives. If stored is true, the message is now at
// seq, and becomes outstanding, redelivered, dead or removed. In any case the message is no longer missing.
func (p *Process) arrived(o *originState, number, seq uint64, stored bool) {
	k := missingKey{o.id, number}
	m := p.missing[k]
	if m == nil {
		return
	}
	if stored {
		switch m.outcome {
		case 0: // still outstanding
			p.hold(seq, unacked{
				node: m.node, consumer: m.consumer, session: m.session, pin: p.pin(k.origin), size: p.b.BodySize(seq),
				carried: m.carried,
			})
			if m.consumer != nil {
				m.consumer.unacked++
			}
			p.attempts.mark(seq, m.carried)
		case protocol.Requeued:
			p.ready.redelivered[seq] = struct{}{}
			p.attempts.mark(seq, m.carried)
		default:
			rs := []backingqueue.Range{{First: seq, Last: seq}}
			if m.outcome == protocol.Rejected {
				p.letters.reject(rs, m.ackRef)
			} else {
				p.remove(rs, ReasonAcked)
			}
		}
	}
	p.forgetMissing(k, m)
}

// forgetMissingWhere forgets the missing messages that the predicate selects, because they can no longer arrive.
func (p *Process) forgetMissingWhere(which func(missingKey) bool) {
	var ks []missingKey
	for k := range p.missing {
		if which(k) {
			ks = append(ks, k)
		}
	}
	slices.SortFunc(ks, compareMissing)
	for _, k := range ks {
		p.forgetMissing(k, p.missing[k])
	}
}

// forgetMissingUpTo forgets the missing messages of an origin up to a number.
func (p *Process) forgetMissingUpTo(id backingqueue.OriginID, number uint64) {
	if len(p.missing) == 0 {
		return
	}
	// A dead letter is an origin of its own with a single publish, whose number is 1.
	if !IsLetter(id) {
		p.forgetMissingWhere(func(k missingKey) bool { return k.origin == id && k.number <= number })
	} else if k := (missingKey{id, 1}); number > 0 && p.missing[k] != nil { // no search, because this runs for every dead letter
		p.forgetMissing(k, p.missing[k])
	}
}

// forgetMissingUnattached forgets the missing messages of origins that no node has reported when attaching. Missing dead letters are remembered,
// since the next master of their source queue may send them at any time, or never.
func (p *Process) forgetMissingUnattached() {
	p.forgetMissingWhere(func(k missingKey) bool { return p.origins[k.origin] == nil && !IsLetter(k.origin) })
	p.recordMissingLetters()
}

// recordMissingLetters calls recordMissingLetter for every missing message, in a fixed order.
func (p *Process) recordMissingLetters() {
	for _, k := range slices.SortedFunc(maps.Keys(p.missing), compareMissing) {
		p.recordMissingLetter(k)
	}
}

// recordMissingLetter makes sure that later masters know the outcome of an incoming dead letter which this master lacks, and which no node
// is sending. That happens when a consumer settles a letter that only the old master had, while the letter's source queue has no master
// either. The source may repeat the letter much later, and the consumer must not get it again.
//
// An acknowledged letter is recorded as received in the table of origins, so that its repeat is not stored. A rejected letter is still
// needed for this queue's own dead letter exchange. Its Ack stays unstable, so that the node repeats the Ack to each new master, until the
// letter arrives or its source has forgotten it (ForgetSources). If the node is throttled, the Ack is released so that deliveries resume,
// and only this master remembers the rejection.
func (p *Process) recordMissingLetter(k missingKey) {
	m := p.missing[k]
	if m == nil || p.state != serving || !IsLetter(k.origin) || p.origins[k.origin] != nil {
		return
	}
	switch {
	case m.outcome == protocol.Acked, m.outcome == protocol.Rejected && !p.set.DeadLetter:
		p.sources = true // the table of origins now has an entry for a dead letter
		// The argument is the next number, so the letter counts as received.
		p.fail("record a dead letter as taken", p.b.AttachOrigin(k.origin, k.number+1))
		p.remove(barrierRanges(), ReasonAcked) // removes nothing; once this is stable, so is the entry above
		p.forgetMissing(k, m)
	// m.ack is the number of the Ack that waits for the letter, or 0 if none does. forgetMissing releases that Ack, and the record is put
	// back so that this master still knows the outcome.
	case m.ack != 0 && m.node.throttled:
		p.forgetMissing(k, m)
		p.missing[k] = m
	case m.ack != 0:
		p.sources = true
		p.fail("record a dead letter as awaited", p.b.AttachOrigin(k.origin, k.number))
	}
}

// compareMissing gives keys a fixed order, so that the process does not depend on the order of a map.
func compareMissing(a, b missingKey) int {
	x, y := a.origin, b.origin
	return cmp.Or(cmp.Compare(a.number, b.number), cmp.Compare(x.Node, y.Node), cmp.Compare(x.Incarnation, y.Incarnation),
		cmp.Compare(x.Connection, y.Connection), cmp.Compare(x.Channel, y.Channel))
}

// withholdsAckRelease reports whether the nodes must keep their acknowledgements although all present copies have them on disk. That is so
// while too few members are synchronised, in a queue that needs a majority or has a reserve. An absent member may then continue the queue,
// and would deliver the acknowledged messages again. A classic queue with a reserve releases the acknowledgements when a node is throttled,
// rather than stop its consumers.
func (p *Process) withholdsAckRelease() bool {
	if !p.tooFewInSync {
		return false
	}
	waitsForReserve := p.set.Reserve && !slices.ContainsFunc(p.peers, func(n *node) bool { return n.throttled })
	return p.set.Majority || waitsForReserve
}

// OpStable implements Events. It releases everything that waited for the removals up to op: the nodes' Acks, finished dead letters, and the
// answers to purges. While withholdsAckRelease is true, only purges are answered.
func (p *Process) OpStable(op Op) {
	if p.withholdsAckRelease() {
		p.stableWithheld = max(p.stableWithheld, op)
		p.answerPurges()
		return
	}
	p.stable = max(p.stable, op)
	if !p.active() {
		return
	}
	for _, n := range p.peers {
		n.releaseAcks()
	}
	p.letters.confirm()
	p.answerPurges()
}

// hold records a message as outstanding. If it was outstanding already, the details of its delivery are kept. If u has no delivery time, an
// earlier master made the delivery.
func (p *Process) hold(seq uint64, u unacked) {
	if old, ok := p.unacked[seq]; ok {
		p.unackedBytes -= old.size
		u.since, u.inherited, u.again, u.behind = old.since, old.inherited, old.again, old.behind
	} else if u.since == 0 {
		u.since, u.inherited = p.now, true
	}
	p.cancelRetry(seq)
	p.unacked[seq] = u
	p.unackedBytes += u.size
}
