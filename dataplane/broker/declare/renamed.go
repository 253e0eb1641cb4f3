package declare

import (
	"fmt"

	"warren/dataplane/door"
	"warren/dataplane/message/field"
	"warren/metadata/state"
)

// Renamed returns the declaration for a queue that is undeleted under another name, because its own name is taken. The queue's policies may
// not match the new name, so its number of copies and its dead letter exchange become arguments. x-expires is dropped, because no consumer
// knows the new name, and the unused queue would be deleted again.
func Renamed(q *state.Queue) (state.Declaration, error) {
	args, err := Arguments(q.Arguments)
	if err != nil {
		return state.Declaration{}, fmt.Errorf("read the arguments of queue '%s': %w", q.Name, err)
	}
	if args == nil {
		args = door.Table{}
	}
	delete(args, "x-expires")
	if q.Type == state.Classic && q.Mirrored() {
		args[state.ArgCopies] = copiesOf(q)
	}
	if letters := SettingsFromRecord(q).DeadLetters; letters.On {
		args["x-dead-letter-exchange"] = letters.Exchange
		if letters.HasKey {
			args["x-dead-letter-routing-key"] = letters.Key
		}
	}
	sized := withGroupSize(door.QueueDeclare{Arguments: args}, configuredSize(q))
	encoded, err := field.AppendTable(nil, args)
	return state.Declaration{Durable: true, Arguments: encoded, EquivalenceArgs: comparedArguments(sized.Arguments)}, err
}

// ReplicationArguments returns the arguments that give a new queue as many copies as q has, whatever policies match the new name.
func ReplicationArguments(q *state.Queue) door.Table {
	switch {
	case q.Type == state.Quorum:
		return door.Table{queueType: state.Quorum.String(), initialSize: int64(max(q.GroupSize, len(q.Members)))}
	case q.Type == state.Classic && q.Mirrored():
		return door.Table{queueType: state.Classic.String(), state.ArgCopies: copiesOf(q)}
	}
	return nil
}

// copiesOf returns the number of copies of a mirrored queue. It is at least two, also while the queue lacks its mirror.
func copiesOf(q *state.Queue) int64 { return int64(max(len(q.Members), 2)) }
