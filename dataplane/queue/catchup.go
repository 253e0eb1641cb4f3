package queue

import (
	"math"

	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
)

// A planned move of the master holds publishes back, and they then arrive in one burst, which even consumers that normally keep up cannot
// take at once. So for a short time after the move, a publish that would expire or exceed a length limit waits until a consumer has room
// for it.

// catchUpMillis is how long the consumers have to work off the burst.
const catchUpMillis = 2000

// CatchUp says that the queue serves again after a planned move, under the new master, or under the old one if the move was postponed or
// given up. It begins the catch-up period.
func (p *Process) CatchUp() {
	p.catchUpUntil = p.now.Add(catchUpMillis)
	if p.state == serving {
		p.reviewCatchUp()
	}
}

// reviewCatchUp ends the catch-up period if the queue is already full before the burst, since its consumers were not keeping up anyway.
func (p *Process) reviewCatchUp() {
	if p.readyCount() > 0 && p.exceedsLimits(1, 1) { // not even one more message of one byte fits
		p.catchUpUntil = 0
	}
}

// awaitsConsumers reports whether a publish has to wait while the queue catches up. That is so if storing it now could make it expire or
// overflow the queue, and the consumers have no room yet for it and all ready messages.
func (p *Process) awaitsConsumers(m *message.Message) bool {
	if p.now >= p.catchUpUntil {
		return false
	}
	shortLived := (p.set.TTL.Set && p.set.TTL.Value <= catchUpMillis) || (m.Expiry != 0 && m.Expiry <= p.now.Add(catchUpMillis))
	if p.state == gathering { // nobody knows yet which messages are ready, and who consumes
		return shortLived || p.hasLengthLimit()
	}
	endangered := shortLived || p.exceedsLimits(1, int64(len(m.Body)))
	return endangered && p.consumers.count > 0 && !p.set.Paused && !p.consumers.canTake(p.readyCount()+1, protocol.Size(m))
}

// canTake reports whether the consumers together have room for the given number of messages of the given size.
func (cs *consumers) canTake(messages int, size int64) bool {
	left := int64(messages)
	for _, g := range cs.groups {
		for i := 0; i < g.line.Len() && left > 0; i++ {
			left -= (*g.line.At(i)).room(size)
		}
	}
	return left <= 0
}

// room returns how many messages of a size the consumer may be given now. The limits are the credit that its node has granted, the free
// bytes of the link to that node, its prefetch and its quota. The bytes are rounded up to whole messages.
func (c *consumer) room(size int64) int64 {
	if !c.hasRoom() {
		return 0
	}
	room := min(c.credit.Count, 1+(min(c.credit.Bytes, c.node.room)-1)/size)
	if c.args.Prefetch > 0 && !c.args.NoAck {
		room = min(room, int64(c.args.Prefetch)-int64(c.unacked))
	}
	if c.args.Credited {
		room = min(room, int64(min(c.args.Quota-c.sent, math.MaxInt32)))
	}
	return room
}
