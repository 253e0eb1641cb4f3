package declare

import (
	"maps"
	"math"

	"warren/dataplane/door"
	"warren/dataplane/message/field"
	"warren/dataplane/origin"
	"warren/metadata/state"
)

// Consumer is ConsumerOf for a classic queue.
func Consumer(vhost string, r door.Consume, client door.Table) (origin.Consume, error) {
	return ConsumerOf(vhost, state.Classic, r, client)
}

// ConsumerOf validates a basic.consume from a queue of type t, and translates it into the request to the queue. client holds the properties
// of the sending client. The error is a *door.Error.
func ConsumerOf(vhost string, t state.QueueType, r door.Consume, client door.Table) (origin.Consume, error) {
	// These arguments belong to other types of queues, and are refused.
	foreign := []string{"x-stream-offset"}
	if t == state.Stream {
		foreign = []string{"x-cancel-on-ha-failover", "x-priority"}
	}
	for _, key := range foreign {
		if _, given := r.Arguments[key]; given {
			return origin.Consume{}, wrongTypeArgumentError(key, r.Queue, vhost, t)
		}
	}
	args, err := field.AppendTable(nil, r.Arguments)
	if err != nil {
		return origin.Consume{}, door.Errorf(door.SyntaxError, "arguments of consumer '%s': %v", r.Tag, err)
	}
	c := origin.Consume{Tag: r.Tag, Prefetch: uint32(r.Prefetch), NoAck: r.NoAck, Exclusive: r.Exclusive, Args: args}
	c.Credited = r.Credited
	if v, ok := r.Arguments["x-priority"]; ok {
		n, isInt := field.Integer(v)
		if !isInt {
			return origin.Consume{}, invalidArgument("x-priority", r.Queue, vhost, notInteger(v))
		}
		c.Priority = int32(min(max(n, math.MinInt32), math.MaxInt32))
	}
	if v, ok := r.Arguments["x-cancel-on-ha-failover"]; ok {
		on, isBool := v.(bool)
		if !isBool {
			return origin.Consume{}, invalidArgument("x-cancel-on-ha-failover", r.Queue, vhost, wrongTypeFault(v))
		}
		// A client that does not support cancel notifications is not cancelled on a failover; its consumer is attached to the new master.
		c.CancelOnFailover = on && hasCapability(client, "consumer_cancel_notify")
		if on && !c.CancelOnFailover { // the master reads the arguments to decide whether a move cancels the consumer
			r.Arguments = maps.Clone(r.Arguments)
			r.Arguments["x-cancel-on-ha-failover"] = false
			return ConsumerOf(vhost, t, r, client)
		}
	}
	return c, nil
}

// CancelsOnFailover reports whether the encoded arguments of a consumer ask for its cancellation when the master changes.
func CancelsOnFailover(encoded []byte) bool {
	args, err := Arguments(encoded)
	on, _ := args["x-cancel-on-ha-failover"].(bool)
	return err == nil && on
}

// hasCapability says whether a client's properties announce a capability.
func hasCapability(client door.Table, capability string) bool {
	capabilities, _ := client["capabilities"].(door.Table)
	on, _ := capabilities[capability].(bool)
	return on
}

// ConsumerTimeout returns the milliseconds within which a delivery from q must be acknowledged, if the queue's argument or a policy sets a
// timeout. If both do, the shorter applies.
func ConsumerTimeout(q *state.Queue) (ms int64, ok bool) {
	args, _ := Arguments(q.Arguments) // if they cannot be decoded, the policy still applies
	l := mergedSetting{key: "x-consumer-timeout", args: args, policies: q.Effective}.limit()
	return min(l.Value, maxTimer), l.Set
}
