package declare

import (
	"fmt"

	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
	"warren/dataplane/queue"
	"warren/metadata/state"
)

// This file declares the holding queue: the internal queue in which a delayed exchange keeps messages until they are due, or an
// x-recent-history exchange keeps its latest messages for new bindings.

// These constants set how much an x-recent-history exchange remembers. The amount is limited because a new binding reads all of it into
// memory.
const (
	argHistory     = "x-recent-history-length"
	defaultHistory = 20
	maxHistory     = 10_000
	historyBytes   = 128 << 20
)

// historyLength reads the arguments of an x-recent-history exchange. The error is an *door.Error.
func historyLength(args door.Table) (int64, error) {
	v, given := args[argHistory]
	if !given {
		return defaultHistory, nil
	}
	n, ok := field.Integer(v)
	if !ok || n < 1 || n > maxHistory {
		return 0, door.Errorf(door.PreconditionFailed, "Invalid argument, '%s' must be an integer from 1 to %d", argHistory, maxHistory)
	}
	return n, nil
}

// HoldingQueue makes the command that declares the internal queue in which a delayed or x-recent-history exchange keeps its messages; see
// state.OwnQueue.
func HoldingQueue(x *state.DeclareExchange, at Node, seed uint64) (*state.DeclareQueue, error) {
	vhost, name := x.Vhost, x.Name
	args := door.Table{state.ArgHolding: name}
	if x.Type == exchange.History {
		own, err := Arguments(x.Arguments)
		if err == nil {
			args["x-max-length"], err = historyLength(own)
		}
		if err != nil {
			return nil, err
		}
		args["x-max-length-bytes"] = int64(historyBytes)
	}
	encoded, err := field.AppendTable(nil, args)
	if err != nil {
		return nil, fmt.Errorf("arguments of the queue of exchange '%s': %w", name, err)
	}
	return &state.DeclareQueue{
		Vhost: vhost, Name: state.OwnQueue(name, x.Type), Durable: true, Arguments: encoded, EquivalenceArgs: appendCompared(nil, args, state.ArgHolding),
		Node: at.Name, DefaultLocator: at.Locator, Seed: seed,
	}, nil
}

// holdingSettings returns the settings of a delayed exchange's internal queue. A message whose delay has passed leaves that queue through
// the dead-letter mechanism.
func holdingSettings(exchange string) Settings {
	return Settings{Settings: queue.Settings{DeadLetter: true}, DeadLetters: DeadLetters{On: true, Exchange: exchange, Due: true}}
}

// headerDelay implements queue.Delays for messages with an x-delay header.
type headerDelay struct{}

// Of returns the delay that the message's x-delay header asks for.
func (headerDelay) Of(m *message.Message) int64 {
	headers, err := property.HeadersOf(m.Properties)
	if err != nil {
		return 0 // cannot happen: routing has already read these headers
	}
	return exchange.Delay(headers)
}
