package queuehost

import (
	"slices"

	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// manyChanges is the number of changes in one command from which PrioritiseBusyQueues reorders them. Fewer do not delay a failover.
const manyChanges = 100

// PrioritiseBusyQueues reorders the changes that one metadata command has caused, so that the queues that clients use on this node get their
// QueueChanged before idle queues do, and so fail over sooner. Changes of other kinds keep their places. A command changes each queue only
// once, so the order among queues has no other meaning.
func (h *Host) PrioritiseBusyQueues(changes []state.Change) []state.Change {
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
	// Swap each busy queue's change into next, the earliest place of a QueueChanged that no busy queue has taken yet.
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
