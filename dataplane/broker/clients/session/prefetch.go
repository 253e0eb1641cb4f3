package session

import (
	"context"
	"slices"

	"warren/dataplane/door"
	"warren/dataplane/door/outgoing"
	"warren/dataplane/message"
)

// globalPrefetch implements basic.qos with global set, in RabbitMQ's meaning: a limit on the unsettled deliveries of all consumers of a
// channel together. Deliveries beyond the limit wait here. Each consumer asks its queue for at most the channel's limit, so a channel with
// one consumer never holds back messages that another channel could have received.
//
// A no-ack consumer gets nothing while the limit is reached, and does not count towards it. To keep its undelivered messages in the queue,
// the node attaches it with acknowledgements, and acknowledges each message once it is written to the client (see channel.Drained). A
// no-ack consumer that started before the limit was set is not held back at all, because its queue removes each message on sending it.
type globalPrefetch struct {
	limit     int                 // 0: none
	unsettled map[door.Token]bool // the deliveries that count towards limit
	waiting   []heldDelivery      // the deliveries that the limit holds back, oldest first
	pager     *outgoing.Pager
	// stopLoading is not nil while the oldest waiting message is being read back from the spool on disk.
	stopLoading context.CancelFunc
}

// heldDelivery is a delivery that waits for the global prefetch. Its message is in parked, from where it may be moved to the
// spool.
type heldDelivery struct {
	door.Delivery
	noAck  bool
	parked *outgoing.ParkedMessage
}

// share returns the prefetch that a consumer asks of its queue: its own, or the channel's if that is less. 0 means no limit.
func (g *globalPrefetch) share(own uint32) uint32 {
	if limit := uint32(g.limit); limit != 0 && (own == 0 || limit < own) {
		return limit
	}
	return own
}

// admit reports whether a delivery may go to the client now, and counts it if so. Otherwise the delivery is appended to the waiting ones.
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

// count counts a delivery towards the limit, unless it needs no acknowledgement or there is no limit.
func (g *globalPrefetch) count(t door.Token, noAck bool) {
	if noAck || g.limit == 0 {
		return
	}
	if g.unsettled == nil {
		g.unsettled = map[door.Token]bool{}
	}
	g.unsettled[t] = true
}

// settled stops counting deliveries that the client has settled.
func (g *globalPrefetch) settled(tokens []door.Token) {
	if g.limit > 0 {
		for _, t := range tokens {
			delete(g.unsettled, t)
		}
	}
}

// drop removes and returns the waiting deliveries from one queue, for one consumer or for all if tag is empty. from is the Token.Ref of
// that queue's deliveries. The client will not see them.
func (g *globalPrefetch) drop(from any, tag string) (dropped []door.Delivery) {
	g.waiting = slices.DeleteFunc(g.waiting, func(d heldDelivery) bool {
		otherConsumer := tag != "" && d.ConsumerTag != tag
		if d.Token.Ref != from || otherConsumer {
			return false
		}
		dropped = append(dropped, d.Delivery)
		d.parked.Release()
		return true
	})
	return dropped
}

// set changes the limit. Deliveries that went out while there was no limit do not count, as in RabbitMQ.
func (g *globalPrefetch) set(limit int) {
	g.limit = limit
	if limit == 0 {
		g.unsettled = nil
	}
}

// close drops the waiting deliveries. Their queues have already taken them back, or no longer exist.
func (g *globalPrefetch) close() {
	if g.stopLoading != nil {
		g.stopLoading()
	}
	for _, d := range g.waiting {
		d.parked.Release()
	}
	g.waiting = nil
}

// deliverWaiting delivers as many waiting messages as the channel's prefetch limit allows now. It is called under mu.
func (c *channel) deliverWaiting() {
	g := &c.global
	for len(g.waiting) > 0 && g.hasRoom() {
		s := g.waiting[0].parked.Get()
		if s == nil {
			c.loadWaiting()
			return
		}
		c.deliverOldestWaiting(s)
	}
}

// deliverOldestWaiting hands the oldest waiting delivery to the client, and releases s, which holds its message. It is called under mu.
func (c *channel) deliverOldestWaiting(s *outgoing.SharedMessage) {
	g := &c.global
	d := g.waiting[0]
	g.waiting[0], g.waiting = heldDelivery{}, g.waiting[1:]
	g.count(d.Token, d.noAck)
	d.Message = s.Message
	c.sink.Deliver([]door.Delivery{d.Delivery})
	d.parked.Release()
	s.Release()
}

// loadWaiting starts a goroutine that reads the oldest waiting message back from the spool and then resumes the deliveries, unless
// one is running. A message that cannot be read fails the channel. It is called under mu.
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
			c.deliverOldestWaiting(s)
		} else {
			s.Release()
		}
		c.deliverWaiting()
	})
}

// dropWaitingDeliveries drops the waiting deliveries of a closing channel, and waits for the goroutine of loadWaiting. It is called after the
// queues have forgotten the channel.
func (c *channel) dropWaitingDeliveries() {
	c.mu.Lock()
	c.global.close()
	c.mu.Unlock()
	c.loading.Wait()
}
