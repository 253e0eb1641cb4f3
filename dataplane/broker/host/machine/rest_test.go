package machine

import "testing"

func TestMemoryIsReturnedOnceAfterWork(t *testing.T) {
	var r restDetector
	allocated := uint64(0)
	for i, step := range []struct {
		allocates, live uint64
		due             bool
	}{
		{1 << 20, 1 << 20, false},
		{100 << 20, 50 << 20, false}, // at work
		{100 << 20, 50 << 20, false},
		{1 << 20, 50 << 20, true},
		{1 << 20, 50 << 20, false},
		{50 << 20, 1 << 30, false},
		{0, 1 << 30, false}, // too little for a collection of so large a heap
		{60 << 20, 1 << 30, false},
		{0, 1 << 30, true},
	} {
		allocated += step.allocates
		if r.due(allocated, step.live, 0) != step.due {
			t.Errorf("interval %d: want %t", i, step.due)
		}
	}
}

func TestIdleConnectionsDoNotKeepMemoryFromBeingReturned(t *testing.T) {
	const connections, live = 10_000, 130 << 20
	var r restDetector
	allocated := uint64(0)
	for i, step := range []struct {
		allocates uint64
		due       bool
	}{
		{400 << 20, false}, // they connect
		{23 << 20, true},   // their figures are gathered
		{23 << 20, false},
		{23 << 20, false},
		{23 << 20, true},
		{100 << 20, false}, // at work
	} {
		allocated += step.allocates
		if r.due(allocated, live, connections) != step.due {
			t.Errorf("interval %d: want %t", i, step.due)
		}
	}
}
