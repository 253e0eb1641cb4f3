package state

import (
	"errors"
	"testing"
)

func TestInterruptedReplayIsClaimedAgain(t *testing.T) {
	s, index := New(), uint64(0)
	apply := func(cmd Command) Result {
		t.Helper()
		data, err := Encode(cmd, Request{})
		if err != nil {
			t.Fatal(err)
		}
		// Every step starts from a snapshot, which therefore has to hold the replays.
		snapshot, err := s.Image().Encode()
		if err == nil {
			s, err = Load(snapshot)
		}
		if err != nil {
			t.Fatal(err)
		}
		index++
		r, _ := s.Apply(index, data)
		return r
	}
	apply(&InitCluster{ID: "id", User: "guest", Features: SupportedFeatures()})
	for _, node := range []string{"a", "b"} {
		apply(&NodeUp{Node: node, Incarnation: 1, Versions: Versions{Features: SupportedFeatures()}})
	}
	binding := Binding{Vhost: "/", Source: "amq.fanout", Kind: KindExchange, Destination: "amq.direct"}
	a, b, c := Owner{"a", 1, 1}, Owner{"b", 1, 1}, Owner{"b", 1, 2}
	step := func(o Owner, step ReplayStep) Command { return &ReplayHistory{binding, o, step} }
	for _, tc := range []struct {
		what    string
		cmd     Command
		replays bool
		err     error
	}{
		{"a new binding", step(a, ReplayClaim), true, nil},
		{"a second connection", step(b, ReplayClaim), false, ErrInUse},
		{"the first one's node fails", &NodesDown{Nodes: []DownNode{{Node: "a", Incarnation: 1, Reason: ReasonFailure}}}, false, nil},
		{"the second connection again", step(b, ReplayClaim), true, nil},
		{"it gives up", step(b, ReplayRelease), false, nil},
		{"a third connection", step(c, ReplayClaim), true, nil},
		{"the second one seizes", step(b, ReplaySeize), true, nil},
		{"the third one finishes too late", step(c, ReplayFinish), false, nil},
		{"the replay is still under way", step(c, ReplayClaim), false, ErrInUse},
		{"the binding is removed", &Unbind{Binding: binding}, false, nil},
		{"it is made anew", step(c, ReplayClaim), true, nil},
		{"the replay is complete", step(c, ReplayFinish), false, nil},
		{"nothing is owed", step(b, ReplaySeize), false, nil},
	} {
		if r := apply(tc.cmd); r.Created != tc.replays || !errors.Is(r.Refusal(), tc.err) {
			t.Fatalf("%s: replays %t, %v; want %t, %v", tc.what, r.Created, r.Refusal(), tc.replays, tc.err)
		}
	}
}
