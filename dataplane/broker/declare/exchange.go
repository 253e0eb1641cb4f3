package declare

import (
	"fmt"
	"strconv"

	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/dataplane/message/field"
	"warren/metadata/state"
)

// Exchange makes the command that declares an exchange. If the exchange already exists, its arguments are not validated here, because
// RabbitMQ first reports a difference from the existing exchange, and the metadata detect that. The error is a *door.Error.
func Exchange(vhost string, d door.ExchangeDeclare, exists bool) (*state.DeclareExchange, error) {
	if d.Type == "" {
		return nil, door.Errorf(door.PreconditionFailed, "invalid exchange type ''")
	}
	if !exchange.ValidType(d.Type) {
		return nil, door.Errorf(door.PreconditionFailed, "unknown exchange type '%s'", d.Type)
	}
	args, err := field.AppendTable(nil, d.Arguments)
	if err != nil {
		return nil, door.Errorf(door.SyntaxError, "arguments of exchange '%s': %v", d.Name, err)
	}
	if !exists {
		if err := checkExchange(vhost, d); err != nil {
			return nil, err
		}
	}
	return &state.DeclareExchange{
		Vhost: vhost, Name: d.Name, Type: d.Type, Durable: d.Durable, AutoDelete: d.AutoDelete, Internal: d.Internal,
		Arguments: args, EquivalenceArgs: appendCompared(nil, d.Arguments, "alternate-exchange"),
	}, nil
}

// checkExchange validates the arguments of a new exchange: its alternate exchange, and those that its type needs.
func checkExchange(vhost string, d door.ExchangeDeclare) error {
	if v, ok := d.Arguments["alternate-exchange"]; ok {
		if _, isName := v.(string); !isName {
			kind, _ := rendered(v)
			return door.Errorf(door.PreconditionFailed, "invalid type '%s' for arg 'alternate-exchange' in exchange '%s' in vhost '%s'",
				kind, d.Name, vhost)
		}
	}
	if d.Type == exchange.History {
		_, err := historyLength(d.Arguments)
		return err
	}
	if d.Type == exchange.Delayed {
		inner, isName := d.Arguments["x-delayed-type"].(string)
		// The inner type must not be one that has a queue of its own: a delayed or a history exchange.
		if !isName || state.OwnQueue(d.Name, inner) != "" {
			return door.Errorf(door.PreconditionFailed, "Invalid argument, 'x-delayed-type' must be an existing exchange type")
		}
		if !exchange.ValidType(inner) || inner == exchange.LocalRandom || inner == exchange.ModulusHash {
			return door.Errorf(door.PreconditionFailed, "unknown exchange type '%s'", inner)
		}
		// A delayed exchange routes like its inner type, so that type's arguments are checked too.
		d.Type = inner
	}
	if d.Type != exchange.ConsistentHash {
		return nil
	}
	_, byHeader := d.Arguments["hash-header"]
	property, byProperty := d.Arguments["hash-property"]
	if byHeader && byProperty {
		return door.Errorf(door.PreconditionFailed, "hash-header and hash-property are mutually exclusive")
	}
	if byProperty {
		switch property {
		case "correlation_id", "message_id", "timestamp":
		default:
			return door.Errorf(door.PreconditionFailed, "Unsupported property: %v", property)
		}
	}
	return nil
}

// Binding makes the metadata's binding to a queue or an exchange. The error is an *door.Error.
func Binding(vhost string, b door.Binding, kind state.Kind) (state.Binding, error) {
	args, err := field.AppendTable(nil, b.Arguments)
	if err != nil {
		return state.Binding{}, door.Errorf(door.SyntaxError, "arguments of a binding: %v", err)
	}
	return state.Binding{
		Vhost: vhost, Source: b.Source, Kind: kind, Destination: b.Destination, RoutingKey: b.RoutingKey, Arguments: args,
	}, nil
}

// CheckBinding refuses a binding that makes no sense for the type of its source, with an *door.Error.
func CheckBinding(exchangeType string, b door.Binding) error {
	fault := ""
	switch exchangeType {
	case exchange.ConsistentHash:
		fault = weightFault(b.RoutingKey)
	case exchange.LocalRandom:
		if b.RoutingKey != "" {
			fault = fmt.Sprintf("Non empty binding '%s' key not permitted", b.RoutingKey)
		}
	case "headers":
		fault = matchFault(b.Arguments)
	}
	if fault != "" {
		return door.Errorf(door.PreconditionFailed, "%s", fault)
	}
	return nil
}

// weightFault returns what is wrong with the key of a binding to a consistent-hash exchange, which is a weight, or "".
func weightFault(key string) string {
	n, err := strconv.Atoi(key)
	switch {
	case err != nil:
		return "The binding key must be an integer: " + erlangBinary(key)
	case n <= 0:
		return "The binding key must be greater than 0"
	case n > exchange.MaxWeight:
		return fmt.Sprintf("The binding key must not be greater than %d", exchange.MaxWeight)
	}
	return ""
}

// matchFault returns what is wrong with the argument x-match of a binding to a headers exchange, or "".
func matchFault(args door.Table) string {
	v, ok := args["x-match"]
	if !ok {
		return ""
	}
	match, isText := v.(string)
	if !isText {
		kind, text := rendered(v)
		return fmt.Sprintf("Invalid x-match field type %s (value %s); expected longstr", kind, text)
	}
	switch match {
	case "all", "any", "all-with-x", "any-with-x":
		return ""
	}
	return fmt.Sprintf("Invalid x-match field value %s; expected all, any, all-with-x, or any-with-x", erlangBinary(match))
}

// RoutesByTopic reports whether an exchange is a topic exchange, or a delayed one that routes like a topic exchange. Topic permissions
// apply to both.
func RoutesByTopic(x *state.Exchange) bool {
	if x.Type != exchange.Delayed {
		return x.Type == exchange.Topic
	}
	args, _ := Arguments(x.Arguments) // an exchange whose arguments cannot be read routes nothing
	return args["x-delayed-type"] == exchange.Topic
}
