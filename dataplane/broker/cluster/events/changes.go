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
		publish("queue.created", ofQueue(c.Queue, c.Author)...)
	case state.QueueChanged:
		publishQueueChange(c.OldQueue, c.Queue, publish)
	case state.QueueDeleted:
		publish("queue.deleted", ofQueue(c.OldQueue, c.Author)...)
	case state.ExchangeCreated:
		publish("exchange.created", ofExchange(c.Exchange, c.Author)...)
	case state.ExchangeDeleted:
		publish("exchange.deleted", ofExchange(c.Exchange, c.Author)...)
	case state.BindingAdded:
		publish("binding.created", ofBinding(c.Binding, c.Author)...)
	case state.BindingRemoved:
		publish("binding.deleted", ofBinding(c.Binding, c.Author)...)
	case state.PoliciesChanged:
		publish("policies.changed", "vhost", c.Vhost)
	case state.VhostCreated:
		publish("vhost.created", "name", c.Vhost, authorField, authorOf(c.Author))
	case state.VhostDeleted:
		publish("vhost.deleted", "name", c.Vhost, authorField, authorOf(c.Author))
	case state.UsersChanged:
		if c.User != "" { // only a deletion names its user
			publish("user.deleted", "name", c.User, authorField, authorOf(c.Author))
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
