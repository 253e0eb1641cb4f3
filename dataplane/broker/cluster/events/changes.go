package events

import (
	"cmp"

	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// queueCounter returns the counter that a change of the metadata increments on the node self. ok is true only if a queue with its master on
// that node was created, deleted or promoted.
func queueCounter(c state.Change, self string) (d info.Operation, ok bool) {
	if q := cmp.Or(c.Queue, c.OldQueue); q == nil || q.Master != self {
		return 0, false
	}
	switch {
	case c.Kind == state.QueueCreated:
		return info.QueueCreated, true
	case c.Kind == state.QueueDeleted:
		return info.QueueDeleted, true
	case c.Kind == state.QueueChanged && c.OldQueue != nil && c.OldQueue.Master != c.Queue.Master:
		return info.QueuePromoted, true
	}
	return 0, false
}

// publishChange publishes the events of a change of the metadata.
func publishChange(c state.Change, publish func(name string, fields ...any)) {
	switch c.Kind {
	case state.NodeChanged:
		publishNodeChange(c.OldNode, c.Node, publish)
	case state.NodeForgotten:
		publish("node.deleted", "node", c.OldNode.Name)
	case state.QueueCreated:
		publish("queue.created", "name", c.Queue.Name, "vhost", c.Queue.Vhost, "durable", c.Queue.Durable,
			"auto_delete", c.Queue.AutoDelete, "exclusive", c.Queue.Exclusive, "type", c.Queue.DeclaredType().String(), "node", c.Queue.Master)
	case state.QueueChanged:
		publishQueueChange(c.OldQueue, c.Queue, publish)
	case state.QueueDeleted:
		publish("queue.deleted", "name", c.OldQueue.Name, "vhost", c.OldQueue.Vhost)
	case state.ExchangeCreated, state.ExchangeDeleted:
		name := "exchange.created"
		if c.Kind == state.ExchangeDeleted {
			name = "exchange.deleted"
		}
		publish(name, "name", c.Exchange.Name, "vhost", c.Exchange.Vhost, "type", c.Exchange.Type, "durable", c.Exchange.Durable)
	case state.BindingAdded, state.BindingRemoved:
		name := "binding.created"
		if c.Kind == state.BindingRemoved {
			name = "binding.deleted"
		}
		publish(name, "source_name", c.Binding.Source, "vhost", c.Binding.Vhost, "destination_name", c.Binding.Destination,
			"destination_kind", string(c.Binding.Kind), "routing_key", c.Binding.RoutingKey)
	case state.PoliciesChanged:
		publish("policies.changed", "vhost", c.Vhost)
	case state.VhostCreated:
		publish("vhost.created", "name", c.Vhost)
	case state.VhostDeleted:
		publish("vhost.deleted", "name", c.Vhost)
	case state.UsersChanged:
		if c.User != "" { // only a deletion names its user
			publish("user.deleted", "name", c.User)
		} else {
			publish("users.changed")
		}
	}
}

func publishNodeChange(old, now *state.Node, publish func(string, ...any)) {
	switch {
	case now.Status.Up() && (old == nil || !old.Status.Up() || old.Incarnation != now.Incarnation):
		publish("node.up", "node", now.Name)
	case old != nil && old.Status.Up() && !now.Status.Up():
		publish("node.down", "node", now.Name)
	case old != nil && old.Status != now.Status:
		publish("node."+now.Status.String(), "node", now.Name)
	}
}

func publishQueueChange(old, now *state.Queue, publish func(string, ...any)) {
	if old == nil {
		return
	}
	switch {
	case old.Status != now.Status:
		publish("queue."+now.Status.String(), "name", now.Name, "vhost", now.Vhost, "node", now.Master)
	case old.Master != now.Master:
		publish("queue.promoted", "name", now.Name, "vhost", now.Vhost, "node", now.Master, "was", old.Master)
	case old.Policy != now.Policy:
		publish("queue.policy.updated", "name", now.Name, "vhost", now.Vhost, "policy", now.Policy)
	}
	for _, m := range now.Members {
		was, known := old.Member(m.Node)
		switch {
		case !known && m.Node != now.Master:
			publish("queue.mirror.added", "name", now.Name, "vhost", now.Vhost, "node", m.Node)
		case known && m.Synchronised && !was.Synchronised && m.Node != now.Master:
			publish("queue.mirror.synchronised", "name", now.Name, "vhost", now.Vhost, "node", m.Node)
		}
	}
}
