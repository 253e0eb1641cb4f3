package mqtt

import (
	"maps"
	"reflect"

	"warren/dataplane/door"
	"warren/dataplane/door/mqtt/packet"
)

// subscribe handles a SUBSCRIBE. It pauses all deliveries until the SUBACK and the retained messages are sent. As in RabbitMQ, a refusal
// closes the connection. The exception is a filter that only Warren finds invalid.
func (c *conn) subscribe(p *packet.Packet) (failure error) {
	c.flush()
	c.out.pause()
	c.session.sentSubscribe = true
	answer := packet.Packet{Type: packet.SubAck, ID: p.ID}
	var retained []*subscription
	someNew := false
	for _, f := range p.Filters {
		var s *subscription
		var isNew bool
		if failure == nil {
			s, isNew, failure = c.subscribeTo(f, p.Properties.Number(packet.SubscriptionID, 0))
		}
		if failure != nil {
			reason := c.toMQTTError(failure).Reason
			answer.Reasons = append(answer.Reasons, reason)
			if reason == packet.InvalidFilter {
				c.client.Log.Warn("subscription refused", "client_id", c.id, "error", failure)
				failure = nil
			}
			continue
		}
		answer.Reasons = append(answer.Reasons, packet.Reason(s.qos))
		// Retained messages go only to unshared subscriptions with a binding key, as their option Retain Handling asks.
		if s.shared == "" && s.key != "" && (f.RetainHandling == packet.RetainedAlways || f.RetainHandling == packet.RetainedIfNew && isNew) {
			retained, someNew = append(retained, s), someNew || isNew
		}
	}
	if failure != nil {
		c.out.send(&answer)
		return c.toMQTTError(failure)
	}
	if err := c.clearIncompleteFlags(); err != nil { // from now on, no CONNACK tells the client to subscribe again
		return err
	}
	// A run holds the retained messages that one subscription has yet to receive.
	runs := c.readRetained(retained, someNew)
	// A mark is a binding that names the subscriptions whose retained messages the client has not acknowledged (owed.go). Many clients
	// subscribe again at each connect. Their queues have already received these messages, so a repeated subscription needs no write of a
	// mark.
	if someNew {
		if err := c.markOwed(c.ctx, owedBy(runs)); err != nil {
			releaseRuns(runs)
			return c.toMQTTError(err)
		}
	}
	c.out.sendSubAck(&answer, runs)
	return nil
}

// blockMatchingPublishes makes matching publishes on this node wait for these subscriptions, until done is called. It must run before anything that
// blocks, because the client's next PUBLISH, on another connection, may be only microseconds behind.
func (c *conn) blockMatchingPublishes(filters []packet.Filter) (done func()) {
	var ends []func()
	for _, f := range filters {
		if s := (subscription{}); c.parseFilter(&s, f.Text) == nil {
			ends = append(ends, c.device.Subscribing(s.key))
		}
	}
	return func() {
		for _, end := range ends {
			end()
		}
	}
}

// readAheadBytes is how many bytes of retained messages a SUBSCRIBE reads itself. The writer fetches the rest.
const readAheadBytes = 1 << 20

// readRetained is like firstPages, but for a new subscription it first waits until the retained messages in transit are stored. The read
// must not overlap that wait, or it could miss a message that is stored after the read and before its node is asked.
func (c *conn) readRetained(subscriptions []*subscription, someNew bool) []retainedRun {
	if someNew {
		c.device.AwaitRetained(c.ctx)
	}
	return c.firstPages(subscriptions)
}

func releaseRuns(runs []retainedRun) {
	for _, run := range runs {
		releaseAll(run.page)
	}
}

// firstPages reads the first retained messages of each subscription before the SUBACK is sent. Otherwise a message that is published after
// the SUBACK would arrive twice, as a retained and as a live message.
func (c *conn) firstPages(subscriptions []*subscription) (runs []retainedRun) {
	room := readAheadBytes
	for _, s := range subscriptions {
		run := retainedRun{subscription: s}
		if room > 0 {
			page, next, err := c.device.Retained(c.ctx, s.key, "", false)
			if err != nil { // the writer retries, and then waits for memory or closes the connection with the error
				room = 0
			} else {
				run = retainedRun{s, page, next, next == ""}
			}
		}
		for _, k := range run.page {
			room -= int(k.Bytes())
		}
		runs = append(runs, run)
	}
	return runs
}

// subscribeTo sets up the subscription for one filter of a SUBSCRIBE. id is the subscription identifier, or 0.
func (c *conn) subscribeTo(f packet.Filter, id uint32) (s *subscription, isNew bool, err error) {
	// A client that is a broker (bridge) always gets No Local and Retain As Published.
	s = &subscription{options: options{
		qos: f.QoS, noLocal: f.NoLocal || c.bridge, retainAsPublished: f.RetainAsPublished || c.bridge, id: id,
	}}
	if err := c.parseFilter(s, f.Text); err != nil {
		return nil, false, err
	}
	old, count := c.out.subscription(s.name())
	if old == nil && count >= maxSubscriptions {
		return nil, false, packet.Errorf(packet.QuotaExceeded, "the session has %d subscriptions, which is the limit", count)
	}
	if s.shared != "" {
		err = c.subscribeShared(s, old)
	} else {
		err = c.subscribeUnshared(s)
	}
	if err == nil {
		err = c.replaceSubscription(s)
	}
	return s, old == nil, err
}

// parseFilter sets a subscription's binding key, and its shared filter if any, from a topic filter.
func (c *conn) parseFilter(s *subscription, filter string) (err error) {
	inner, err := sharedFilter(filter)
	switch {
	case err != nil || filter == "":
		return err
	case inner != "":
		s.shared, filter = filter, inner
	}
	s.key, err = c.cfg.FilterKey(filter)
	return err
}

// maySubscribe checks all permissions in advance, so that a refusal leaves no queue behind. A subscription without a queue needs the same
// permissions. declares says that the queue has yet to be declared.
func (c *conn) maySubscribe(queue string, declares bool, key string) error {
	questions := []door.PermissionQuery{
		{Kind: door.KindQueue, Permission: "write", Name: queue}, {Kind: door.KindQueue, Permission: "read", Name: queue},
		{Kind: door.KindExchange, Permission: "read", Name: c.cfg.Exchange},
		{Kind: door.KindTopic, Permission: "read", Name: c.cfg.Exchange, RoutingKey: key},
	}
	if declares {
		questions = append(questions, door.PermissionQuery{Kind: door.KindQueue, Permission: "configure", Name: queue})
	}
	for _, q := range questions {
		if err := c.device.May(q); err != nil {
			return err
		}
	}
	return nil
}

// subscribeUnshared sets up a subscription that is not shared. With QoS 0 in a clean session it needs no queue, if the exchange routes by
// topic.
func (c *conn) subscribeUnshared(s *subscription) (err error) {
	queue := SessionQueue(c.id, s.qos)
	if err := c.maySubscribe(queue, c.session.queues[min(s.qos, 1)] == nil, s.key); err != nil {
		return err
	}
	if s.qos == 0 && !c.session.persistent && c.device.RoutesByTopic(c.cfg.Exchange) {
		return c.device.Listen(c.ctx, door.Binding{Source: c.cfg.Exchange, Destination: queue, RoutingKey: s.key})
	}
	if s.from, err = c.ownQueue(s.qos); err != nil {
		return err
	}
	s.arguments = s.table(s.from.qos)
	return c.flushAndCall(func(ch *door.Channel) error { return ch.QueueBind(c.ctx, c.binding(s)) })
}

func (c *conn) binding(s *subscription) door.Binding {
	return door.Binding{Source: c.cfg.Exchange, Destination: s.from.queue, RoutingKey: s.key, Arguments: s.arguments}
}

// replaceSubscription installs a subscription in place of any with the same name. It removes the old binding last, so that no message is missed in
// between.
func (c *conn) replaceSubscription(s *subscription) error {
	old, _ := c.out.subscription(s.name())
	c.out.put(s)
	switch {
	// There is nothing to remove if the new subscription has the same queue (from) and the same binding as the old one.
	case old == nil, old.from == s.from && (s.from == nil || maps.EqualFunc(old.arguments, s.arguments, reflect.DeepEqual)):
		return nil
	case old.shared != "":
		return c.mark(old, false) // removes the mark of the old shared subscription
	}
	return c.unbind(old)
}

func (c *conn) unbind(s *subscription) error {
	if s.from == nil {
		c.device.Unlisten(s.key)
		return nil
	}
	return c.flushAndCall(func(ch *door.Channel) error { return ch.QueueUnbind(c.ctx, c.binding(s)) })
}

func (c *conn) unsubscribe(p *packet.Packet) error {
	c.flush()
	answer := packet.Packet{Type: packet.UnsubAck, ID: p.ID}
	for _, f := range p.Filters {
		reason, err := c.unsubscribeFrom(f.Text)
		if err != nil && c.version < packet.V5 { // before MQTT 5, an UNSUBACK cannot report a failure
			return c.toMQTTError(err)
		}
		if err != nil {
			c.client.Log.Warn("subscription stays", "client_id", c.id, "error", err)
			reason = c.toMQTTError(err).Reason
		}
		answer.Reasons = append(answer.Reasons, reason)
	}
	c.out.send(&answer)
	return nil
}

// unsubscribeFrom ends the subscription with a filter, and returns the reason code for the UNSUBACK.
func (c *conn) unsubscribeFrom(filter string) (reason packet.Reason, err error) {
	var named subscription
	if c.parseFilter(&named, filter) != nil {
		return packet.InvalidFilter, nil
	}
	s, _ := c.out.subscription(named.name())
	switch {
	case s == nil:
		return packet.NoSubscription, nil
	case s.shared != "":
		err = c.leaveGroup(s)
	default:
		err = c.unbind(s)
	}
	if err == nil {
		c.out.remove(s)
	}
	return packet.Success, err
}
