package mqttsession

import (
	"context"
	"reflect"
	"slices"
	"time"

	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/metadata/state"
)

// A persistent MQTT session consists of ordinary queues, whose bindings are the session's subscriptions and whose x-expires is the
// session's expiry. This file declares, inspects and deletes those queues with the permissions of the client's user.

// SessionQueue implements door.Device.
func (d *Device) SessionQueue(name string) (out door.SessionQueue, exists bool) {
	var q *state.Queue
	var bindings []*state.Binding
	d.service.cfg.Node.View(func(s *state.State) {
		q, exists = s.Queue(d.id.VHost, name)
		if exists {
			bindings = s.BindingsTo(d.id.VHost, state.KindQueue, name)
		}
	})
	if !exists {
		return out, false
	}
	out = door.SessionQueue{Exclusive: q.Exclusive, Incomplete: q.Incomplete, Expires: expiryOf(q)}
	for _, b := range bindings {
		args, _ := declare.Arguments(b.Arguments)
		out.Bindings = append(out.Bindings, door.Binding{Destination: name, Source: b.Source, RoutingKey: b.RoutingKey, Arguments: args})
	}
	return out, true
}

// expiryOf returns a queue's x-expires, or 0 if the queue never expires.
func expiryOf(q *state.Queue) time.Duration {
	args, _ := declare.Arguments(q.Arguments) // arguments that cannot be decoded have no effect
	expires, _ := args["x-expires"].(int64)
	return time.Duration(expires) * time.Millisecond
}

func (d *Device) mayQueue(permission, name string) error {
	return d.May(door.PermissionQuery{Kind: door.KindQueue, Permission: permission, Name: name})
}

// EnsureQueue implements door.Device. Lengthening the expiry of a session's queue needs only the permission to read. Shortening it can end the
// session, and needs the permission to configure.
func (d *Device) EnsureQueue(ctx context.Context, name string, quorum bool, expires time.Duration) error {
	return d.ensureQueue(ctx, name, quorum, expires, false)
}

// EnsureSharedQueue implements door.Device. It is EnsureQueue for a queue that several sessions share, and so never shortens the expiry.
func (d *Device) EnsureSharedQueue(ctx context.Context, name string, quorum bool, expires time.Duration) error {
	return d.ensureQueue(ctx, name, quorum, expires, true)
}

// ensureQueue declares a session's queue if it is missing, and otherwise sets its expiry. With onlyLonger, the expiry is never shortened.
func (d *Device) ensureQueue(ctx context.Context, name string, quorum bool, expires time.Duration, onlyLonger bool) error {
	routes := d.service.cfg.Routes
	if _, exists := routes.Queue(d.id.VHost, name); !exists {
		err := d.declare(ctx, name, quorum, expires)
		if _, exists := routes.Queue(d.id.VHost, name); err == nil || !exists { // otherwise another subscriber of its group has just declared it
			return err
		}
	}
	q, exists := routes.Queue(d.id.VHost, name)
	if !exists {
		return door.Errorf(door.NotFound, "queue '%s' in vhost '%s' was deleted just now", name, d.id.VHost)
	}
	if err := d.mayQueue(rights.Read, name); err != nil {
		return err
	}
	cmd, err := declare.SessionExpiry(q, expires.Milliseconds())
	if cmd == nil {
		return err
	}
	cmd.OnlyLonger = onlyLonger
	if (door.SessionQueue{Expires: expiryOf(q)}).ExpiresLaterThan(expires) {
		if onlyLonger {
			return nil
		}
		if err := d.mayQueue(rights.Configure, name); err != nil {
			return err
		}
	}
	return d.session.Propose(ctx, cmd)
}

// declare creates a session's durable queue, if the user may configure it.
func (d *Device) declare(ctx context.Context, name string, quorum bool, expires time.Duration) error {
	if err := d.mayQueue(rights.Configure, name); err != nil {
		return err
	}
	queueType := state.Classic
	if quorum {
		queueType = state.Quorum
	}
	wanted := door.QueueDeclare{Name: name, Durable: true, Arguments: declare.SessionArguments(queueType, expires.Milliseconds())}
	cmd, err := d.service.cfg.Sessions.QueueCommand(d.id.VHost, wanted, state.Owner{})
	if err != nil {
		return err
	}
	return d.session.Propose(ctx, cmd)
}

// Discard implements door.Device. It deletes a session's queue.
func (d *Device) Discard(ctx context.Context, name string) error {
	q, exists := d.service.cfg.Routes.Queue(d.id.VHost, name)
	if !exists {
		return nil
	}
	if err := d.mayQueue(rights.Configure, name); err != nil {
		return err
	}
	return d.session.DiscardQueue(ctx, q)
}

// Mark implements door.Device. It adds or removes a binding that only records information, and so needs no permission for its routing key.
func (d *Device) Mark(ctx context.Context, b door.Binding, on bool) error {
	if err := d.mayQueue(rights.Write, b.Destination); err != nil {
		return err
	}
	binding, err := declare.Binding(d.id.VHost, b, state.KindQueue)
	if err != nil {
		return err
	}
	if on {
		return d.session.Propose(ctx, &state.Bind{Binding: binding})
	}
	return d.session.Propose(ctx, &state.Unbind{Binding: binding})
}

// HasMark implements door.Device. It reports whether any queue has a binding with the source and the key of b, and at least its arguments.
func (d *Device) HasMark(b door.Binding) bool {
	var all []*state.Binding
	d.service.cfg.Node.View(func(s *state.State) { all = s.BindingsFrom(d.id.VHost, b.Source) })
	return slices.ContainsFunc(all, func(have *state.Binding) bool {
		if have.RoutingKey != b.RoutingKey {
			return false
		}
		args, _ := declare.Arguments(have.Arguments) // arguments that cannot be decoded match nothing
		for name, value := range b.Arguments {
			if !reflect.DeepEqual(args[name], value) {
				return false
			}
		}
		return true
	})
}

// RoutesByTopic implements door.Device.
func (d *Device) RoutesByTopic(name string) bool {
	x, _ := d.service.cfg.Routes.Exchange(d.id.VHost, name)
	return x.Type == exchange.Topic
}
