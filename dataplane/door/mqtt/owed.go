package mqtt

import (
	"context"
	"maps"
	"slices"

	"warren/dataplane/door"
	"warren/dataplane/door/outgoing"
)

// This file tracks the retained messages that a persistent session is still "owed". Retained messages pass through no queue that could
// redeliver them. A client that subscribes, loses its connection before they arrive, and resumes its session does not subscribe again, and
// would never get them. So the session has marks: bindings that route nothing, and name the subscriptions whose retained messages the
// client has not acknowledged (docs/design/mqtt.md, Retained messages that are owed).

// keysPerMark keeps a mark well within the limit of a binding's arguments.
const keysPerMark = 128

// owedKeys returns the keys of the subscriptions that a mark names, or nil if the binding is no such mark.
func owedKeys(b door.Binding) (keys []string) {
	all, _ := b.Arguments[argumentRetained].([]any)
	for _, one := range all {
		if key, isText := one.(string); isText && b.RoutingKey == markKey {
			keys = append(keys, key)
		}
	}
	return keys
}

// needsAcks reports whether the run, the retained messages that one subscription has yet to receive, may contain a message that is sent
// with QoS 1 or 2. Pages that have not been fetched yet may contain one.
func (r *retainedRun) needsAcks() bool {
	return r.subscription.qos > 0 && (!r.last || slices.ContainsFunc(r.page, func(p *outgoing.ParkedMessage) bool {
		shared := p.Get()
		if shared == nil {
			return true
		}
		defer shared.Release()
		return new(extras).qos(&shared.Message) > 0
	}))
}

// owedBy returns the keys of the subscriptions whose runs need acknowledgements.
func owedBy(runs []retainedRun) map[string]bool {
	keys := map[string]bool{}
	for i := range runs {
		if runs[i].needsAcks() {
			keys[runs[i].subscription.key] = true
		}
	}
	return keys
}

// owed returns the keys of the subscriptions whose retained messages are not all acknowledged. It locks the outbox.
func (o *outbox) owed() map[string]bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	keys := owedBy(o.retained)
	for _, key := range o.flights.retained {
		keys[key] = true
	}
	return keys
}

func (o *outbox) owesNothing() bool { return len(o.retained) == 0 && len(o.flights.retained) == 0 }

// markOwed adds marks for the keys that have none yet. It removes the already marked keys from the set.
func (c *conn) markOwed(ctx context.Context, keys map[string]bool) error {
	s := &c.session
	// Only a persistent session has marks. They are bound to queues[1], its queue for QoS 1 and 2.
	if len(keys) == 0 || s.expiry == 0 || s.queues[1] == nil || !c.device.RoutesByTopic(c.cfg.Exchange) {
		return nil
	}
	for _, mark := range s.owed {
		for _, key := range owedKeys(mark) {
			delete(keys, key)
		}
	}
	for some := range slices.Chunk(slices.Sorted(maps.Keys(keys)), keysPerMark) {
		var list []any
		for _, key := range some {
			list = append(list, key)
		}
		mark := door.Binding{
			Source: c.cfg.Exchange, Destination: s.queues[1].queue, RoutingKey: markKey, Arguments: door.Table{argumentRetained: list},
		}
		if err := c.device.Mark(ctx, mark, true); err != nil { // true adds the mark
			return err
		}
		s.owed = append(s.owed, mark)
	}
	return nil
}

// updateOwed makes the marks name exactly the subscriptions that are still owed messages. It removes outdated marks last, so that a crash
// loses nothing.
func (c *conn) updateOwed() {
	keys := c.out.owed()
	var outdated []door.Binding
	c.session.owed = slices.DeleteFunc(c.session.owed, func(mark door.Binding) bool {
		// A mark is outdated as soon as one of its subscriptions is owed nothing. markOwed marks its other subscriptions anew.
		paid := slices.ContainsFunc(owedKeys(mark), func(key string) bool { return !keys[key] })
		if paid {
			outdated = append(outdated, mark)
		}
		return paid
	})
	ctx, cancel := c.cleanupContext()
	defer cancel()
	err := c.markOwed(ctx, keys)
	for _, mark := range outdated {
		if err == nil {
			err = c.device.Mark(ctx, mark, false) // false removes the mark
		}
	}
	if err != nil {
		c.client.Log.Info("session cannot note which retained messages were acknowledged", "client_id", c.id, "reason", err)
	}
}

// clearOwedMarksIfAcked removes the marks once all retained messages are acknowledged. It is called after each packet.
func (c *conn) clearOwedMarksIfAcked() {
	if len(c.session.owed) == 0 || !c.out.check((*outbox).owesNothing) {
		return
	}
	c.flush()
	_ = onFreshStack(func() error { c.updateOwed(); return nil }) // so that the reader's stack stays small
}

// resumeOwed sends the retained messages of the marked subscriptions again, before all other messages.
func (c *conn) resumeOwed() {
	o := &c.out
	for _, mark := range c.session.owed {
		for _, key := range owedKeys(mark) {
			if s, _ := o.subscription(key); s != nil {
				o.update(func() {
					o.dropRetained(key)
					o.retained = append(o.retained, retainedRun{subscription: s})
				})
			}
		}
	}
}
