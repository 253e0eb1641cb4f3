package mqtt

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/mqtt/packet"
)

// shortestExpiry is the queue expiry of a resumed session that ends with its connection. It matters only if the node dies, because the
// connection otherwise deletes the queues.
const shortestExpiry = time.Second

// session is the reader's state of the client's MQTT session. The session's messages wait in up to two queues, whose bindings are its
// subscriptions. Its QoS 2 state and its will are stored through door.Device. A mark is a binding that routes nothing, and only records a
// fact about the session. To take a session over is to close the client's older connections on all nodes (door.Device.Claim), because MQTT
// allows only one connection for each client identifier.
type session struct {
	expiry uint32 // seconds for which the session outlasts the connection, or Forever
	// persistent is set if the session's queues and state are replicated. That includes a resumed session, even if its expiry is now 0.
	persistent      bool
	queues          [2]*source // for QoS 0 and for higher QoS; nil if that queue does not exist
	takeoverPending bool       // an unresponsive node may still have an older connection of the client
	storedQueueless bool       // storeQueuelessSession has run
	sentSubscribe   bool       // the client has sent a SUBSCRIBE
	incomplete      [2]bool    // by QoS: the queue has lost a subscription, which the CONNACK has reported
	// owed holds the marks for retained messages that the client has not acknowledged.
	owed []door.Binding
}

// lifetime returns the session's expiry in the form that door.Device expects.
func (s *session) lifetime() time.Duration {
	if s.expiry == Forever {
		return door.NeverExpires
	}
	return time.Duration(s.expiry) * time.Second
}

// queueExpiry returns the expiry for the session's queues, where 0 means never.
func (s *session) queueExpiry() time.Duration {
	if s.expiry == Forever {
		return 0
	}
	return max(s.lifetime(), shortestExpiry)
}

func (s *session) hasQueues() bool { return s.queues != [2]*source{} }

func (c *conn) checkQueueAccess(permission, name string) error {
	return c.device.May(door.PermissionQuery{Kind: door.KindQueue, Permission: permission, Name: name})
}

// beginSession takes the client's session over from any other connection, and resumes or discards it. clean is the CONNECT's Clean Start
// flag, and present the CONNACK's Session Present flag. A client without a will and without stored state does not wait for unresponsive
// nodes; see finishPendingTakeover.
func (c *conn) beginSession(clean, hasWill bool) (present bool, err error) {
	hasQueues, err := c.checkTakeover(clean)
	if err != nil {
		return false, err
	}
	mayDisplace := c.checkOtherUser
	if hasQueues { // checkTakeover has already checked the permissions on the queues
		mayDisplace = func() error { return nil }
	}
	// Claim closes the client's other connections in the cluster. complete is false if Claim has not waited for unresponsive nodes.
	complete, err := c.device.Claim(c.ctx, func() bool { return !hasWill && !c.hasStoredQueues() }, mayDisplace)
	if err != nil {
		return false, err
	}
	if complete {
		return c.resumeOrDiscardSession(clean)
	}
	c.session.takeoverPending, c.session.persistent = true, c.session.expiry > 0
	c.out.resume(c.session.persistent, nil)
	return false, nil
}

// hasStoredQueues reports whether the client has a session queue, or RabbitMQ's queue for a delayed will.
func (c *conn) hasStoredQueues() bool {
	return slices.ContainsFunc([]string{SessionQueue(c.id, 0), SessionQueue(c.id, 1), WillPrefix + c.id}, func(name string) bool {
		_, exists := c.device.SessionQueue(name)
		return exists
	})
}

// finishPendingTakeover finishes a takeover that beginSession has left open. It runs before each packet, but waits only before those that an older
// connection on an unresponsive node could disturb: subscriptions and changes of stored state. The client has been told that it has no
// session, so any state that the older connection has left meanwhile is discarded.
func (c *conn) finishPendingTakeover(p *packet.Packet) error {
	stores := c.session.persistent && (p.Type == packet.PubRel || p.Type == packet.Publish && p.QoS == 2)
	// A pending takeover is finished if this packet needs it, or if all nodes have answered by now (Claimed), so that there is no wait.
	if !c.session.takeoverPending || p.Type != packet.Subscribe && !stores && !c.device.Claimed() {
		return nil
	}
	c.flush()
	err := c.device.AwaitClaim(c.ctx)
	if err == nil {
		c.session.takeoverPending = false
		_, err = c.resumeOrDiscardSession(true)
	}
	if err != nil {
		return c.toMQTTError(err)
	}
	return nil
}

// resumeOrDiscardSession resumes or discards the session that earlier connections have left. present is the CONNACK's Session Present flag.
func (c *conn) resumeOrDiscardSession(clean bool) (present bool, err error) {
	if _, err := c.checkTakeover(clean); err != nil { // checked again, because this node now knows all of the session's queues
		return false, err
	}
	if err := c.device.Discard(c.ctx, WillPrefix+c.id); err != nil { // the client is back in time, so RabbitMQ's delayed will is cancelled
		return false, err
	}
	// LoadState loads the session's stored state, such as its unfinished QoS 2 handshakes.
	memory, err := c.device.LoadState(c.ctx, clean, c.checkOtherUser)
	if err != nil {
		return false, err
	}
	var kept [2]*door.SessionQueue
	for qos := range byte(len(kept)) {
		name := SessionQueue(c.id, qos)
		switch q, exists := c.device.SessionQueue(name); {
		case exists && (clean || q.Exclusive):
			if err := c.device.Discard(c.ctx, name); err != nil {
				return false, err
			}
		case exists:
			kept[qos], present, c.session.incomplete[qos] = &q, true, q.Incomplete
		}
	}
	// A session that has lost a queue or a binding must not be reported as present, or its client would not subscribe again. Its remaining
	// parts are kept. A session without queues is present only if it is stored (memory.Known) and had no queues to lose (memory.Subscribed
	// is false).
	resumed := present
	present = present && c.isSessionIntact(kept) || !present && !clean && memory.Known && !memory.Subscribed
	if memory.Known && !present {
		c.device.DeleteState()
		memory.Sent = nil
	}
	c.session.persistent = present || resumed || c.session.expiry > 0
	c.device.Describe(c.session.lifetime(), kept != [2]*door.SessionQueue{})
	c.out.resume(c.session.persistent, memory.Sent)
	for qos, q := range kept {
		if q != nil && err == nil {
			err = c.resumeQueue(byte(qos), q.Bindings)
		}
	}
	c.resumeOwed()
	return present, err
}

// storeQueuelessSession stores a persistent session that has no queues, so that its next CONNECT finds it present. Otherwise the client would
// drop its unacknowledged messages. It runs at the first PUBLISH or PINGREQ, or at the connection's end, and so costs nothing for a client
// that subscribes first.
func (c *conn) storeQueuelessSession() {
	s := &c.session
	if s.storedQueueless || s.takeoverPending || s.expiry == 0 || s.hasQueues() {
		return
	}
	s.storedQueueless = true
	// A user who may not publish must not trigger the creation of the session store.
	if c.device.May(door.PermissionQuery{Kind: door.KindExchange, Permission: "write", Name: c.cfg.Exchange}) == nil {
		c.device.RecordSession(c.ctx)
	}
}

// isSessionIntact reports whether a session still has all its bindings, and all queues that its marks name. Each queue expires separately, and a
// failover restarts the expiry of some.
func (c *conn) isSessionIntact(kept [2]*door.SessionQueue) bool {
	for qos, q := range kept {
		if q == nil {
			continue
		}
		if q.Incomplete {
			return false
		}
		for _, b := range q.Bindings {
			if marksPair(b.RoutingKey, b.Arguments) && kept[1-qos] == nil {
				return false
			}
			if shared, marks := b.Arguments[argumentShared].(string); marks && b.RoutingKey == markKey {
				if _, exists := c.device.SessionQueue(sharedQueue(shared)); !exists {
					return false
				}
			}
		}
	}
	return true
}

// clearIncompleteFlags clears the queues' incomplete flags after a successful SUBSCRIBE. Until then, each CONNACK tells the client to subscribe
// again.
func (c *conn) clearIncompleteFlags() error {
	for qos, incomplete := range c.session.incomplete {
		if !incomplete {
			continue
		}
		if err := c.device.ClearIncomplete(c.ctx, SessionQueue(c.id, byte(qos))); err != nil {
			return c.toMQTTError(err)
		}
		c.session.incomplete[qos] = false
	}
	return nil
}

// markPair adds or removes the mark on one of the session's queues which says that the other queue exists. By that mark, isSessionIntact
// notices when only one of the two has expired.
func (c *conn) markPair(qos byte, paired bool) error {
	b := door.Binding{
		Source: c.cfg.Exchange, Destination: SessionQueue(c.id, qos), RoutingKey: markKey, Arguments: door.Table{argumentPaired: true},
	}
	return c.device.Mark(c.ctx, b, paired)
}

// checkOtherUser refuses a user who may not take over another user's connection, or session without queues. It requires the permissions for the
// session's queue, because the new user then owns the session and can end it.
func (c *conn) checkOtherUser() error {
	name := SessionQueue(c.id, 1)
	return cmp.Or(c.checkQueueAccess("read", name), c.checkQueueAccess("configure", name))
}

// checkTakeover refuses a user who may not resume or end the session, before the existing connection is disturbed. It reports whether the
// session has queues, without which there is nothing to check.
func (c *conn) checkTakeover(clean bool) (hasQueues bool, _ error) {
	for qos := range byte(2) {
		name := SessionQueue(c.id, qos)
		q, exists := c.device.SessionQueue(name)
		if !exists {
			continue
		}
		hasQueues = true
		if !clean {
			if err := c.checkQueueAccess("read", name); err != nil {
				return true, err
			}
		}
		// Deleting the queue or shortening its expiry needs the configure permission.
		if clean || q.Exclusive || q.ExpiresLaterThan(c.session.queueExpiry()) || c.session.expiry == 0 {
			if err := c.checkQueueAccess("configure", name); err != nil {
				return true, err
			}
		}
	}
	return hasQueues, nil
}

// resumeQueue consumes from a queue of a resumed session, and restores the subscriptions from its bindings.
func (c *conn) resumeQueue(qos byte, bindings []door.Binding) error {
	from := &source{queue: SessionQueue(c.id, qos), qos: qos, own: true}
	if err := c.consume(from); err != nil {
		return err
	}
	c.session.queues[qos] = from
	// The queue exists, so EnsureQueue only sets its expiry, and the argument for a quorum queue does not matter.
	if err := c.device.EnsureQueue(c.ctx, from.queue, false, c.session.queueExpiry()); err != nil {
		return err
	}
	for _, b := range bindings {
		if b.Source != c.cfg.Exchange {
			continue
		}
		// A binding is a mark for owed retained messages, the mark that the other queue exists, the mark of a shared subscription, or an
		// ordinary subscription.
		if owedKeys(b) != nil {
			c.session.owed = append(c.session.owed, b)
			continue
		}
		if marksPair(b.RoutingKey, b.Arguments) {
			if err := c.unpairIfAlone(qos); err != nil {
				return err
			}
			continue
		}
		s := &subscription{key: b.RoutingKey, options: optionsOf(b.Arguments, qos), from: from, arguments: b.Arguments}
		if shared, marks := b.Arguments[argumentShared].(string); marks && b.RoutingKey == markKey {
			if err := c.resumeShared(s, shared); err != nil {
				return err
			}
		}
		if err := c.replaceSubscription(s); err != nil { // a node that died during a SUBSCRIBE may have left two bindings
			return err
		}
	}
	return nil
}

// unpairIfAlone removes the mark of a second queue that no longer exists. The client is being told to subscribe again, so the session
// counts as complete afterwards.
func (c *conn) unpairIfAlone(qos byte) error {
	if _, exists := c.device.SessionQueue(SessionQueue(c.id, 1-qos)); exists {
		return nil
	}
	return c.markPair(qos, false)
}

// consume starts a consumer on a queue, with the queue's name as its tag.
func (c *conn) consume(from *source) error {
	c.out.addSource(from)
	return c.flushAndCall(func(ch *door.Channel) error {
		return ch.Consume(c.ctx, door.Consume{Queue: from.queue, Tag: from.queue, NoAck: from.qos == 0, Prefetch: c.out.prefetch()}, c.out.numSources()-1)
	})
}

// ownQueue returns the session's queue for a QoS, and creates it if necessary.
func (c *conn) ownQueue(qos byte) (*source, error) {
	qos = min(qos, 1)
	if from := c.session.queues[qos]; from != nil {
		return from, nil
	}
	from := &source{queue: SessionQueue(c.id, qos), qos: qos, own: true}
	var err error
	if c.session.persistent {
		err = c.device.EnsureQueue(c.ctx, from.queue, c.cfg.Quorum && qos > 0, c.session.queueExpiry())
		// other exchange types may refuse the mark's binding key
		if err == nil && c.session.queues[1-qos] != nil && c.device.RoutesByTopic(c.cfg.Exchange) {
			err = cmp.Or(c.markPair(0, true), c.markPair(1, true))
		}
	} else {
		err = c.flushAndCall(func(ch *door.Channel) error {
			classic := door.Table{"x-queue-type": "classic"}
			queue := door.QueueDeclare{Name: from.queue, Durable: true, Exclusive: true, Arguments: classic}
			_, err := ch.QueueDeclare(door.BindingFollows(c.ctx), queue)
			return err
		})
	}
	if err != nil {
		return nil, err
	}
	c.session.queues[qos] = from
	c.device.Describe(c.session.lifetime(), true)
	return from, c.consume(from)
}

// cleanupContext returns a context for clean-up that must run although the connection is ending. It ends after CloseTimeout.
func (c *conn) cleanupContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(c.ctx), c.client.Limits().CloseTimeout)
}

// changeExpiry applies the session expiry that a DISCONNECT sets.
func (c *conn) changeExpiry(seconds uint32) (err error) {
	s := &c.session
	if s.expiry == 0 && seconds > 0 {
		c.client.Log.Warn("session expiry in DISCONNECT has no effect", "client_id", c.id, "reason", "the CONNECT had none")
		return nil
	}
	for _, from := range s.queues {
		if from != nil && seconds < s.expiry {
			if err := c.checkQueueAccess("configure", from.queue); err != nil {
				return err
			}
		}
	}
	s.expiry = seconds
	c.device.Describe(s.lifetime(), s.hasQueues())
	ctx, cancel := c.cleanupContext()
	defer cancel()
	for _, from := range s.queues {
		if from != nil && seconds > 0 {
			err = errors.Join(err, c.device.EnsureQueue(ctx, from.queue, c.cfg.Quorum && from.qos > 0, s.queueExpiry()))
		}
	}
	for _, queue := range c.out.sharedQueues() {
		err = errors.Join(err, c.ensureGroupQueue(ctx, queue))
	}
	return err
}

// endSession closes the channel, the door's session and the device. The device, which holds the claim to the client identifier, closes
// last, so that the next connection finds a consistent state.
func (c *conn) endSession() {
	if c.open && !c.session.sentSubscribe { // after a failed SUBSCRIBE, the next CONNACK must say that no session is present
		c.storeQueuelessSession()
	}
	if c.channel != nil {
		c.settle(c.out.takeSettlements()...)
		c.flush()
		c.sendWill()
		c.awaitSettled()
		c.calls.Lock()
		c.channelClosed = true
		c.channel.Close()
		c.calls.Unlock()
		c.deleteEndedQueues()
	}
	if c.open && c.session.expiry > 0 {
		c.updateOwed()
	}
	c.client.Close()
	if c.device != nil {
		c.device.Close()
	}
}

// settledWait is how long a closing connection waits until its last QoS 2 acknowledgements are safe, so that it can delete their stored
// state.
const settledWait = 200 * time.Millisecond

// awaitSettled waits, for at most settledWait, until the queues can no longer redeliver the acknowledged QoS 2 messages.
func (c *conn) awaitSettled() {
	late := time.NewTimer(settledWait)
	defer late.Stop()
	for !c.out.check((*outbox).allSettled) {
		select {
		case <-c.out.changed:
		case <-late.C:
			return
		}
	}
}

// deleteEndedQueues deletes the queues of a resumed session that ends with its connection.
func (c *conn) deleteEndedQueues() {
	if !c.open || !c.session.persistent || c.session.expiry > 0 {
		return
	}
	ctx, cancel := c.cleanupContext()
	defer cancel()
	for _, from := range c.session.queues {
		if from == nil {
			continue
		}
		if err := c.device.Discard(ctx, from.queue); err != nil {
			c.client.Log.Info("queue of an ended session is left to expire", "queue", from.queue, "reason", err)
		}
	}
}
