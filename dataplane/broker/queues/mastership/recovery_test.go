package mastership

import (
	"strings"
	"testing"
	"time"

	"warren/dataplane/mirror"
	"warren/metadata/state"
)

// The last master is a. Each case has the candidate's own history, and says after how long it continues.
func TestWhoContinuesFromDisk(t *testing.T) {
	const wait, never = 30 * time.Second, time.Hour
	own := mirror.History{Epoch: 3, Next: 100, Held: 50}
	type histories = map[string]mirror.History
	for name, tc := range map[string]struct {
		self, vouching, up, linked string
		heard                      histories
		want                       time.Duration
	}{
		"the master alone":                 {"a", "abc", "a", "", nil, 0},
		"a mirror alone":                   {"b", "abc", "b", "", nil, wait},
		"the master came back empty":       {"b", "b", "ab", "", nil, 0},
		"a rival is starting":              {"a", "abc", "a", "b", nil, WaitAlone},
		"a rival does not answer":          {"a", "abc", "ab", "", nil, WaitAlone},
		"a third does not answer":          {"a", "abc", "abc", "", histories{"b": own}, WaitCompared},
		"the older of two mirrors":         {"b", "abc", "bc", "", histories{"c": own}, 0},
		"the younger of two mirrors":       {"c", "abc", "bc", "", histories{"b": own}, never},
		"the master wins a tie":            {"b", "bac", "ab", "", histories{"a": own}, never},
		"a mirror has more publishes":      {"a", "ab", "ab", "", histories{"b": {Epoch: 3, Next: 101, Held: 51}}, never},
		"a mirror has more removals":       {"a", "ab", "ab", "", histories{"b": {Epoch: 3, Next: 100, Held: 49}}, never},
		"a longer end of an earlier epoch": {"b", "ab", "ab", "", histories{"a": {Epoch: 2, Next: 200}}, 0},
		"a copy that was cut short":        {"a", "ab", "ab", "", histories{"b": {Epoch: 3, Next: 100, Partial: true}}, 0},
	} {
		q := &state.Queue{ID: 7, Epoch: 3, Master: "a", Status: state.QueueDown}
		for _, node := range []string{"a", "b", "c"} {
			m := state.Member{Node: node, Incarnation: 2, State: state.MemberAway}
			if strings.Contains(tc.up, node) {
				m.State = state.MemberJoining
			}
			q.Members = append(q.Members, m)
		}
		for node := range strings.SplitSeq(tc.vouching, "") {
			q.LastSynchronised = append(q.LastSynchronised, state.NodeIncarnation{Node: node, Incarnation: 1})
		}
		heard := map[string]Candidacy{}
		for node, h := range tc.heard {
			heard[node] = Candidacy{Down: 3, History: h}
		}
		r := Recovery{Queue: q, Self: tc.self, Own: Candidacy{Down: 3, History: own}, Wait: wait}
		var got time.Duration
		for got < never && r.Decide(got, heard, func(node string) bool { return node == tc.linked }) == nil {
			got += time.Second
		}
		if got != tc.want {
			t.Errorf("%s: it continues after %v, want %v", name, got, tc.want)
		}
	}
}

func TestUndeletedQueueWaitsOnlyForAMasterThatIsUp(t *testing.T) {
	for master, waits := range map[state.MemberState]bool{state.MemberAway: false, state.MemberJoining: true} {
		q := &state.Queue{
			Epoch: 3, Master: "a", Status: state.QueueDown, Undeletions: 1, UndeletedEpoch: 3,
			Members:          []state.Member{{Node: "a", State: master}, {Node: "b", State: state.MemberJoining}},
			LastSynchronised: []state.NodeIncarnation{{Node: "a"}, {Node: "b"}},
		}
		r := Recovery{Queue: q, Self: "b"}
		if r.AwaitsMaster() != waits {
			t.Errorf("with the master in state %v, the mirror waits: %t", master, !waits)
		}
		if q.Epoch++; !r.AwaitsMaster() {
			t.Error("the mirror does not wait in a later outage")
		}
	}
}
