package mastership

import (
	"fmt"
	"testing"

	"warren/metadata/state"
)

// Only those who leave with the master may have known of deliveries that nobody else does.
func TestDepartures(t *testing.T) {
	view := func(epoch uint64, nodes ...string) *state.Queue {
		q := &state.Queue{Epoch: epoch, Master: nodes[0]}
		for _, node := range nodes {
			q.Members = append(q.Members, state.Member{Node: node, Incarnation: 1, State: state.MemberUp})
		}
		return q
	}
	was, restarted := view(1, "a", "b", "c"), view(2, "b", "c", "a")
	restarted.Members[2].Incarnation++
	for _, tc := range []struct {
		name string
		now  *state.Queue
		want string
	}{
		{"a mirror leaves", view(1, "a", "c"), "[]"},
		{"a planned move", view(2, "b", "a"), "[]"},
		{"the master and a mirror", view(2, "c"), "[{{a 1} 2} {{b 1} 2}]"},
		{"the master is back already", restarted, "[{{a 1} 2}]"},
	} {
		var d Departures
		if d.Note(was, tc.now); fmt.Sprint(d) != tc.want {
			t.Errorf("%s: %v", tc.name, d)
		}
	}
	var d Departures
	for epoch := range uint64(100) {
		d.Note(was, view(epoch, "c"))
	}
	if len(d) != maxDepartures || d[len(d)-1].Epoch != 99 {
		t.Errorf("after many failures: %v", d)
	}
}
