package mqttsession

import (
	"context"

	"warren/metadata/state"
)

// An MQTT subscription is a binding, which an operator or an AMQP client can remove, for example by deleting its exchange. The subscriber
// would then receive nothing without noticing. This file closes its connection, so that the client connects and subscribes again.

// subscription identifies a binding. queue is "" if the binding belongs to this node's hub, which feeds the subscribers with QoS 0.
type subscription struct{ vhost, exchange, queue, key string }

// SubscriptionRemoved closes the connections that rely on a binding which somebody else has removed. It does not wait. Removals are
// collected and checked together, because deleting an exchange removes all its bindings at once.
func (s *Service) SubscriptionRemoved(b *state.Binding) {
	one := subscription{b.Vhost, b.Source, b.Destination, b.RoutingKey}
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.hubs[hubKey{b.Vhost, b.Source}]; h != nil && h.queue == one.queue {
		one.queue = ""
	}
	if s.removed == nil {
		s.removed = map[subscription]bool{}
		s.cfg.Go(s.checkRemovedSubscriptions)
	}
	s.removed[one] = true
}

// checkRemovedSubscriptions has every connection check its subscriptions against the collected removals.
func (s *Service) checkRemovedSubscriptions() {
	s.mu.Lock()
	removed := s.removed
	s.removed = nil
	var connected []*Device
	for _, devices := range s.claims.of {
		connected = append(connected, devices...)
	}
	s.mu.Unlock()
	for _, d := range connected {
		d.sink.CheckSubscriptions(func(exchange, queue, key string) bool { return removed[subscription{d.id.VHost, exchange, queue, key}] })
	}
}

// ClearIncomplete implements door.Device. It clears state.Queue.Incomplete, which says that the queue's session has lost a subscription and that its
// client has not been told yet.
func (d *Device) ClearIncomplete(ctx context.Context, queue string) error {
	q, exists := d.service.cfg.Routes.Queue(d.id.VHost, queue)
	if !exists {
		return nil
	}
	return d.session.Propose(ctx, &state.MendSession{Queue: q.ID})
}
