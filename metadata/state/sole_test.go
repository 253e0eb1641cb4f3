package state

import (
	"strings"
	"testing"
)

func TestKeptQueueIsOnlyOnTheNodesOfAllItsCompleteCopies(t *testing.T) {
	m := newMachine8(t, "a", "b", "c")
	id := m.declare("q", "a").ID
	m.policy("ha", "^q$", `{"ha-mode":"nodes","ha-params":["a","b"]}`)
	m.ready(id, "b") // in the view, but not synchronised
	m.ok(&DeleteQueue{Vhost: "/", Name: "q", Keep: withMessages})
	kept := *m.wantTombstones(1)[0]
	for nodes, want := range map[string]int{"a": 1, "a c": 1, "b": 0, "b c": 0} {
		if got := len(kept.KeptOnlyOn(strings.Fields(nodes))); got != want {
			t.Errorf("%d queues are only on %s, want %d", got, nodes, want)
		}
	}
	kept.Deletion.Messages = 0
	if len(kept.KeptOnlyOn([]string{"a"})) > 0 {
		t.Error("an empty queue is at stake")
	}
	kept.Deletion.Counted = false
	if len(kept.KeptOnlyOn([]string{"a"})) == 0 {
		t.Error("a queue with an unknown number of messages is not at stake")
	}
}

func TestOutdatedCopyIsAccountedForIfItsQueueEndedEmptyOrIsKeptWhole(t *testing.T) {
	for name, tc := range map[string]struct {
		keep             *Deletion
		kept, afterwards bool
	}{
		"an application's empty queue": {nil, true, true},
		"an operator's empty queue":    {&Deletion{Counted: true}, true, true},
		"a queue with messages":        {withMessages, true, false},
		"a queue that was not counted": {&Deletion{}, false, false},
	} {
		m := newMachine8(t, "a", "b")
		m.policy("ha", "^q$", `{"ha-mode":"all"}`)
		id := m.declare("q", "a").ID
		m.down(ReasonFailure, "b")
		m.ok(&DeleteQueue{Vhost: "/", Name: "q", Keep: tc.keep})
		kept := m.s.IsAccountedFor(id)
		m.ok(&ForgetDeleted{Queues: []uint64{id}})
		m.reload()
		if afterwards := m.s.IsAccountedFor(id); kept != tc.kept || afterwards != tc.afterwards {
			t.Errorf("%s is accounted for: %t at first, and %t without a tombstone", name, kept, afterwards)
		}
	}
}

func TestUndeletedQueueIsNoLongerFinished(t *testing.T) {
	m := newMachine8(t, "a", "b")
	m.policy("ha", "^q$", `{"ha-mode":"all"}`)
	id := m.declare("q", "a").ID
	m.ok(&DeleteQueue{Vhost: "/", Name: "q", Keep: &Deletion{Counted: true}})
	m.ok(m.undeletion(id, "q"))
	if m.s.IsAccountedFor(id) {
		t.Error("the queue may get new messages, and still counts as finished")
	}
}
