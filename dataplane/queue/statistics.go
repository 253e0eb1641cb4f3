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
	tally    traffic.Tally
	window   traffic.Window
	growth   traffic.Growth
	discards info.Discards
	requeued uint64 // messages that clients have rejected with requeueing
	defects  uint64
}

// Counters are what lists of queues show.
type Counters struct {
	Ready, Unacked, Consumers int
	ReadyBytes, UnackedBytes  int64      // bodies; those of Delayed count as ready
	Delayed                   int        // messages that wait for a retry
	NextRetry, LastRetry      clock.Even // when the first of them is due, and by when all are
	DeadLetters               int        // messages whose dead letters are not stable yet
	KeptLetters               int        // those of DeadLetters that count as messages of the queue (Settings.KeepLetters)
	Held                      int        // publishes that wait for the ring's window
	Waiting                   int        // nodes that have not attached since the promotion
	Sole                      *Consumer  // the active one of a queue with a single active consumer, or nil
	Exclusive                 *Consumer  // the one that shuts out all others, or nil
	Defects                   uint64     // messages that the protocol excludes: gaps in numbers, too much under way
	Messages                  info.Messages
	Active                    clock.Even // what Messages.Since is the instant of
	Discards                  info.Discards
	Rejected                  uint64  // messages that clients have rejected, with or without requeueing
	Capacity                  float64 // the share of the last seconds in which a consumer had room
	Steady                    bool    // time alone changes neither rates nor capacity
}

// Consumer is a consumer of the queue, and its node.
type Consumer struct {
	protocol.Consumer
	Node protocol.NodeID
}

// Counters returns the present figures of the queue. Lent messages count as unacknowledged.
func (p *Process) Counters() Counters {
	c := Counters{
		Unacked: len(p.unacked) + p.letters.lent, Consumers: p.consumers.count, Defects: p.stats.defects,
		DeadLetters: p.letters.count() - p.letters.lent, Held: p.heldCount(),
		UnackedBytes: p.unackedBytes, Messages: p.stats.window.Messages(&p.stats.tally), Active: p.stats.window.Since(), Discards: p.stats.discards,
		Rejected: p.stats.discards.Rejected + p.stats.requeued,
	}
	if p.set.KeepLetters {
		c.KeptLetters = c.DeadLetters
	}
	c.Capacity, c.Steady = p.consumers.capacity()
	c.Steady = c.Steady && p.stats.window.Still(&p.stats.tally) && p.failuresStill()
	if e := p.consumers.exclusive; e != nil {
		c.Exclusive = &Consumer{e.args, e.node.id}
	}
	if s := p.turns.sole; s != nil {
		c.Sole = &Consumer{s.args, s.node.id}
	}
	for _, n := range p.order {
		if n.awaited {
			c.Waiting++
		}
	}
	if p.active() {
		c.Ready, c.ReadyBytes = p.readyCount(), p.readyBytes()
		next, _ := p.retries.first()
		c.Delayed, c.NextRetry, c.LastRetry = p.retries.count, next.at, p.retries.latest
		c.Messages.Growth = new(p.stats.growth.Rates())
		c.Steady = c.Steady && p.stats.growth.Still(c.Ready, c.Unacked)
	}
	return c
}

// Defects counts the messages from nodes that the protocol excludes, over all terms. Each of them shows a bug.
func (p *Process) Defects() uint64 { return p.stats.defects }

// capacityMillis is over how long the consumers' capacity is averaged.
const capacityMillis = 5000

// busyNow is 1 if no consumer stands in a line, which means that none has room, and otherwise 0.
func (cs *consumers) busyNow() float64 {
	for _, g := range cs.groups {
		if g.line.Len() > 0 {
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

// capacity is the share of the recent time in which a message could have been delivered at once; steady: time alone
// does not change it.
func (cs *consumers) capacity() (share float64, steady bool) {
	if cs.count == 0 {
		return 0, true
	}
	return 1 - cs.busy, cs.busy == cs.busyNow()
}

// countDelivery counts a delivery as the deed acked, or as free if it needs no acknowledgement. again also counts a
// redelivery.
func (s *statistics) countDelivery(noAck bool, acked, free info.Deed, again bool) {
	if noAck {
		acked = free
	}
	s.tally[acked]++
	if again {
		s.tally[info.Redelivered]++
	}
}
