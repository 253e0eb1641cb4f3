package state

import (
	"bytes"
	"testing"
)

// belowFloor is a cluster without any flag, whose node b was last up with the first release. It has a quorum queue and a shovel from a queue.
func belowFloor(t *testing.T) (m *machine, quorum uint64) {
	m = supportingTypes(t, "a")
	m.ok(&NodeUp{Node: "b", Incarnation: 1})
	m.ok(&SetParameter{Vhost: "/", Component: "shovel", Name: "s", Value: `{"src-queue":"q"}`})
	return m, m.quorum("q")
}

func TestRaiseFloorConvertsTheStateWhateverTheNodesHaveNamed(t *testing.T) {
	m, id := belowFloor(t)
	m.refused(&EnableFeature{Names: FloorFeatures()}, ErrFeature)
	if m.s.AtFloor() {
		t.Fatal("a cluster without flags is at the floor")
	}
	m.ok(&RaiseFloor{Names: FloorFeatures()})
	if !m.s.AtFloor() || m.s.FeatureEnabled(FeatureRelease9) {
		t.Errorf("the enabled flags are %q", m.s.Features())
	}
	if q := m.queue(id); q.Type != Quorum {
		t.Errorf("the quorum queue has the type %v", q.Type)
	}
	if p, _ := m.s.Parameter("/", "shovel", "s"); p.Position == nil || *p.Position != UnknownPosition("q") {
		t.Errorf("the shovel has the position %v", p.Position)
	}
	if _, ok := m.s.Exchange("/", TraceExchange); !ok {
		t.Error("the virtual host has no trace exchange")
	}
	m.refused(&NodeUp{Node: "b", Incarnation: 2}, ErrFeature)
}

func TestRaiseFloorChangesNothingTheSecondTime(t *testing.T) {
	m, _ := belowFloor(t)
	m.ok(&RaiseFloor{Names: FloorFeatures()})
	data, err := Encode(&RaiseFloor{Names: FloorFeatures()}, Request{})
	if err != nil {
		t.Fatal(err)
	}
	before := m.snapshot()
	r, changes := m.s.Apply(m.s.Index(), data)
	if r.Err != nil || len(changes) > 0 || !bytes.Equal(before, m.snapshot()) {
		t.Errorf("the second command has the result %+v and the changes %v", r, changes)
	}
}
