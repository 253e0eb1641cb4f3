package origin

import (
	"warren/dataplane/base/deque"
	"warren/dataplane/queue/protocol"
)

// A return is the requeue of a delivery. The master does not answer a return, because a new master makes every message ready that no node
// reports as outstanding. But a return that misses its master would skip its retry delay and the delivery limit. So a return that is made
// between two sessions with a master, or during a planned move, is held back. And since a return can be lost on its way, the node repeats
// its latest returns in the next session.

// unsentReturn is a return that waits for a session.
type unsentReturn struct {
	heldDelivery
	verdict verdict
}

// sendReturn sends a return, or keeps it for the next session. A return that counts as an attempt is remembered for
// repeatReturns. bySeq says that the present master made the delivery.
func (a *Attachment) sendReturn(r unsentReturn, bySeq bool) {
	if a.state != open || a.holdsReturnsBack {
		a.unsentReturns = append(a.unsentReturns, r)
		return
	}
	a.sendAck(r.MessageRef, r.verdict, bySeq)
	// Deliveries to a shovel, a federation link or a migration worker (Forwarded) count as no attempts.
	if isAttempt := !r.verdict.unseen && r.verdict.cause != protocol.NoPenalty && !r.Forwarded; isAttempt {
		a.recent.add(r.Position, r.verdict.cause, &a.cfg.Limits)
	}
}

// pauseOrResume starts or stops holding returns back during a planned move. A Pause also says which returns the master has received, and
// these are not repeated. Otherwise, if a message had been returned, had waited for its retry and had been delivered again, the next master
// could mistake the repeat for the return of that later delivery, and delay the message again.
func (a *Attachment) pauseOrResume(m protocol.Message) {
	pause, paused := m.(*protocol.Pause)
	a.holdsReturnsBack = paused
	if !paused {
		a.sendUnsentReturns()
		return
	}
	// pause.Returns is how many of the session's Acks with returns the master has received.
	for list := &a.recent.list; list.Len() > 0 && list.At(0).ack <= pause.Returns; {
		list.Pop()
	}
}

// sendUnsentReturns sends the returns that were held back. The master still counts those deliveries as outstanding, and so handles each
// return as usual.
func (a *Attachment) sendUnsentReturns() {
	unsent := a.unsentReturns
	a.unsentReturns = nil
	for _, r := range unsent {
		a.sendReturn(r, false)
	}
}

// recentReturns are the latest returns that were sent in the last session, which was with the master of epoch.
type recentReturns struct {
	epoch uint64
	list  deque.Deque[recentReturn]
	acks  uint64 // how many Acks with Requeued the session has had
}

// recentReturn is a return that was sent, and may have to be repeated.
type recentReturn struct {
	at    protocol.Position
	cause protocol.Cause
	ack   uint64 // which of those Acks has carried it
}

// add remembers a return, and forgets the oldest one beyond Limits.RecentReturns.
func (r *recentReturns) add(at protocol.Position, cause protocol.Cause, limits *Limits) {
	if limits.checkReached("RecentReturns", r.list.Len() >= limits.RecentReturns) {
		r.list.Pop()
	}
	r.list.Push(recentReturn{at, cause, r.acks})
}

// repeatReturns sends the latest returns of the previous session again, since they may have been lost. It is called before the node reports
// the deliveries that it holds, and leaves out the messages that it holds again.
func (a *Attachment) repeatReturns(held []heldDelivery) {
	recent := a.recent
	a.recent = recentReturns{epoch: a.epoch}
	if recent.list.Len() == 0 {
		return
	}
	cameAgain := make(map[protocol.Position]bool, len(held))
	for i := range held {
		cameAgain[held[i].Position] = true
	}
	for recent.list.Len() > 0 {
		if r := recent.list.Pop(); !cameAgain[r.at] {
			a.sendAck(protocol.MessageRef{Position: r.at}, verdict{outcome: protocol.Requeued, cause: r.cause}, false)
		}
	}
}

// Return says how deliveries go back to their queue. See protocol.Ack.
type Return struct {
	ByClient bool // the client has asked for the return, as with basic.nack
	Cause    protocol.Cause
}

// Return gives deliveries back to the queue; they come again as redelivered.
func (a *Attachment) Return(key Channel, ids []uint64, how Return) {
	a.settle(a.channels[key], ids, verdict{outcome: protocol.Requeued, asked: how.ByClient, cause: how.Cause})
}

// Requeue is Return for a basic.nack.
func (a *Attachment) Requeue(key Channel, ids []uint64) { a.Return(key, ids, Return{ByClient: true}) }

// requeueAtClose gives back the deliveries of a channel that ends, in the ascending order of ids. They count as failed attempts, since any
// of them may have crashed the client.
//
// A worker that stops in order cancels its consumer first, and is not to blame for what it has prefetched. But some libraries also cancel
// when a message has raised an exception. So the oldest delivery of the cancelled consumers still counts as failed, unless the client has
// gone on to finish a later one.
func (a *Attachment) requeueAtClose(ch *channel, ids []uint64) {
	oldest := true
	for i, id := range ids {
		cause := protocol.Failed
		consumer := ch.outstanding[id].consumer // 0 for a get
		if consumer != 0 && a.consumers[consumer] == nil {
			if !oldest || ch.lastFinished > id {
				cause = protocol.NoPenalty
			}
			oldest = false
		}
		a.settle(ch, ids[i:i+1], verdict{outcome: protocol.Requeued, cause: cause})
	}
}

// RequeueWithoutPenalty makes protocol.NoPenalty the cause of all further returns of the channel.
func (a *Attachment) RequeueWithoutPenalty(key Channel) {
	if ch := a.channels[key]; ch != nil {
		ch.noPenalty = true
	}
}
