package state

import "testing"

// Parameters are kept by vhost, component and name, survive a snapshot, and go with their vhost.
func TestParameters(t *testing.T) {
	m := newMachine(t, "a")
	m.ok(&AddVhost{Name: "v"})
	m.refused(&SetParameter{Vhost: "none", Component: "shovel", Name: "s"}, ErrNotFound)
	m.refused(&ClearParameter{Vhost: "v", Component: "shovel", Name: "s"}, ErrNotFound)
	m.ok(&SetParameter{Vhost: "v", Component: "shovel", Name: "s", Value: "1"})
	m.ok(&SetParameter{Vhost: "v", Component: "shovel", Name: "s", Value: "2"})
	m.ok(&SetParameter{Vhost: "v", Component: "federation-upstream", Name: "s", Value: "3"})
	m.ok(&SetParameter{Vhost: "/", Component: "shovel", Name: "s", Value: "4"})
	s, err := Load(m.snapshot())
	if err != nil {
		t.Fatal(err)
	}
	if all := s.Parameters("v"); len(all) != 2 || all[0].Value != "3" || all[1].Value != "2" {
		t.Errorf("of v: %+v", all)
	}
	m.ok(&ClearParameter{Vhost: "v", Component: "shovel", Name: "s"})
	if _, ok := m.s.Parameter("v", "shovel", "s"); ok {
		t.Error("a parameter that was cleared is there")
	}
	m.ok(&DeleteVhost{Name: "v"})
	m.ok(&AddVhost{Name: "v"})
	if len(m.s.Parameters("v")) != 0 || len(m.s.Parameters("/")) != 1 {
		t.Error("a parameter outlived its vhost, or went with another")
	}
}

// Each parameter has one runner. It keeps it while that is up, and gets another when it goes; where the old one may still run, the new one
// is told so. Only the runner of the present value may clear it as done.
func TestRunners(t *testing.T) {
	m := newMachine(t, "a", "b")
	for _, name := range []string{"s1", "s2"} {
		m.ok(&SetParameter{Vhost: "/", Component: "shovel", Name: name})
	}
	runner := func(name, node string, doubt bool) *Parameter {
		t.Helper()
		p, _ := m.s.Parameter("/", "shovel", name)
		if p.Runner.Node != node || p.PreviousRunnerMayRun != doubt {
			t.Errorf("%s: runner %+v, doubt %t; want %s, %t", name, p.Runner, p.PreviousRunnerMayRun, node, doubt)
		}
		return p
	}
	runner("s1", "a", false)
	before := runner("s2", "b", false)
	m.down(ReasonFailure, "b")
	now := runner("s2", "a", true)
	m.refused(&ClearParameter{Vhost: "/", Component: "shovel", Name: "s2", Version: before.Version, Term: before.Term}, ErrStale)
	m.up("b", 2)
	runner("s2", "a", true)
	m.ok(&ClearParameter{Vhost: "/", Component: "shovel", Name: "s2", Version: now.Version, Term: now.Term})
	m.ok(&SetDraining{Node: "a", On: true})
	runner("s1", "b", true)
	m.ok(&NodesDown{Nodes: []DownNode{{Node: "b", Incarnation: 2, Reason: ReasonShutdown, Fenced: true}}})
	runner("s1", "", false)
	m.ok(&SetDraining{Node: "a"})
	runner("s1", "a", false)
}

// A conditional change is refused after another change, and does not bring back what was cleared.
func TestConditionalParameter(t *testing.T) {
	m := newMachine(t, "a")
	set := ReplaceParameter{Set: SetParameter{Vhost: "/", Component: ComponentAdoption, Name: AdoptionName}}
	m.ok(&set)
	set.Version, set.Term = m.s.Adoption("/").Version, m.s.Adoption("/").Term
	m.ok(&set)
	m.refused(&set, ErrStale)
	set.Version = m.s.Adoption("/").Version
	m.ok(&ClearParameter{Vhost: "/", Component: ComponentAdoption, Name: AdoptionName})
	m.refused(&set, ErrStale)
}

// A hold survives an edit and a snapshot, ends only with StartParameter, and needs the flag of its release.
func TestHeldParameter(t *testing.T) {
	m := newMachine(t, "a")
	set := &SetParameter{Vhost: "/", Component: "shovel", Name: "s", Value: "1", Held: true}
	start := &StartParameter{Vhost: "/", Component: "shovel", Name: "s"}
	edit := &SetParameter{Vhost: "/", Component: "shovel", Name: "s", Value: "2"}
	if FeatureOf(set) != FeatureRelease9 || FeatureOf(start) != FeatureRelease9 || FeatureOf(edit) != "" {
		t.Error("a hold, and only a hold, must need the flag")
	}
	m.refused(start, ErrNotFound)
	m.ok(set)
	m.ok(edit)
	s, err := Load(m.snapshot())
	if err != nil {
		t.Fatal(err)
	}
	if p, _ := s.Parameter("/", "shovel", "s"); !p.Held || !s.RecreateCommand(p).Held {
		t.Error("the hold has not survived an edit, a snapshot or a backup")
	}
	m.ok(start)
	started, _ := m.s.Parameter("/", "shovel", "s")
	m.ok(start)
	if again, _ := m.s.Parameter("/", "shovel", "s"); started.Held || again.Version != started.Version {
		t.Errorf("the first start gives %+v, and the second %+v", started, again)
	}
}
