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

// How many messages an x-recent-history exchange remembers. A bind reads them all into memory.
const (
	argHistory     = "x-recent-history-length"
	usualHistory   = 20
	longestHistory = 10_000
	historyBytes   = 128 << 20
)

// historyLength reads the arguments of an x-recent-history exchange. The error is an *door.Error.
func historyLength(args door.Table) (int64, error) {
	v, given := args[argHistory]
	if !given {
		return usualHistory, nil
	}
	n, ok := field.Integer(v)
	if !ok || n < 1 || n > longestHistory {
		return 0, door.Errorf(door.PreconditionFailed, "Invalid argument, '%s' must be an integer from 1 to %d", argHistory, longestHistory)
	}
	return n, nil
}

// HoldingQueue makes the command that declares an exchange's own queue; see state.OwnQueue.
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
		Vhost: vhost, Name: state.OwnQueue(name, x.Type), Durable: true, Arguments: encoded, Compared: appendCompared(nil, args, state.ArgHolding),
		Node: at.Name, DefaultLocator: at.Locator, Seed: seed,
	}, nil
}

// holdingSettings are those of a holding queue: what is due leaves as a dead letter does.
func holdingSettings(exchange string) Settings {
	return Settings{Settings: queue.Settings{DeadLetter: true}, DeadLetters: DeadLetters{On: true, Exchange: exchange, Due: true}}
}

// headerDelay implements queue.Delays for messages with an x-delay header.
type headerDelay struct{}

func (headerDelay) Of(m *message.Message) int64 {
	headers, err := property.HeadersOf(m.Properties)
	if err != nil {
		return 0 // it was routed by them, so they can be read
	}
	return exchange.Delay(headers)
}
