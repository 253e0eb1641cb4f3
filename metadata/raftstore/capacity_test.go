package raftstore

import (
	"testing"

	"warren/metadata/state"
)

func TestQueueCountsOnceAgainstTheLimit(t *testing.T) {
	t.Parallel()
	s := &Store{fsm: newFSM()}
	s.LimitQueues(2)
	declare := func(name string) *state.DeclareQueue {
		return &state.DeclareQueue{Vhost: "/", Name: name, Node: "a", PolicyVersion: 1}
	}
	apply := func(cmd state.Command) {
		t.Helper()
		data, err := state.Encode(cmd, state.Request{})
		if r, _ := s.fsm.st.Apply(s.fsm.st.Index()+1, data); err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
	}
	reserve := func(name string, want bool) (release func()) {
		t.Helper()
		release, refused := s.reserveQueues(declare(name))
		if (refused == nil) != want {
			t.Fatalf("queue %s: refusal %v, but room is %t", name, refused, want)
		}
		return release
	}
	apply(&state.InitCluster{ID: "id"})
	apply(&state.NodeUp{Node: "a", Incarnation: 1})
	reserve("first", true)
	apply(declare("first")) // it exists before its reservation ends
	one, other := reserve("second", true), reserve("second", true)
	reserve("third", false)
	one()
	reserve("third", false)
	other()
	reserve("third", true)
}
