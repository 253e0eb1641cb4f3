package simulation

import (
	"testing"

	"warren/metadata/state"
)

func TestLettersMayRepeatOnlyAfterAHalfSynchronisedReserve(t *testing.T) {
	running := func(master string, members ...state.Member) *state.Queue {
		return &state.Queue{Name: "kept", Status: state.QueueRunning, Master: master, Members: members}
	}
	joins := running("n1", state.Member{Node: "n2", State: state.MemberUp})
	inSync := running("n1", state.Member{Node: "n2", State: state.MemberUp, Synchronised: true})
	down, promoted := &state.Queue{Name: "kept", Status: state.QueueDown, Master: "n1"}, running("n2")
	topology := &Topology{Queues: []Queue{{Name: "keeping", Members: 3, Letters: []string{"kept"}}, {Name: "kept", Members: 3}}}
	for name, c := range map[string]struct {
		records []*state.Queue
		repeats bool
	}{
		"it continues from a copy that was being synchronised": {[]*state.Queue{joins, down, promoted}, true},
		"the synchronisation had ended":                        {[]*state.Queue{joins, inSync, down, promoted}, false},
		"it was never down":                                    {[]*state.Queue{joins, promoted}, false},
	} {
		var w witness
		var old *state.Queue
		for i, q := range c.records {
			w.observe(uint64(i+1), []state.Change{{Kind: state.QueueChanged, OldQueue: old, Queue: q}})
			old = q
		}
		if got := w.amend(topology, false).queue("kept").mayRepeat(); got != c.repeats || topology.queue("kept").mayRepeat() {
			t.Errorf("%s: repeats are allowed: %t", name, got)
		}
	}
}
