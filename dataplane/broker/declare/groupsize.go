package declare

import (
	"maps"
	"strconv"

	"warren/dataplane/door"
	"warren/metadata/state"
)

// A quorum queue whose declaration names no group size gets the size from the node's configuration. That size is stored in Queue.EquivalenceArgs,
// where the metadata look for it. It is not stored in Queue.Arguments, because tools compare those with what they declared.

// withGroupSize adds a group size to the declaration of a quorum queue that names none. A size of 0 changes nothing.
func withGroupSize(d door.QueueDeclare, size int) door.QueueDeclare {
	if _, given := d.Arguments[initialSize]; given || size == 0 || d.Arguments[queueType] != state.Quorum.String() {
		return d
	}
	d.Arguments = maps.Clone(d.Arguments)
	d.Arguments[initialSize] = int64(size)
	return d
}

// configuredSize returns the group size that q got from a node's configuration, or 0 if it got none.
func configuredSize(q *state.Queue) (size int) {
	for _, a := range q.EquivalenceArgs {
		if a.Key != initialSize {
			continue
		}
		if args, err := Arguments(q.Arguments); err == nil && args[initialSize] == nil {
			size, _ = strconv.Atoi(a.Text) // withGroupSize wrote a number
		}
	}
	return size
}
