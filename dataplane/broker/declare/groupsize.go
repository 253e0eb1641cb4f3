package declare

import (
	"maps"
	"strconv"

	"warren/dataplane/door"
	"warren/metadata/state"
)

// The size that a node's configuration gives a quorum queue is among the queue's compared arguments, where the
// metadata look for it, but not among those that are shown: tools compare these with what they have declared.

// withGroupSize names a size in the declaration of a quorum queue that has none. A size of 0 changes nothing.
func withGroupSize(d door.QueueDeclare, size int) door.QueueDeclare {
	if _, given := d.Arguments[initialSize]; given || size == 0 || d.Arguments[queueType] != state.Quorum.String() {
		return d
	}
	d.Arguments = maps.Clone(d.Arguments)
	d.Arguments[initialSize] = int64(size)
	return d
}

// configuredSize is the size that a queue has from a node's configuration, or 0.
func configuredSize(q *state.Queue) (size int) {
	for _, a := range q.Compared {
		if a.Key != initialSize {
			continue
		}
		if args, err := Arguments(q.Arguments); err == nil && args[initialSize] == nil {
			size, _ = strconv.Atoi(a.Text) // withGroupSize wrote a number
		}
	}
	return size
}
