package state

import (
	"slices"
	"testing"

	"warren/metadata/base/clock"
)

func (m *machine) wantErasures(want ...Erasure) {
	m.t.Helper()
	var got []Erasure
	var last uint64
	for _, e := range m.s.Erasures(0) {
		if e.Number <= last {
			m.t.Errorf("the number %d follows %d", e.Number, last)
		}
		last, e.Number = e.Number, 0
		got = append(got, e)
	}
	if !slices.Equal(got, want) || last != m.s.LastErasure() || len(m.s.Erasures(last)) > 0 {
		m.t.Errorf("the orders to forget are %v up to the number %d, want %v", got, m.s.LastErasure(), want)
	}
}

func TestOrdersToForgetAreReplacedAndGetOutdated(t *testing.T) {
	m := newMachine8(t, "a")
	a, b := ErasureScope{Vhost: "/", Name: "a"}, ErasureScope{Vhost: "/", Name: "b"}
	destroyed := m.declare("q", "a").ID
	m.ok(&DeleteQueue{Vhost: "/", Name: "q", Permanent: true})
	m.ok(&ForgetRemoved{Scope: a, Until: 100})
	m.ok(&ForgetRemoved{Scope: b, Until: 200})
	known := m.s.LastErasure()
	m.ok(&ForgetRemoved{Scope: b, Until: 190})
	m.reload()
	m.wantErasures(Erasure{Scope: ErasureScope{Queue: destroyed}}, Erasure{Scope: a, Until: 100}, Erasure{Scope: b, Until: 200})
	if news := m.s.Erasures(known); len(news) != 1 {
		t.Errorf("a node that has obeyed the first order gets %v", news)
	}
	m.ok(&ForgetRemoved{Scope: ErasureScope{Vhost: "/"}, Until: 300, Outdated: 150})
	m.wantErasures(Erasure{Scope: b, Until: 200}, Erasure{Scope: ErasureScope{Vhost: "/"}, Until: 300})
}

func TestOnlyQueuesThatAreDestroyedForGoodAreErased(t *testing.T) {
	m := newMachine8(t, "a")
	ids := map[string]uint64{}
	for _, name := range []string{"outdated", "forgotten", "kept", "live"} {
		ids[name] = m.declare(name, "a").ID
		if name != "live" {
			m.ok(&DeleteQueue{Vhost: "/", Name: name, Keep: withMessages})
		}
	}
	of := func(name string) Erasure { return Erasure{Scope: ErasureScope{Queue: ids[name]}} }
	m.ok(&ForgetDeleted{Queues: []uint64{ids["outdated"]}})
	m.ok(&ForgetDeleted{Queues: []uint64{ids["forgotten"]}, Permanent: true})
	m.wantErasures(of("forgotten"))
	m.ok(&DeleteVhost{Name: "/", Permanent: true})
	m.wantErasures(of("forgotten"), of("kept"), of("live"))
}

func TestNothingIsErasedBeforeTheFeatureFlag(t *testing.T) {
	m := newMachine8(t, "a")
	m.s.features = slices.DeleteFunc(m.s.Features(), func(f string) bool { return f == FeatureRelease9 })
	m.declare("q", "a")
	m.ok(&DeleteQueue{Vhost: "/", Name: "q", Permanent: true})
	m.wantErasures()
	if flag := FeatureOf(&ForgetRemoved{}); flag != FeatureRelease9 {
		t.Errorf("the command needs the flag %q", flag)
	}
}

func TestOrdersToForgetAreBounded(t *testing.T) {
	s := New()
	for i := range MaxErasures + 5 {
		s.addErasure(Erasure{Number: s.nextErasure(), Until: clock.Even(i)})
	}
	if all := s.Erasures(0); len(all) != MaxErasures || all[0].Until != 5 {
		t.Errorf("%d orders are kept, from the time %d on", len(all), all[0].Until)
	}
}

func TestTheTimeOfTheLastPurgeOnlyGrows(t *testing.T) {
	m := newMachine8(t, "a")
	id := m.declare("q", "a").ID
	m.ok(&DatePurge{Queue: id, At: 200})
	m.ok(&DatePurge{Queue: id, At: 100})
	if got := m.queue(id).PurgedAt; got != 200 {
		t.Errorf("the last purge was at %d, want 200", got)
	}
	if flag := FeatureOf(&DatePurge{}); flag != FeatureRelease9 {
		t.Errorf("the command needs the flag %q", flag)
	}
}

func TestFinalPurgesAreBoundedAndSurviveASnapshot(t *testing.T) {
	s := New()
	for id := range uint64(maxFinalPurges + 5) {
		s.noteFinalPurge(&Queue{ID: id, PurgedAt: 100})
	}
	s.noteFinalPurge(&Queue{ID: 1}) // never purged
	data, err := s.Image().Encode()
	if err != nil {
		t.Fatal(err)
	}
	loaded, err := Load(data)
	if err != nil {
		t.Fatal(err)
	}
	if got := loaded.FinalPurges(); len(got) != maxFinalPurges || got[0] != (FinalPurge{5, 100}) {
		t.Errorf("%d purges are remembered, beginning with %v", len(got), got[:min(1, len(got))])
	}
}
