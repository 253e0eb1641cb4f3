package queueadmin

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/broker/brokertest"
	"warren/metadata/state"
)

func TestPlan(t *testing.T) {
	const all = `{"ha-mode":"all"}`
	for name, c := range map[string]struct {
		policy  string
		masters string    // of each queue
		rates   []float64 // of the first queues
		want    string
	}{
		"numbers of masters":    {all, "bbbccc", nil, "q0>rabbit@a q3>rabbit@a"},
		"even":                  {all, "abcabcb", nil, ""},
		"load before numbers":   {all, "bbaacc", []float64{1000, 900}, "q0>c q4>b"},
		"one queue has it all":  {all, "abc", []float64{1000}, ""},
		"small rates":           {all, "bbaacc", []float64{20, 20}, ""},
		"the policy's nodes":    {`{"ha-mode":"nodes","ha-params":["b","c"]}`, "bbbb", nil, "q0>c q1>c"},
		"masters with clients":  {`{"ha-mode":"all","queue-master-locator":"client-local"}`, "bbbb", nil, ""},
		"queues without mirror": {`{"max-length":5}`, "bbbb", nil, ""},
	} {
		t.Run(name, func(t *testing.T) {
			m, rates := brokertest.NewMetadata(t, "b", "c"), map[uint64]float64{}
			m.SetPolicy("^", c.policy)
			for i, node := range strings.Split(c.masters, "") {
				q := m.Declare(fmt.Sprint("q", i), strings.Replace(node, "a", brokertest.Self, 1))
				if i < len(c.rates) {
					rates[q.ID] = c.rates[i]
				}
			}
			if got := planned(m, rates); got != c.want {
				t.Errorf("steps %q, want %q", got, c.want)
			}
		})
	}
}

func planned(m *brokertest.Metadata, rates map[uint64]float64) string {
	var steps []string
	m.View(func(s *state.State) {
		for _, s := range plan(s.Placement(), s.Queues(), rates, func(*state.Queue) bool { return false }, 10) {
			steps = append(steps, strings.TrimSuffix(s.q.Name+":"+s.from, ":")+">"+s.to)
		}
	})
	return strings.Join(steps, " ")
}

func TestPlanGivesANewNodeCopies(t *testing.T) {
	m := brokertest.NewMetadata(t, "b")
	m.SetPolicy("^", `{"ha-mode":"exactly","ha-params":2}`)
	for i, node := range []string{"b", brokertest.Self, "b", brokertest.Self} {
		m.Declare(fmt.Sprint("q", i), node)
	}
	m.Must(&state.NodeUp{Node: "c", Incarnation: 1, Versions: state.Versions{Features: state.SupportedFeatures()}})
	if got, want := planned(m, nil), "q0:rabbit@a>c q1:b>c"; got != want {
		t.Errorf("steps %q, want %q", got, want)
	}
}

func TestCalmness(t *testing.T) {
	nodes := []*state.Node{{Name: "a", Status: state.NodeRunning}, {Name: "b", Status: state.NodeRunning}}
	with := func(b state.Node) string { return stableFingerprint(append(slices.Clone(nodes[:1]), &b)) }
	for name, b := range map[string]state.Node{
		"maintenance": {Status: state.NodeDraining}, "stopped": {Status: state.NodeStopped}, "down": {Status: state.NodeDown},
		"upgrade": {Status: state.NodeRunning, Versions: state.Versions{Software: "newer"}},
	} {
		if with(b) != "" {
			t.Errorf("%s counts as calm", name)
		}
	}
	if calm := stableFingerprint(nodes); calm == "" || with(state.Node{Name: "b", Status: state.NodeRunning, Since: 5}) == calm {
		t.Errorf("a cluster is %q before and after a restart", calm)
	}
}
