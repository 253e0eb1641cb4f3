package declare

import (
	"slices"

	"warren/dataplane/amqp"
)

// typeOf is the type that a declaration names; its value is checked elsewhere.
func typeOf(d amqp.QueueDeclare) string {
	if kind, ok := d.Arguments[queueType].(string); ok {
		return kind
	}
	return typeClassic
}

// checkType refuses types that are not there, and quorum queues that RabbitMQ does not allow.
func checkType(vhost string, d amqp.QueueDeclare, quorumAsMirrored bool) error {
	kind := typeOf(d)
	if kind == typeQuorum && !quorumAsMirrored {
		return invalidArgument(queueType, d.Name, vhost,
			"Warren has classic queues only, not 'quorum'; mirror them with a policy, or set warren.quorum_queues_as_mirrored")
	}
	if kind != typeClassic && kind != typeQuorum {
		return invalidArgument(queueType, d.Name, vhost, "Warren has classic queues only, not '"+kind+"'")
	}
	if kind == typeClassic {
		return nil
	}
	if d.ServerNamed {
		return amqp.Errorf(amqp.PreconditionFailed, "Cannot declare a server-named queue for type rabbit_quorum_queue")
	}
	for _, p := range []struct {
		name string
		has  bool
	}{{"auto-delete", d.AutoDelete}, {"exclusive-owner", d.Exclusive}, {"non-durable", !d.Durable}} {
		if p.has {
			return amqp.Errorf(amqp.PreconditionFailed, "invalid property '%s' for queue '%s' in vhost '%s'", p.name, d.Name, vhost)
		}
	}
	return nil
}

// checkForeign refuses arguments that only other types of queues have; it names the first by name.
func checkForeign(vhost string, d amqp.QueueDeclare) error {
	kind := typeOf(d)
	is, known := map[string]queueTypes{typeClassic: classic, typeQuorum: quorum}[kind]
	if !known {
		return nil // the type is refused
	}
	var foreign []string
	for _, a := range queueArguments {
		if _, given := d.Arguments[a.key]; given && a.types&is == 0 {
			foreign = append(foreign, a.key)
		}
	}
	if len(foreign) == 0 {
		return nil
	}
	return amqp.Errorf(amqp.PreconditionFailed, "invalid arg '%s' for queue '%s' in vhost '%s' of queue type rabbit_%s_queue",
		slices.Min(foreign), d.Name, vhost, kind)
}

// WithoutEffect are the arguments of a declaration that RabbitMQ's quorum queues have and a mirrored queue takes, but does not act on.
func WithoutEffect(d amqp.QueueDeclare) (keys []string) {
	if typeOf(d) != typeQuorum {
		return nil
	}
	for _, key := range []string{"x-dead-letter-strategy"} {
		if _, given := d.Arguments[key]; given {
			keys = append(keys, key)
		}
	}
	return keys
}
