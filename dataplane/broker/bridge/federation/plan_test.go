package federation

import (
	"fmt"
	"slices"
	"testing"

	"warren/dataplane/broker/brokertest"
	"warren/metadata/base/must"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// One node runs each link: the master's that of a queue, and the upstream's runner that of an exchange. The policy says from which upstreams.
func TestPlan(t *testing.T) { brokertest.Run(t, testPlan) }

func testPlan(t *testing.T) {
	m := brokertest.NewMetadata(t, "rabbit@b")
	for name, value := range map[string]string{"u1": `{"uri":"amqp://h1","max-hops":3}`, "u2": `{"uri":"amqp://h2"}`} {
		m.Must(&state.SetParameter{Vhost: "/", Component: "federation-upstream", Name: name, Value: value})
	}
	m.Must(&state.SetParameter{Vhost: "/", Component: "federation-upstream-set", Name: "s", Value: `[{"upstream":"u2","queue":"there"}]`})
	m.Must(&state.DeclareExchange{Vhost: "/", Name: "fx", Type: "topic", Durable: true})
	m.Declare("fq", brokertest.Self)
	m.Declare("federation: x -> there", brokertest.Self) // the policy matches it, and it gets no link
	links := func() (all []string) {
		t.Helper()
		for _, node := range []string{brokertest.Self, "rabbit@b"} {
			m.View(func(s *state.State) {
				some, faults := Plan(s, state.NodeIncarnation{Node: node, Incarnation: 1})
				if len(faults) > 0 {
					t.Error(faults)
				}
				for _, l := range some {
					if l.Kind == state.KindQueue && node != brokertest.Self {
						t.Errorf("%s runs a link of a queue whose master is elsewhere", node)
					}
					name := string(l.Kind) + " " + l.Upstream.Name
					if l.Upstream.Queue != nil {
						name += " " + *l.Upstream.Queue
					}
					all = append(all, name)
				}
			})
		}
		slices.Sort(all)
		return all
	}
	for _, c := range []struct {
		definition string
		want       []string
	}{
		{`{"ha-mode":"all"}`, nil},
		{`{"federation-upstream":"u1"}`, []string{"exchange u1", "queue u1"}},
		{`{"federation-upstream":"none"}`, nil},
		{`{"federation-upstream-set":"all"}`, []string{"exchange u1", "exchange u2", "queue u1", "queue u2"}},
		{`{"federation-upstream-set":"s"}`, []string{"exchange u2 there", "queue u2 there"}},
		{`{"federation-upstream-pattern":"2$"}`, []string{"exchange u2", "queue u2"}},
	} {
		d, err := policy.Parse(c.definition, false)
		if err != nil {
			t.Fatal(err)
		}
		m.Must(&state.SetPolicy{Policy: state.Policy{Vhost: "/", Name: "p", Pattern: "^f", ApplyTo: policy.ApplyToAll, Definition: d}})
		if got := links(); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", c.definition, got, c.want)
		}
	}
}

func TestPlanDoesNotVisitVirtualHostsWithoutUpstreams(t *testing.T) {
	s := state.New()
	for i := range 1000 {
		must.Succeed(t, s.TryInPlace(t.Context().Err, &state.PutVhost{Name: fmt.Sprint("tenant", i)}))
	}
	if n := testing.AllocsPerRun(1, func() { DefinedLinks(s) }); n > 0 {
		t.Errorf("a plan without links makes %v allocations", n)
	}
}
