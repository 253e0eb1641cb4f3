package mastership

import (
	"maps"
	"testing"

	"warren/metadata/state"
)

func TestPlace(t *testing.T) {
	s := MasterCounts{"a": 2, "b": 1, "c": 0, "d": 0}
	for name, tc := range map[string]struct {
		from       string
		candidates []string
		want       string
	}{
		"the first of the emptiest candidates": {"a", []string{"b", "d", "c"}, "d"},
		"a difference of one is even":          {"a", []string{"b"}, ""},
		"a master that has to leave":           {"drained", []string{"a"}, "a"},
		"a candidate that takes no masters":    {"a", []string{"drained"}, ""},
	} {
		if to := s.Place(tc.from, tc.candidates...); to != tc.want {
			t.Errorf("%s: the master goes to %q, want %q", name, to, tc.want)
		}
	}
}

// Node b has a master already, and the last queue can only go to node c.
func TestHeirsEvenOutTheOtherNodes(t *testing.T) {
	queue := func(id uint64, nodes ...string) *state.Queue {
		q := &state.Queue{ID: id, Master: nodes[0], Effective: effective(t, `{"ha-mode":"all"}`)}
		for _, node := range nodes {
			q.Members = append(q.Members, synced(node))
		}
		return q
	}
	queues := []*state.Queue{queue(1, "b", "c"), queue(2, "a", "c", "b", "d"), queue(3, "a", "c", "b"), queue(4, "a", "c")}
	heirs := ChooseSuccessors(queues, "a", func(node string) bool { return node != "d" })
	if want := map[uint64]string{2: "c", 3: "b", 4: "c"}; !maps.Equal(heirs, want) {
		t.Errorf("the heirs are %v, want %v", heirs, want)
	}
}
