package queue

import (
	"warren/dataplane/backingqueue"
	"warren/dataplane/info"
	"warren/dataplane/queue/protocol"
)

// originState is one channel's publishes to this queue, as this term has seen them.
type originState struct {
	id        backingqueue.OriginID
	node      *node
	ref       uint64
	session   uint64 // in which it was attached last
	taken     uint64 // highest number seen; at least one below what the node still keeps
	heard     uint64 // the same, of this session alone
	arrived   uint64 // highest number that came in this session, taken or held
	stored    uint64 // highest number that a confirm is owed for
	confirmed uint64 // as the Backing reported
	due       uint64 // as the Backing reported, but too few members are synchronised
	tried     uint64 // highest number that its node had sent to a master when it attached
	closing   bool
	kept      bool // a letter that its source keeps if it is refused
	spares    bool // its messages are to be refused rather than push others out
}

// publish takes what it can; the rest waits in order until the ring's window opens.
func (p *Process) publish(n *node, m *protocol.Publish) {
	if n.held.Len()+len(m.Items) > p.opt.PublishCount {
		p.stats.defects++
		n.resync()
		return
	}
	for i := range m.Items {
		o := n.refs[m.Items[i].Ref]
		if o != nil {
			o.arrived = max(o.arrived, m.Items[i].Number)
		}
		if o != nil && IsLetter(o.id) {
			if n.heldLetters.Len() > 0 || !p.take(n, &m.Items[i]) {
				n.heldLetters.Push(m.Items[i])
			}
		} else if n.held.Len() > 0 || !p.take(n, &m.Items[i]) {
			n.held.Push(m.Items[i])
		}
	}
}

// WindowOpen implements Events: what was held is taken, the nodes in turn.
func (p *Process) WindowOpen() {
	if !p.active() || len(p.order) == 0 {
		return
	}
	for _, n := range p.order {
		for n.heldLetters.Len() > 0 && p.active() {
			if !p.take(n, n.heldLetters.At(0)) {
				return
			}
			n.heldLetters.Pop()
		}
	}
	for idle := 0; idle < len(p.order) && p.active(); {
		n := p.order[p.nextHeldRun%len(p.order)]
		idle++
		for range p.opt.HeldTurn {
			if n.held.Len() == 0 {
				break
			}
			if !p.take(n, n.held.At(0)) {
				return
			}
			n.held.Pop()
			idle = 0
		}
		p.opt.hit("HeldTurn", n.held.Len() > 0)
		p.nextHeldRun++
	}
}

// take hands one publish to the Backing; false: the window is full, try again later.
func (p *Process) take(n *node, item *protocol.PublishItem) bool {
	if !p.active() {
		return true
	}
	o := n.refs[item.Ref]
	if o == nil { // confirmed while its repeat waited here, and then closed
		n.credit(nil, item)
	}
	if o == nil || o.node != n || IsLetter(o.id) && item.Ref != o.ref { // or a letter whose later attempt gets the answer
		return true
	}
	ruling := accept
	if !item.Void {
		ruling = p.judge(o, item)
		if ruling == wait || ruling == waitLong {
			p.waiting, p.letterbound = true, ruling == waitLong
			return false
		}
	}
	var taken Taken
	var seq uint64
	var err error
	if item.Void || ruling == refuse {
		taken, err = p.b.Refuse(o.id, item.Number)
		if taken == TakenNew && !item.Void {
			taken = TakenRefused
			p.stats.discards.Refused++
		}
	} else {
		p.kind.stamp(&item.Message)
		taken, seq, err = p.b.Publish(o.id, backingqueue.Entry{Number: item.Number, Message: item.Message})
	}
	if err != nil {
		p.fail("store a publish", err)
		return true
	}
	if taken == TakenFull {
		return false
	}
	n.credit(o, item)
	if taken == TakenGap {
		p.stats.defects++
	} else {
		o.taken, o.heard = max(o.taken, item.Number), item.Number
	}
	if taken == TakenNew && !item.Void {
		p.stats.tally[info.Published]++
		p.ready.bias.countPublish(item.Message.Body)
		if p.attempts.doubtsRepeats && item.Number <= o.tried {
			p.attempts.markInDoubt([]backingqueue.Range{{First: seq, Last: seq}})
		}
		p.kind.stored(seq, &item.Message)
		if ruling == deadLetter {
			p.letters.add(seq, pendingLetter{reason: ReasonDropped, size: int64(len(item.Message.Body))})
			if !IsLetter(o.id) { // an older node does not say that it keeps its letters, and each attempt would die here once more
				taken = TakenRefused
			}
		}
	}
	n.answer(o, item, taken)
	if len(p.missing) > 0 {
		p.arrived(o, item.Number, seq, taken == TakenNew && !item.Void)
	}
	return true
}

// Confirmable implements Events.
func (p *Process) Confirmable(id backingqueue.OriginID, number uint64) {
	o := p.origins[id]
	if o == nil || !p.active() || number <= o.confirmed {
		return
	}
	if p.short {
		o.due = max(o.due, number)
		return
	}
	o.confirmed = number
	// What the node has not sent again in this session is answered when it comes: one may have been refused, and that
	// answer lost.
	if last := min(number, o.heard); last > 0 && o.session == o.node.session && !o.closing {
		o.node.result(protocol.Result{Ref: o.ref, Last: last})
	}
	p.closeIfStable(o)
}

// SetInSync says whether as many members of the queue are synchronised as a confirm needs (metadata.md, Promotion).
// While they are not, what is published is refused before it is stored (with Settings.Majority it waits), and what is
// stored already is confirmed later. The owner tells it before the view in which they are too few takes effect.
func (p *Process) SetInSync(enough bool) {
	p.short = !enough
	if enough {
		p.confirmDue()
	}
	if p.stableDue > p.stable {
		p.OpStable(p.stableDue)
	}
	p.answerPurges()
}

// confirmDue confirms what has waited for more synchronised members.
func (p *Process) confirmDue() {
	if s, ok := p.kind.(*stream); ok {
		s.advanceSafe()
	}
	for _, o := range p.originsWhere(func(o *originState) bool { return o.due > o.confirmed }) {
		p.Confirmable(o.id, o.due)
	}
}

// detachOrigin: the channel is gone. Its line is dropped once all that it published is stable.
func (p *Process) detachOrigin(o *originState) {
	if o.node.refs[o.ref] == o {
		delete(o.node.refs, o.ref)
	}
	o.closing = true
	p.voidUpTo(o.id, ^uint64(0))
	p.closeIfStable(o)
}

// loseOrigin: the node speaks of the origin no more. A letter's source may be master elsewhere by now, so its line
// stays until that one says that it never sends it again.
func (p *Process) loseOrigin(o *originState) {
	if !IsLetter(o.id) {
		p.detachOrigin(o)
		return
	}
	if o.node.refs[o.ref] == o {
		delete(o.node.refs, o.ref)
	}
	if !o.closing {
		delete(p.origins, o.id)
		p.recordMissingLetter(missingKey{o.id, 1})
	}
}

func (p *Process) closeIfStable(o *originState) {
	if o.closing && o.confirmed >= o.stored && p.mayClose(o.id) {
		delete(p.origins, o.id)
		p.fail("close an origin", p.b.CloseOrigin(o.id))
	}
}
