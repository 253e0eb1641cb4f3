package queuehost

import (
	"slices"

	"warren/dataplane/backingqueue"
	"warren/metadata/state"
)

// manyChanges is from how many changes of one command on their order matters for the time of a failover.
const manyChanges = 100

// BusyFirst returns the changes of one command with those of the queues that clients use here before the other QueueChanged. A command
// changes a queue once, so their order among each other means nothing.
func (h *Host) BusyFirst(changes []state.Change) []state.Change {
	if len(changes) < manyChanges {
		return changes
	}
	first := slices.IndexFunc(changes, func(c state.Change) bool { return c.Kind == state.QueueChanged })
	if first < 0 {
		return changes
	}
	busy := map[backingqueue.ID]bool{}
	for _, handler := range h.cfg.Rings.BusyHandlers() {
		if c, ok := handler.(*queueCopy); ok {
			busy[c.id] = true
		}
	}
	if len(busy) == 0 {
		return changes
	}
	ordered, next := slices.Clone(changes), first
	for i := first; i < len(ordered); i++ {
		if ordered[i].Kind != state.QueueChanged {
			continue
		}
		if busy[backingqueue.ID(ordered[i].Queue.ID)] {
			for ordered[next].Kind != state.QueueChanged { // changes of other kinds keep their places
				next++
			}
			ordered[i], ordered[next] = ordered[next], ordered[i]
			next++
		}
	}
	return ordered
}
