package origin

import (
	"warren/dataplane/queue/deque"
	"warren/dataplane/queue/protocol"
)

// A master does not answer a return, since what nobody has outstanding is ready. But where returns are delayed, one that
// has missed its master would come again at once. So the node names its latest returns to the next master.

// recentReturns are those since the session with the master of epoch began.
type recentReturns struct {
	epoch uint64
	list  deque.Deque[recentReturn]
}

type recentReturn struct {
	at    protocol.Position
	cause protocol.Cause
}

func (r *recentReturns) add(at protocol.Position, cause protocol.Cause, limits *Limits) {
	if limits.hit("RecentReturns", r.list.Len() >= limits.RecentReturns) {
		r.list.Pop()
	}
	r.list.Push(recentReturn{at, cause})
}

// repeatReturns comes before the node says what it has outstanding. The same master gets no repeats: it may have
// delivered those messages here again, and would take them back.
func (a *Attachment) repeatReturns() {
	for a.recent.epoch != a.epoch && a.recent.list.Len() > 0 {
		r := a.recent.list.Pop()
		a.sendAck(protocol.Named{Position: r.at}, verdict{outcome: protocol.Requeued, cause: r.cause}, false)
	}
	a.recent = recentReturns{epoch: a.epoch}
}

// Return says how deliveries go back to their queue. See protocol.Ack.
type Return struct {
	Asked bool
	Cause protocol.Cause
}

// Return gives deliveries back to the queue; they come again as redelivered.
func (a *Attachment) Return(key Channel, ids []uint64, how Return) {
	a.settle(a.channels[key], ids, verdict{outcome: protocol.Requeued, asked: how.Asked, cause: how.Cause})
}

// Requeue is Return for a basic.nack.
func (a *Attachment) Requeue(key Channel, ids []uint64) { a.Return(key, ids, Return{Asked: true}) }

// RequeueWithoutPenalty makes protocol.NoPenalty the cause of all that the channel gives back from now on.
func (a *Attachment) RequeueWithoutPenalty(key Channel) {
	if ch := a.channels[key]; ch != nil {
		ch.noPenalty = true
	}
}
