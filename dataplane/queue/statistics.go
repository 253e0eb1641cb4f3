package queue

import (
	"math"

	"warren/dataplane/base/info"
	"warren/dataplane/base/info/traffic"
	"warren/dataplane/queue/protocol"
	"warren/metadata/base/clock"
)

// statistics counts what has happened to the queue's messages at this node, over all its terms.
type statistics struct {
	counters traffic.Counters
	window   traffic.Window
	growth   traffic.Growth
	discards info.Discards
	requeued uint64 // messages that clients have rejected with requeueing
	defects  uint64
}

// countPurged adds n purged messages to the statistics of the queue and of its node.
func (p *Process) countPurged(n int) {
	p.stats.discards.Purged += uint64(n)
	p.opt.Deaths.CountLoss(traffic.Purged, uint64(n))
}

// Counters are the figures that lists of queues show.
type Counters struct {
	Ready, Unacked, Consumers int
	ReadyBytes, UnackedBytes  int64      // sizes of the bodies; delayed messages count as ready
	Delayed                   int        // messages that wait for a retry
	NextRetry, LastRetry      clock.Even // when the first retry is due, and by when all are
	DeadLetters               int        // messages whose dead letters are not yet on disk in all targets
	KeptLetters               int        // those of DeadLetters that count as messages of the queue (Settings.KeepLetters)
	Held                      int        // publishes that wait for the ring's window
	Waiting                   int        // nodes that have not attached since the promotion
	SingleActive              *Consumer  // the active consumer of a queue with a single active consumer, or nil
	Exclusive                 *Consumer  // the exclusive consumer, or nil
	Defects                   uint64     // protocol violations by nodes, such as gaps in numbers or exceeded windows
	Messages                  info.Messages
	Active                    clock.Even // Messages.Since on the internal clock
	Discards                  info.Discards
	Rejected                  uint64  // messages that clients have rejected, with or without requeueing
	Capacity                  float64 // the share of the last seconds in which a consumer had room
	IsStable                  bool    // rates and capacity stay the same if only time passes
}

// Consumer is a consumer of the queue, and its node.
type Consumer struct {
	protocol.Consumer
	Node protocol.NodeID
}

// Counters returns the present figures of the queue. Lent messages, which an operator is moving, count as unacknowledged.
func (p *Process) Counters() Counters {
	c := Counters{
		Unacked: p.outstanding() + p.letters.lent, Consumers: p.consumers.count, Defects: p.stats.defects,
		DeadLetters: p.letters.count() - p.letters.lent, Held: p.heldCount(),
		UnackedBytes: p.unackedBytes, Messages: p.stats.window.Messages(&p.stats.counters), Active: p.stats.window.Since(), Discards: p.stats.discards,
		Rejected: p.stats.discards.Rejected + p.stats.requeued,
	}
	if p.set.KeepLetters {
		c.KeptLetters = c.DeadLetters
	}
	c.Capacity, c.IsStable = p.consumers.capacity()
	c.IsStable = c.IsStable && p.stats.window.IsIdle(&p.stats.counters) && p.failuresSteady()
	if e := p.consumers.exclusive; e != nil {
		c.Exclusive = &Consumer{e.args, e.node.id}
	}
	if s := p.turns.activeConsumer; s != nil {
		c.SingleActive = &Consumer{s.args, s.node.id}
	}
	for _, n := range p.peers {
		if n.awaited {
			c.Waiting++
		}
	}
	if p.active() {
		c.Ready, c.ReadyBytes = p.readyCount(), p.readyBytes()
		next, _ := p.retries.first()
		c.Delayed, c.NextRetry, c.LastRetry = p.retries.count, next.at, p.retries.latest
		c.Messages.Growth = new(p.stats.growth.Rates())
		c.IsStable = c.IsStable && p.stats.growth.IsIdle(c.Ready, c.Unacked)
	}
	return c
}

// Defects counts the protocol violations by nodes, over all terms. Each of them shows a bug.
func (p *Process) Defects() uint64 { return p.stats.defects }

// capacityMillis is over how long the consumers' capacity is averaged.
const capacityMillis = 5000

// busyNow returns 1 if no consumer has room for a message, and otherwise 0.
func (cs *consumers) busyNow() float64 {
	for _, g := range cs.groups {
		if g.line.Len() > 0 { // line holds the consumers of one priority that have room
			return 0
		}
	}
	return 1
}

// elapse updates the moving average busy, for millis in which the consumers have been as they are now.
func (cs *consumers) elapse(millis int64) {
	if cs.count == 0 {
		cs.busy = 0
	} else if millis > 0 {
		now := cs.busyNow()
		cs.busy += (now - cs.busy) * min(float64(millis)/capacityMillis, 1)
		if math.Abs(now-cs.busy) < 1e-4 {
			cs.busy = now
		}
	}
}

// capacity returns the share of the recent time in which a message could have been delivered at once. steady says that the share stays the
// same if only time passes.
func (cs *consumers) capacity() (share float64, steady bool) {
	if cs.count == 0 {
		return 0, true
	}
	return 1 - cs.busy, cs.busy == cs.busyNow()
}

// countDelivery counts a delivery under the counter acked, or under free if it needs no acknowledgement. If again is true, it also counts a
// redelivery.
func (s *statistics) countDelivery(noAck bool, acked, free info.Operation, again bool) {
	if noAck {
		acked = free
	}
	s.counters[acked]++
	if again {
		s.counters[info.Redelivered]++
	}
}
