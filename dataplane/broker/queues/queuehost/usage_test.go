package queuehost

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/metadata/state"
)

// wantUsage fails unless the masters on a node count for so many bytes in the virtual host /.
func (n *node) wantUsage(when string, bytes uint64) {
	n.w.t.Helper()
	synctest.Wait()
	want := map[string]int64{}
	if bytes > 0 {
		want["/"] = int64(bytes)
	}
	got, err := Remote{Caller: n.links}.Usage(n.w.t.Context(), n.id.Name, []string{"/", "other"})
	if err != nil || !maps.Equal(got, want) {
		n.w.t.Errorf("%s: %s counts %v, want %v: %v", when, n.id.Name, got, want, err)
	}
}

func TestQuotaCountsEachQueueAtItsMaster(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^q$", mirrored)
		q, r := w.declare(a, "q"), w.declare(a, "r")
		w.synced(q, 2)
		w.fill(a, q, 3)
		w.fill(a, r, 1)
		one := w.figures(r).Footprint
		if one <= messageCharge || one > messageCharge+64 {
			t.Errorf("a message of one byte counts for %d", one)
		}
		a.wantUsage("at first", 4*one)
		b.wantUsage("at first", 0)
		a.get(q)
		a.wantUsage("after a get", 3*one)
		w.must(Remote{Caller: a.links}.Move(t.Context(), a.id.Name, uint64(q), "b"))
		w.until("b is master", func() bool { return w.isActingMaster(q) == b })
		a.wantUsage("after a move", one)
		b.wantUsage("after a move", 2*one)
		a = w.restart(0)
		a.wantUsage("after a restart", one)
		w.Must(&state.DeleteQueue{Vhost: "/", Name: "r"})
		a.wantUsage("after a deletion", 0)
	})
}

func TestOnlyTheMasterHasADemand(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.fill(a, q, 3)
		b.consume(q, origin.Consume{Tag: "c", Prefetch: 1})
		time.Sleep(time.Second)
		for n, want := range map[*node]queue.Demand{a: {Ready: 2, Consumers: true}, b: {}} {
			if got, err := n.host.Demand(t.Context(), uint64(q)); err != nil || got != want {
				t.Errorf("%s: %+v, want %+v: %v", n.id.Name, got, want, err)
			}
		}
		if got, err := a.host.Demand(t.Context(), 999); err != nil || got != (queue.Demand{}) {
			t.Errorf("a queue that does not exist: %+v, %v", got, err)
		}
	})
}
