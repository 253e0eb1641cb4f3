package declare

import (
	"fmt"
	"slices"
	"strings"

	"warren/dataplane/broker/declare/mqtttable"
	"warren/dataplane/door"
	"warren/dataplane/message/field"
	"warren/dataplane/queue"
	"warren/metadata/state"
)

// This file declares the queues that MQTT needs: the queue of each persistent session, and the two tables.

// sessionCopies is how many copies the classic queue of a persistent MQTT session has without a policy.
const sessionCopies = 2

// SessionArguments returns the arguments for the queue of a persistent MQTT session. The queue is deleted after expires milliseconds
// without use, or never if expires is 0.
func SessionArguments(t state.QueueType, expires int64) door.Table {
	args := door.Table{queueType: t.String()}
	if t == state.Classic {
		args[state.ArgCopies] = int64(sessionCopies)
	}
	if expires > 0 {
		args["x-expires"] = min(expires, maxTimer)
	}
	return args
}

// SessionExpiry returns the command that gives a session's queue the expiry and the number of copies from SessionArguments, or nil if the
// queue already has them. This is also how a queue adopted from RabbitMQ gets its second copy.
func SessionExpiry(q *state.Queue, expires int64) (*state.SetArguments, error) {
	args, err := Arguments(q.Arguments)
	if err != nil {
		return nil, fmt.Errorf("read the arguments of queue '%s': %w", q.Name, err)
	}
	if args == nil {
		args = door.Table{}
	}
	wanted, compared := SessionArguments(q.DeclaredType(), expires), slices.Clone(q.EquivalenceArgs)
	for _, key := range []string{"x-expires", state.ArgCopies} {
		delete(args, key)
		if value, set := wanted[key]; set {
			args[key] = value
		}
		compared = slices.DeleteFunc(compared, func(a state.Argument) bool { return a.Key == key })
		compared = appendCompared(compared, args, key)
	}
	slices.SortFunc(compared, func(a, b state.Argument) int { return strings.Compare(a.Key, b.Key) })
	if slices.Equal(compared, q.EquivalenceArgs) {
		return nil, nil
	}
	encoded, err := field.AppendTable(nil, args)
	return &state.SetArguments{Queue: q.ID, Arguments: encoded, EquivalenceArgs: compared}, err
}

// TableDeclaration returns the declaration of an MQTT table: an internal queue that stores retained messages or sessions by key (see
// state.IsTable).
func TableDeclaration(name string) door.QueueDeclare {
	return door.QueueDeclare{
		Name: name, Durable: true, Arguments: door.Table{queueType: state.Classic.String(), state.ArgMirrored: true},
	}
}

// tableSettings returns the settings of an MQTT table, except for its limits, which come from the node. A full table refuses publishes. A
// table also holds messages that are to be published later, such as a client's will. They leave through the dead-letter mechanism, but
// unchanged (Due), and each through the exchange that it names itself (Released).
func tableSettings() Settings {
	return Settings{
		Settings:    queue.Settings{DeadLetter: true, Overflow: queue.RejectPublish},
		DeadLetters: DeadLetters{On: true, Due: true, Released: true},
	}
}

func tableOptions(name string) queue.Options {
	if name == state.RetainedTable {
		return queue.Options{Keys: mqtttable.Retained{}}
	}
	return queue.Options{Keys: mqtttable.Sessions{}}
}
