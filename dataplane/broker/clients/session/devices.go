package session

import (
	"context"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/door"
	"warren/metadata/state"
)

// This file has what package mqttsession needs of a session to serve MQTT clients.

// publishForDevice completes the Publish of a retained or deferred message; targets are the queues that it is routed to. A
// deferred message does not go to those queues yet. A retained message also goes to the virtual host's table of retained messages.
func (c *channel) publishForDevice(targets []*queueproxy.Proxy, p *door.Publish) (<-chan struct{}, error) {
	if len(targets) == 0 && p.Mandatory {
		c.meters.unroutable(info.Returned)
		c.sink.Return(door.NoRoute, "NO_ROUTE", p.Message)
	}
	if p.Deferred {
		targets = targets[:0]
		c.queues.NoteDeferredPublish()
	}
	if p.Retain {
		table, exists := c.service.cfg.Routes.Queue(c.vhost, state.RetainedTable)
		if !exists {
			return nil, noQueueError(state.RetainedTable, c.vhost)
		}
		targets = append(targets, c.service.proxy(table))
	}
	if len(targets) == 0 {
		c.Confirm([]uint64{p.Seq}, true)
	} else if wait := c.queues.Publish(targets, p.Seq, p.Message); wait != nil {
		return wait, nil
	}
	return c.service.cfg.Node.Backpressure(), nil // nil, or a channel to wait on while the node slows publishers down
}

// AwaitRetained waits until the retained messages that this node has routed in a virtual host are stored, or until ctx ends.
func (s *Service) AwaitRetained(ctx context.Context, vhost string) {
	// A publisher of a retained message holds the read lock from the routing until the table's proxy has the message. Taking the write lock
	// waits for all such publishers.
	s.retaining.Lock()
	table, exists := s.cfg.Routes.Queue(vhost, state.RetainedTable)
	s.retaining.Unlock()
	if exists {
		s.proxy(table).AwaitPublishes(ctx)
	}
}

// May refuses what the user may not do in the session's virtual host.
func (s *Session) May(q door.PermissionQuery) error {
	if q.Kind == door.KindTopic {
		return s.access.checkTopic(q.Permission, q.Name, q.RoutingKey)
	}
	return s.access.check(q.Permission, state.Kind(q.Kind), q.Name)
}

// CountUnqueued counts deliveries with QoS 0 that reached the client without a queue of its own. They are added to the statistics
// of any one of the session's channels.
func (s *Session) CountUnqueued(deliveries int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.channels {
		c.meters.all.Count(info.DeliveredNoAck, deliveries)
		c.meters.types.Of(info.TypeQoS0).Count(info.DeliveredNoAck, deliveries)
		return
	}
}

// Propose has the cluster execute a metadata command for the connection. A refusal is a *door.Error. The caller must have checked the
// permissions.
func (s *Session) Propose(ctx context.Context, cmd state.Command) error {
	_, err := s.service.cfg.Node.Propose(s.asAuthor(ctx), cmd)
	return refusal(err)
}
