package state

import (
	"slices"
	"testing"
)

func withShovel(t *testing.T, nodes ...string) (*machine, func() *Parameter) {
	m := newMachine(t, nodes...)
	m.s.addFeatures([]string{FeatureRelease3})
	m.ok(&SetParameter{Vhost: "/", Component: "shovel", Name: "s"})
	return m, func() *Parameter {
		p, _ := m.s.Parameter("/", "shovel", "s")
		return p
	}
}

func noteOf(p *Parameter, at *Position) *NoteProgress {
	return &NoteProgress{Vhost: p.Vhost, Component: p.Component, Name: p.Name, Version: p.Version, Term: p.Term, Position: at}
}

func TestSiteAndPositionOutlastTheClustersName(t *testing.T) {
	m, shovel := withShovel(t, "a")
	first := m.s.ClusterName()
	m.ok(noteOf(shovel(), &Position{Source: "x", Next: 7, Last: 9, Moved: 2}))
	for _, name := range []string{"second", "third"} {
		m.ok(&SetGlobalParameter{Name: ClusterNameParameter, Text: name})
	}
	other, restored := withShovel(t, "b")
	other.ok(&SetGlobalParameter{Name: ClusterNameParameter, Text: "elsewhere"})
	other.ok(m.s.RecreateCommand(shovel()))
	if p := restored(); other.s.SiteOf(p) != first || *p.Position != (Position{Source: "x", Next: 7, Last: 9, Moved: 2}) {
		t.Errorf("site %q, want %q; position %+v", other.s.SiteOf(p), first, p.Position)
	}
	m.ok(&SetParameter{Vhost: "/", Component: "shovel", Name: "s", Value: "edited"})
	if p := shovel(); m.s.SiteOf(p) != first || *p.Position != (Position{Source: "x", Next: 7, Last: 9}) {
		t.Errorf("after an edit: site %q, position %+v", m.s.SiteOf(p), p.Position)
	}
}

func TestNewJobsOfAClusterWithADefaultNameGetATaggedSite(t *testing.T) {
	m := newMachine(t, "a")
	m.s.clusterName, m.s.clusterID = "rabbit@branch", "0123abcd4567"
	m.s.features = []string{FeatureRelease3}
	site := func(component, name string) string {
		m.ok(&SetParameter{Vhost: "/", Component: component, Name: name})
		p, _ := m.s.Parameter("/", component, name)
		return m.s.SiteOf(p)
	}
	site("shovel", "old")
	m.s.addFeatures([]string{FeatureRelease8})
	got := []string{site("shovel", "old"), site("shovel", "new"), site("federation-upstream", "new")}
	m.ok(&SetGlobalParameter{Name: ClusterNameParameter, Text: "rabbit@named"})
	got = append(got, site("shovel", "old"), site("shovel", "new"), site("shovel", "later"))
	const tagged = "rabbit@branch~0123abcd"
	if want := []string{"rabbit@branch", tagged, tagged, "rabbit@branch", tagged, "rabbit@named"}; !slices.Equal(got, want) {
		t.Errorf("the sites are %q, want %q", got, want)
	}
	if plain, ok := PlainSite(tagged); !ok || plain != "rabbit@branch" {
		t.Errorf("the plain site is %q", plain)
	}
}

func TestEarlierRunnerOnlyAdvancesThePosition(t *testing.T) {
	m, shovel := withShovel(t, "a", "b")
	before := shovel()
	m.ok(noteOf(before, &Position{Source: "x", Next: 5}))
	m.ok(&SetDraining{Node: "a", On: true})
	for _, step := range []struct {
		from *Parameter
		at   Position
		want int64
	}{
		{before, Position{Source: "x", Next: 8}, 8}, {before, Position{Source: "x", Next: 6}, 8},
		{before, Position{Source: "y", Next: 9}, 8}, {shovel(), Position{Source: "x", Next: 0}, 0},
	} {
		step.at.Last = uint64(step.at.Next)
		m.ok(noteOf(step.from, &step.at))
		if now := shovel().Position; now.Next != step.want || now.Last != uint64(step.want) {
			t.Errorf("after %+v of term %d: %+v", step.at, step.from.Term, shovel().Position)
		}
	}
}

// Only deaths count, and after the first only those of a runner that had begun.
func TestCrashesOfRunnersAreCounted(t *testing.T) {
	m, shovel := withShovel(t, "a", "b", "c")
	for i, step := range []struct {
		began, fenced bool
		reason        Reason
		want          int
	}{
		{false, true, ReasonFailure, 1}, {false, true, ReasonFailure, 1}, {true, true, ReasonShutdown, 1},
		{true, false, ReasonFailure, 1}, {true, true, ReasonFailure, 2},
	} {
		note, runner := noteOf(shovel(), nil), shovel().Runner
		note.Began = step.began
		m.ok(note)
		m.ok(&NodesDown{Nodes: []DownNode{{Node: runner.Node, Incarnation: runner.Incarnation, Reason: step.reason, Fenced: step.fenced}}})
		m.ok(&NodeUp{Node: runner.Node, Incarnation: runner.Incarnation + 1, Versions: Versions{Features: SupportedFeatures()}})
		if got := shovel().Crashes; got != step.want {
			t.Fatalf("step %d: %d crashes, want %d", i, got, step.want)
		}
	}
	note := noteOf(shovel(), nil)
	note.Steady = true
	m.ok(note)
	if shovel().Crashes != 0 {
		t.Error("a steady job keeps its crashes")
	}
}

func TestFormerBindingsAreKeptUntilTheyAreRemoved(t *testing.T) {
	m, shovel := withShovel(t, "a")
	for _, key := range []string{"a", "b", "a"} {
		m.ok(&SetParameter{Vhost: "/", Component: "shovel", Name: "s", Value: `{"src-exchange":"x","src-exchange-key":"` + key + `"}`})
	}
	other, restored := withShovel(t, "b")
	other.ok(m.s.RecreateCommand(shovel()))
	if former := restored().FormerBindings; len(former) != 1 || former[0] != (SourceBinding{"x", "b"}) {
		t.Errorf("the former bindings are %v", former)
	}
	note := noteOf(shovel(), nil)
	note.Unbound = true
	m.ok(note)
	if shovel().FormerBindings != nil {
		t.Errorf("%v are left", shovel().FormerBindings)
	}
}
