package mqtt

import (
	"context"
	"maps"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/mqtt/packet"
)

// This file implements shared subscriptions, whose members consume from one queue. A member with a persistent session records its
// membership in a mark, a binding to its own queue that routes nothing. The group's queue lives at least as long as that session.

// groupExpiry is how long the queue of a group of clean sessions outlasts its last member: long enough for a failover.
const groupExpiry = 10 * time.Second

// subscribeShared sets up the shared subscription s. old is the subscription that it replaces, or nil.
func (c *conn) subscribeShared(s, old *subscription) error {
	if !c.device.RoutesByTopic(c.cfg.Exchange) {
		return packet.Errorf(packet.NoSharing, "shared subscriptions need a topic exchange as mqtt.exchange")
	}
	// An unfinished delivery goes to another member, so QoS 2 cannot be promised. No Local is ignored, because a message that its publisher
	// skipped would reach no other member.
	s.qos, s.noLocal = min(s.qos, 1), false
	if old != nil {
		s.from = old.from // keep consuming from the group's queue
	}
	if err := c.joinGroup(s); err != nil || !c.session.persistent {
		return err
	}
	// The mark's arguments record the group and the subscription's options. The mark is bound to the session's queue for QoS 1, which is
	// created if necessary.
	s.arguments = door.Table{argumentShared: s.shared}
	maps.Copy(s.arguments, s.table(1))
	if _, err := c.ownQueue(1); err != nil {
		return err
	}
	return c.mark(s, true)
}

// resumeShared restores a shared subscription from its mark.
func (c *conn) resumeShared(s *subscription, filter string) error {
	if err := c.parseFilter(s, filter); err != nil {
		return err
	}
	s.from, s.qos = nil, min(s.qos, 1)
	if old, _ := c.out.subscription(s.name()); old != nil {
		s.from = old.from
	}
	return c.joinGroup(s)
}

// joinGroup creates and binds the queue of a shared subscription, and consumes from it unless the connection already does.
func (c *conn) joinGroup(s *subscription) error {
	name := sharedQueue(s.shared)
	_, exists := c.device.SessionQueue(name)
	if err := c.maySubscribe(name, !exists, s.key); err != nil {
		return err
	}
	if err := c.ensureGroupQueue(c.ctx, name); err != nil {
		return err
	}
	err := c.flushAndCall(func(ch *door.Channel) error {
		return ch.QueueBind(c.ctx, door.Binding{Source: c.cfg.Exchange, Destination: name, RoutingKey: s.key})
	})
	if err != nil || s.from != nil {
		return err
	}
	s.from = &source{queue: name, qos: 1}
	return c.consume(s.from)
}

// ensureGroupQueue makes a group's queue last at least as long as the session. It never shortens the expiry, because other members may need a
// longer one.
func (c *conn) ensureGroupQueue(ctx context.Context, queue string) error {
	expires := c.session.queueExpiry()
	if expires != 0 {
		expires = max(expires, groupExpiry)
	}
	return c.device.EnsureSharedQueue(ctx, queue, c.cfg.Quorum, expires)
}

func (c *conn) markOf(s *subscription) door.Binding {
	return door.Binding{Source: c.cfg.Exchange, Destination: SessionQueue(c.id, 1), RoutingKey: markKey, Arguments: s.arguments}
}

// mark adds or removes the mark of a shared subscription. A subscription of a clean session has no arguments, and no mark.
func (c *conn) mark(s *subscription, on bool) error {
	if s.arguments == nil {
		return nil
	}
	return c.device.Mark(c.ctx, c.markOf(s), on)
}

// leaveGroup ends a shared subscription. It deletes the group's queue after its last member, because the queue would otherwise keep filling
// until it expires.
func (c *conn) leaveGroup(s *subscription) error {
	if err := c.mark(s, false); err != nil {
		return err
	}
	if err := c.flushAndCall(func(ch *door.Channel) error { return ch.Cancel(c.ctx, s.from.queue) }); err != nil {
		return err
	}
	c.out.removeSource(s.from)
	others := door.Binding{Source: c.cfg.Exchange, RoutingKey: markKey, Arguments: door.Table{argumentShared: s.shared}}
	if c.device.HasMark(others) {
		return nil
	}
	// fails while other members are connected, or without the permission; the queue then expires later
	_ = c.flushAndCall(func(ch *door.Channel) error {
		_, err := ch.QueueDelete(c.ctx, door.QueueDelete{Name: s.from.queue, IfUnused: true})
		return err
	})
	return nil
}
