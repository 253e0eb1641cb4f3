package state

import (
	"fmt"
	"testing"
	"time"

	"warren/metadata/policy"
)

func importOf(t *testing.T, cmds ...Command) *Import {
	t.Helper()
	c, err := NewImport(cmds)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func mirrored(t *testing.T, vhost, name, pattern string) *SetPolicy {
	t.Helper()
	d, err := policy.Parse(`{"ha-mode":"all"}`, false)
	if err != nil {
		t.Fatal(err)
	}
	return &SetPolicy{Policy: Policy{Vhost: vhost, Name: name, Pattern: pattern, ApplyTo: policy.ApplyToAll, Definition: d}}
}

// An import creates a virtual host with policies, and queues that these policies match; policies also reach what was there before.
func TestImport(t *testing.T) {
	m := newMachine(t, "a", "b")
	old := m.declare("ha.old", "a")
	m.expect(old.ID, "running a e1: a+")
	m.ok(importOf(t, &PutVhost{Name: "v"}, mirrored(t, "v", "p", "^ha"), mirrored(t, "/", "p", "^ha"),
		&DeclareExchange{Vhost: "v", Name: "ha.x", Type: "fanout"},
		&DeclareQueue{Vhost: "v", Name: "ha.1", Durable: true, Node: "a"}, &DeclareQueue{Vhost: "v", Name: "ha.2", Durable: true, Node: "b"},
		&DeclareQueue{Vhost: "/", Name: "other", Durable: true, Node: "b"},
		&Bind{Binding: Binding{Vhost: "v", Source: "ha.x", Kind: KindQueue, Destination: "ha.2"}}))
	m.expect(old.ID, "running a e1: a+ b.")
	one, _ := m.s.Queue("v", "ha.1")
	two, _ := m.s.Queue("v", "ha.2")
	other, _ := m.s.Queue("/", "other")
	m.expect(one.ID, "running a e1: a+ b+")
	m.expect(two.ID, "running b e1: a+ b+")
	m.expect(other.ID, "running b e1: b+")
	if x, _ := m.s.Exchange("v", "ha.x"); x.Policy != "p" || len(m.s.BindingsFrom("v", "ha.x")) != 1 {
		t.Errorf("%+v", x)
	}
	// Whatever is created later has an ID of its own, also after a snapshot.
	last := m.s.Queues()[3]
	loaded, err := Load(m.snapshot())
	if err != nil {
		t.Fatal(err)
	}
	m.s = loaded
	if next := m.declare("next", "a"); next.ID != last.ID+1 || m.s.HadQueue(next.ID+1) || !m.s.HadQueue(next.ID) {
		t.Errorf("queue %d after %d", next.ID, last.ID)
	}
}

// If one change is refused, nothing has changed: not even what was in order before it.
func TestImportAllOrNothing(t *testing.T) {
	m := newMachine(t, "a", "b")
	m.declare("ha.old", "a")
	m.refused(importOf(t, &PutVhost{Name: "v"}, &PutUser{User: User{Name: "u"}}, &SetVhostLimits{Vhost: "/", Limits: []Limit{{LimitQueues, 2}}},
		mirrored(t, "/", "p", "^ha"), &DeclareQueue{Vhost: "/", Name: "ha.1", Durable: true, Node: "a"},
		&DeclareQueue{Vhost: "/", Name: "ha.2", Durable: true, Node: "b"}), ErrLimit)
	if r := m.s.replicas; r["a"] != 1 || r["b"] != 0 {
		t.Errorf("counts %v", r)
	}
	m.refused(importOf(t, &PutVhost{Name: "v"}, mirrored(t, "w", "p", "")), ErrNotFound)
}

// Matches that were made before something else changed are not believed.
func TestImportFromOldMatches(t *testing.T) {
	m := newMachine(t, "a")
	for _, between := range []Command{mirrored(t, "/", "p", "^ha"), &DeclareQueue{Vhost: "/", Name: "q", Node: "a"}} {
		cmd, err := BeginPreparation(importOf(t, mirrored(t, "/", "r", "q"), &DeclareQueue{Vhost: "/", Name: "ha.1", Node: "a"}), m.s).Complete(never)
		if err != nil {
			t.Fatal(err)
		}
		m.ok(between)
		data, err := Encode(cmd, Request{})
		if err != nil {
			t.Fatal(err)
		}
		m.index++
		if r, _ := m.s.Apply(m.index, data); r.Err == nil || r.Err.Code != CodeStale {
			t.Errorf("after %T: %v", between, r.Err)
		}
	}
}

// The queue in which an exchange's messages wait has a mirror on every node, stays as long as the exchange, and goes with it.
func TestHoldingQueue(t *testing.T) {
	m := newMachine(t, "a", "b")
	hold := &DeclareQueue{Vhost: "/", Name: HoldingQueue("x"), Durable: true, Node: "a", EquivalenceArgs: []Argument{{Key: ArgHolding, Type: "longstr", Text: "x"}}}
	m.ok(importOf(t, &DeclareExchange{Vhost: "/", Name: "x", Type: DelayedExchange}, hold))
	m.policy("short", ".", `{"max-length":1}`)
	q, _ := m.s.Queue("/", HoldingQueue("x"))
	m.expect(q.ID, "running a e1: a+ b+")
	if _, limited := q.Effective.Raw("max-length"); limited {
		t.Error("a policy limits what is delayed")
	}
	m.refused(&DeleteQueue{Vhost: "/", Name: q.Name}, ErrInUse)
	m.ok(&DeleteExchange{Vhost: "/", Name: "x"})
	if _, ok := m.s.Queue("/", q.Name); ok {
		t.Error("the queue is left")
	}
}

func BenchmarkImport(b *testing.B) {
	const queues = 10_000
	cmds := []Command{&PutVhost{Name: "v"}}
	for i := range queues {
		cmds = append(cmds, &DeclareQueue{Vhost: "v", Name: fmt.Sprintf("queue.%06d", i), Durable: true, Node: "a"})
	}
	for i := range queues {
		cmds = append(cmds, &Bind{Binding: Binding{Vhost: "v", Source: "amq.topic", Kind: KindQueue, Destination: fmt.Sprintf("queue.%06d", i), RoutingKey: "k"}})
	}
	c, err := NewImport(cmds)
	if err != nil {
		b.Fatal(err)
	}
	var applying time.Duration
	for b.Loop() {
		s := New()
		apply := func(cmd Command) {
			data, err := Encode(cmd, Request{})
			if err != nil {
				b.Fatal(err)
			}
			if r, _ := s.Apply(s.index+1, data); r.Err != nil {
				b.Fatal(r.Err)
			}
		}
		apply(&InitCluster{ID: "id"})
		apply(&NodeUp{Node: "a", Incarnation: 1})
		ready, err := BeginPreparation(c, s).Complete(never)
		if err != nil {
			b.Fatal(err)
		}
		began := time.Now()
		apply(ready)
		applying += time.Since(began)
	}
	b.ReportMetric(float64(applying.Milliseconds())/float64(b.N), "ms-applying/op")
}
