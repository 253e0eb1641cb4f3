package origin

import (
	"warren/dataplane/base/deque"
	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// This file sends the channels' publishes to the master, and turns its answers into outputs. Every publish is kept until it is answered, so
// that it can be sent again to the next master.

// newOrigin makes the origin of a channel, at its first publish to this queue. An origin numbers the channel's publishes, and keeps each
// until the master answers it. A nacked publish is "void": it is kept without its message, so that the numbers have no gap.
func (a *Attachment) newOrigin(ch *channel) *originState {
	a.nextRef++
	o := &originState{ref: a.nextRef, ch: ch, base: 1, id: backingqueue.OriginID{
		Node: a.cfg.Self.Name, Incarnation: a.cfg.Self.Incarnation,
		Connection: ch.key.Connection, Channel: ch.key.Channel | protocol.UndeletionMark(a.cfg.Undeletions),
	}}
	ch.origin = o
	a.origins = append(a.origins, o)
	a.byRef[o.ref] = o
	return o
}

// sendPending sends waiting messages as far as the link has room: first dead letters, which need no credit, then publishes while there is
// credit, oldest first. A message that goes to many queues needs a permit (fanout.go), and blocks those behind it while it waits for one.
func (a *Attachment) sendPending() {
	if a.state != open {
		return
	}
	for a.unsentLetters.Len() > 0 && a.room > 0 {
		if l := *a.unsentLetters.At(0); a.awaitsAnswer(l) && !a.acquirePermit(&l.message, &l.permit) {
			break
		}
		a.sendLetter(a.unsentLetters.Pop())
	}
	for a.unsent.Len() > 0 && a.room > 0 && a.hasCredit() {
		// unsent names the origin of each waiting publish. An origin's kept publishes are numbered from o.base, and the first o.sent of
		// them were sent in this session.
		o := *a.unsent.At(0)
		k := o.kept.At(o.sent)
		if !a.acquirePermit(&k.message, &k.permit) {
			return
		}
		a.unsent.Pop()
		a.announceOrigin(o)
		if a.openPublish == nil || a.publishBatchFull(a.openPublish, a.openBytes) {
			a.openPublish, a.openBytes = &protocol.Publish{Header: a.head(), Items: make([]protocol.PublishItem, 0, a.openItems)}, 0
			a.send(a.openPublish)
		}
		item := protocol.PublishItem{Ref: o.ref, Number: o.base + uint64(o.sent), AlreadyNacked: k.void}
		if !k.void {
			// The fan-out has been dealt with by taking a permit, and the master gets the message for this queue alone.
			item.Message = k.message.WithFanOut(1)
		}
		o.tried = max(o.tried, item.Number)
		a.openPublish.Items = append(a.openPublish.Items, item)
		a.openItems = len(a.openPublish.Items)
		a.openBytes += k.size
		a.credit.Count--
		a.credit.Bytes -= k.size
		a.room -= k.size
		a.unsentBytes -= k.size
		o.sent++
		if k.void {
			a.dropAnswered(o)
			a.unblock()
			a.closeOriginIfDone(o)
		}
	}
}

// announceOrigin announces an origin to the master, once in each session, before a publish or a call refers to it.
func (a *Attachment) announceOrigin(o *originState) {
	if o.attached {
		return
	}
	o.attached = true
	a.closeBatches()
	a.send(&protocol.Attach{Header: a.head(), Origins: []protocol.AttachOrigin{o.wire()}})
}

// wire describes the origin for the master: the lowest number that it still keeps, the highest that it has sent to any master, and whether
// a full queue is to refuse its publishes instead of dropping other messages (NoEviction).
func (o *originState) wire() protocol.AttachOrigin {
	return protocol.AttachOrigin{Ref: o.ref, ID: o.id, Lowest: o.base, HighestSent: o.tried, NoEviction: o.mustNotEvict()}
}

// hasCredit reports whether the master's window has room for another publish.
func (a *Attachment) hasCredit() bool {
	l := &a.cfg.Limits
	return !l.checkReached("PublishCount", a.credit.Count <= 0) && !l.checkReached("PublishBytes", a.credit.Bytes <= 0)
}

// handleResult takes the master's confirm or nack for publishes of one origin, or for a dead letter. It applies only to
// publishes that were sent in this session.
func (a *Attachment) handleResult(r protocol.Result) {
	o := a.byRef[r.Ref]
	if o == nil {
		a.handleLetterResult(r)
	}
	if o == nil || o.sent == 0 {
		return
	}
	last := min(r.Last, o.base+uint64(o.sent)-1)
	if r.Nack {
		a.nack(o, max(r.First, o.base), last)
	} else {
		a.confirm(o, last)
	}
	a.dropAnswered(o)
	a.unblock()
	a.closeOriginIfDone(o)
}

// confirm drops the kept publishes up to the number last, and outputs Confirmed for each run of them that was not
// nacked before.
func (a *Attachment) confirm(o *originState, last uint64) {
	for o.base <= last {
		first := o.base
		for o.base <= last && !o.kept.At(0).void {
			a.popKept(o)
		}
		if o.base > first && o.ch != nil {
			a.outs = append(a.outs, Output{Kind: Confirmed, Channel: o.ch.key, First: first, Last: o.base - 1})
		}
		a.dropAnswered(o)
	}
}

// nack outputs Nacked for the kept publishes from first to last that have had no answer yet, and makes them void. Their
// messages are released, and their numbers stay until dropAnswered.
func (a *Attachment) nack(o *originState, first, last uint64) {
	for n := first; n <= last; {
		for n <= last && o.kept.At(int(n-o.base)).void {
			n++
		}
		from := n
		var refused []message.Message
		for n <= last && !o.kept.At(int(n-o.base)).void {
			k := o.kept.At(int(n - o.base))
			refused = append(refused, k.message)
			a.keptBytes -= k.size - protocol.Overhead
			a.endPermit(&k.permit)
			*k = keptPublish{size: protocol.Overhead, void: true}
			n++
		}
		if n > from && o.ch != nil {
			a.outs = append(a.outs, Output{Kind: Nacked, Channel: o.ch.key, First: from, Last: n - 1, Refused: refused})
		}
	}
}

// dropAnswered forgets nacked publishes once nothing before them is kept. The master needs every number, so a nacked
// publish also stays until it was sent in this session.
func (a *Attachment) dropAnswered(o *originState) {
	for o.sent > 0 && o.kept.At(0).void {
		a.popKept(o)
	}
}

// popKept drops the oldest kept publish of an origin, which must count as sent.
func (a *Attachment) popKept(o *originState) {
	a.endPermit(&o.kept.At(0).permit)
	k := o.kept.Pop()
	a.keptCount--
	a.keptBytes -= k.size
	o.base++
	o.sent--
}

// unblock tells the blocked channels to publish again once the kept publishes are well below the limits, or the queue
// is down or deleted.
func (a *Attachment) unblock() {
	low := a.keptCount <= a.cfg.Limits.Publishes*3/4 && a.keptBytes <= a.cfg.Limits.Bytes*3/4 &&
		(!a.linkFull() || a.unsentBytes <= a.cfg.Limits.Unsent/2)
	if len(a.blocked) == 0 || (!low && a.downCode == 0 && !a.closed) {
		return
	}
	for _, ch := range a.blocked {
		ch.waits = false
		if a.channels[ch.key] == ch {
			a.outs = append(a.outs, Output{Kind: Unblocked, Channel: ch.key})
		}
	}
	a.blocked = nil
}

// closeOriginIfDone ends the origin of a closed channel once none of its publishes is kept. If the CloseOrigin is lost with the link, the
// next session does not announce the origin, which has the same effect.
func (a *Attachment) closeOriginIfDone(o *originState) {
	if o.ch != nil || o.kept.Len() > 0 {
		return
	}
	delete(a.byRef, o.ref)
	for i := range a.origins {
		if a.origins[i] == o {
			a.origins = append(a.origins[:i], a.origins[i+1:]...)
			break
		}
	}
	if a.state == open && o.attached {
		a.closeBatches()
		a.send(&protocol.CloseOrigin{Header: a.head(), Ref: o.ref})
	}
}

// answerAll answers every kept publish. If the queue is down, they are nacked. If it was deleted, they are confirmed like messages that go
// to no queue, as in RabbitMQ, because their publisher has nothing to repeat.
func (a *Attachment) answerAll(deleted bool) {
	a.unsent = deque.Deque[*originState]{}
	for _, o := range append([]*originState(nil), a.origins...) {
		if n := o.kept.Len(); n > 0 {
			o.sent = n // none of them has to be sent any more
			if last := o.base + uint64(n) - 1; deleted {
				a.confirmDeleted(o, last)
			} else {
				a.nack(o, o.base, last)
			}
			a.dropAnswered(o)
		}
		a.closeOriginIfDone(o)
	}
	a.unsentBytes = 0
	a.unblock()
}

// confirmDeleted is confirm for a deleted queue. The outputs get the code ErrDeleted, so that a channel which holds the
// only other copy of the messages can tell them from real confirms.
func (a *Attachment) confirmDeleted(o *originState, last uint64) {
	from := len(a.outs)
	a.confirm(o, last)
	for i := from; i < len(a.outs); i++ {
		a.outs[i].Code = protocol.ErrDeleted
	}
}
