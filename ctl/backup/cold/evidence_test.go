package cold

import (
	"slices"
	"strings"
	"testing"

	"warren/dataplane/broker/host/datadir"
	"warren/dataplane/mirror/snapshot"
	"warren/metadata/state"
)

func TestDoubt(t *testing.T) {
	down := func(q *state.Queue, vouching string) {
		q.Status, q.LastSynchronised = state.QueueDown, []state.NodeIncarnation{{Node: vouching, Incarnation: 5}}
		q.Members[0].Synchronised, q.Members[0].Incarnation = false, 6
	}
	// a is the master, and b has dropped out. Both have a copy.
	for name, c := range map[string]struct {
		change func(q *state.Queue, a *queueCopy)
		want   string
	}{
		"the master's disk":       {func(*state.Queue, *queueCopy) {}, ""},
		"the master's is missing": {func(_ *state.Queue, a *queueCopy) { a.dir.identity.Node = "c" }, "out of sync"},
		"its journal is cut":      {func(_ *state.Queue, a *queueCopy) { a.openEnded = true }, "journal"},
		"an older snapshot":       {func(_ *state.Queue, a *queueCopy) { a.dir.identity.Up = 4 }, "had last"},
		"a promotion with loss":   {func(q *state.Queue, _ *queueCopy) { q.LastLossEpoch = q.Epoch }, "became its master"},
		"a loss long ago":         {func(q *state.Queue, _ *queueCopy) { q.LastLossEpoch = 1 }, ""},
		"down, and vouched for":   {func(q *state.Queue, _ *queueCopy) { down(q, "a") }, ""},
		"down, and nobody is":     {func(q *state.Queue, _ *queueCopy) { down(q, "c") }, "know no copy"},
	} {
		q := &state.Queue{Status: state.QueueRunning, Epoch: 2, Master: "a", Members: []state.Member{
			{Node: "a", Incarnation: 5, Synchronised: true, State: state.MemberUp},
			{Node: "b", Incarnation: 5, State: state.MemberAway},
		}}
		e := &evidence{}
		var copies []*queueCopy
		for _, m := range q.Members {
			d := &dataDir{identity: datadir.Identity{Node: m.Node, Incarnation: 5, Up: 5}}
			e.dirs = append(e.dirs, d)
			copies = append(copies, &queueCopy{dir: d, Survey: snapshot.Survey{Next: 21}})
		}
		c.change(q, copies[0])
		if got := e.doubt(q, copies); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: the doubt is %q, want %q", name, got, c.want)
		}
	}
}

func TestTheHigherTermIsNewer(t *testing.T) {
	dirs := []*dataDir{{term: 2}, {term: 3}}
	slices.SortStableFunc(dirs, newestFirst)
	if dirs[0].term != 3 {
		t.Error("the log of a deposed leader comes first")
	}
}

func TestACopyThatIsOvertakenProvesNothing(t *testing.T) {
	q := &state.Queue{Status: state.QueueRunning, Epoch: 1, Master: "a", Members: []state.Member{
		{Node: "a", Incarnation: 5, Synchronised: true, State: state.MemberUp}, {Node: "b", Incarnation: 5, State: state.MemberAway},
	}}
	copyOf := func(node string, messages uint64) *queueCopy {
		return &queueCopy{
			dir:    &dataDir{identity: datadir.Identity{Node: node, Incarnation: 5, Up: 5}},
			Survey: snapshot.Survey{Next: messages + 1, Held: snapshot.Between(1, messages+1)},
		}
	}
	for dropped, want := range map[uint64]bool{10: false, 11: true} {
		a, b := copyOf("a", 10), copyOf("b", dropped)
		e := &evidence{dirs: []*dataDir{a.dir, b.dir}}
		if got := e.doubt(q, []*queueCopy{b, a}); strings.Contains(got, "has later messages") != want {
			t.Errorf("the master has 10 messages, and the mirror that dropped out %d: %q", dropped, got)
		}
	}
}
