package queuehost

import (
	"slices"
	"testing"
	"time"

	"warren/metadata/state"
)

func TestQueuesInUseLearnOfAFailoverFirst(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		first, second := w.declare(a, "first"), w.declare(a, "second")
		changes := make([]state.Change, manyChanges)
		for i := range changes {
			changes[i] = state.Change{Kind: state.QueueChanged, Queue: &state.Queue{ID: uint64(1000 + i)}}
		}
		changes[0].Kind, changes[2].Kind, changes[3].Kind = state.NodeChanged, state.NodeChanged, state.NodeChanged
		changes[50].Queue, changes[99].Queue = w.record(first), w.record(second)
		order := func(changes []state.Change) (ids []uint64) {
			for _, c := range changes {
				ids = append(ids, c.Queue.ID)
			}
			return ids
		}
		given := order(changes)
		time.Sleep(5 * time.Second)
		if got := order(a.host.PrioritiseBusyQueues(changes)); !slices.Equal(got, given) {
			t.Errorf("the changes of idle queues come as %v", got)
		}
		w.fill(a, first, 1)
		w.fill(a, second, 1)
		got := order(a.host.PrioritiseBusyQueues(changes))
		if want := []uint64{1000, uint64(first), 1002, 1003, uint64(second)}; !slices.Equal(got[:len(want)], want) {
			t.Errorf("the changes begin with %v, want %v", got[:len(want)], want)
		}
		if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(given))) {
			t.Errorf("changes were lost or doubled: %v", got)
		}
		if !slices.Equal(order(changes), given) {
			t.Error("the changes that others read as well were reordered")
		}
	})
}
