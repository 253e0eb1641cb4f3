package session

import (
	"context"
	"slices"

	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/outgoing"
)

// globalPrefetch is basic.qos with global set: a bound on what all consumers of a channel together have not settled
// (RabbitMQ's meaning). What exceeds it waits here: each consumer asks its queue for no more than the whole channel may have, so
// that a channel with one consumer takes nothing that another could have.
//
// A consumer without acknowledgements gets nothing while the bound is reached, and does not count towards it. So that what it does not get
// stays in its queue, the node acknowledges for it what the client has read (see channel.Drained).
type globalPrefetch struct {
	limit     int // 0: none
	unsettled map[door.Token]bool
	waiting   []heldDelivery
	pager     *outgoing.Pager
	// stopLoading is not nil while the first message that waits is read from the spool.
	stopLoading context.CancelFunc
}

// heldDelivery has its message in parked.
type heldDelivery struct {
	door.Delivery
	noAck  bool
	parked *outgoing.Parked
}

// share is what a consumer asks of its queue: its own prefetch, or the channel's if that is less.
func (g *globalPrefetch) share(own uint32) uint32 {
	if limit := uint32(g.limit); limit != 0 && (own == 0 || limit < own) {
		return limit
	}
	return own
}

// admit says whether a delivery may go to the client now; otherwise it keeps it.
func (g *globalPrefetch) admit(d door.Delivery, noAck bool) bool {
	if len(g.waiting) > 0 || !g.hasRoom() {
		parked := g.pager.Park(d.Message)
		d.Message = message.Message{}
		g.waiting = append(g.waiting, heldDelivery{d, noAck, parked})
		return false
	}
	g.count(d.Token, noAck)
	return true
}

func (g *globalPrefetch) hasRoom() bool { return g.limit == 0 || len(g.unsettled) < g.limit }

func (g *globalPrefetch) count(t door.Token, noAck bool) {
	if noAck || g.limit == 0 {
		return
	}
	if g.unsettled == nil {
		g.unsettled = map[door.Token]bool{}
	}
	g.unsettled[t] = true
}

// settled forgets deliveries.
func (g *globalPrefetch) settled(tokens []door.Token) {
	if g.limit > 0 {
		for _, t := range tokens {
			delete(g.unsettled, t)
		}
	}
}

// drop takes back what waits from a queue for one consumer, or for all if tag is empty: the client will not see it.
func (g *globalPrefetch) drop(from any, tag string) (dropped []door.Delivery) {
	g.waiting = slices.DeleteFunc(g.waiting, func(d heldDelivery) bool {
		if d.Token.Ref != from || tag != "" && d.ConsumerTag != tag {
			return false
		}
		dropped = append(dropped, d.Delivery)
		d.parked.Release()
		return true
	})
	return dropped
}

// set changes the limit; deliveries that went out before are not counted, as in RabbitMQ's limiter when it is switched on.
func (g *globalPrefetch) set(limit int) {
	g.limit = limit
	if limit == 0 {
		g.unsettled = nil
	}
}

// close forgets what waits. The queues have taken it back, or are gone.
func (g *globalPrefetch) close() {
	if g.stopLoading != nil {
		g.stopLoading()
	}
	for _, d := range g.waiting {
		d.parked.Release()
	}
	g.waiting = nil
}

// deliverWaiting hands on what the channel's prefetch has room for now. It is called under mu.
func (c *channel) deliverWaiting() {
	g := &c.global
	for len(g.waiting) > 0 && g.hasRoom() {
		s := g.waiting[0].parked.Get()
		if s == nil {
			c.loadWaiting()
			return
		}
		c.deliverFirst(s)
	}
}

func (c *channel) deliverFirst(s *outgoing.Shared) {
	g := &c.global
	d := g.waiting[0]
	g.waiting[0], g.waiting = heldDelivery{}, g.waiting[1:]
	g.count(d.Token, d.noAck)
	d.Message = s.Message
	c.sink.Deliver([]door.Delivery{d.Delivery})
	d.parked.Release()
	s.Release()
}

// loadWaiting begins to read the first message that waits from the spool. It is called under mu.
func (c *channel) loadWaiting() {
	g := &c.global
	if g.stopLoading != nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	g.stopLoading = cancel
	first := g.waiting[0].parked
	first.Retain()
	c.loading.Go(func() {
		defer cancel()
		defer first.Release()
		s, err := first.Load(ctx, "connection "+c.sess.info.Name())
		if err != nil {
			if ctx.Err() == nil {
				c.sink.Fail(err) // the queue delivers it again
			}
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		g.stopLoading = nil
		if len(g.waiting) > 0 && g.waiting[0].parked == first && g.hasRoom() {
			c.deliverFirst(s)
		} else {
			s.Release()
		}
		c.deliverWaiting()
	})
}

// endWaiting is called after the queues have forgotten the channel.
func (c *channel) endWaiting() {
	c.mu.Lock()
	c.global.close()
	c.mu.Unlock()
	c.loading.Wait()
}
