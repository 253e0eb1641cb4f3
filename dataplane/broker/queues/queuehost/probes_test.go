package queuehost

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/broker/queues/mastership"
	"warren/dataplane/broker/queues/queuehost/internal/peers"
	"warren/dataplane/link"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// troubles are what the test plays of the links of node c, and the elections that the other nodes have asked for.
type troubles struct {
	silent    atomic.Bool // no probe of c is answered, and no byte of c is counted
	narrow    atomic.Bool // c measures its links as very slow
	lossy     atomic.Bool
	elections atomic.Int64
	toItself  atomic.Int64 // probes
}

func (tr *troubles) configure(c *Config) {
	c.Peers = troubledPeers{c.Peers, tr, c.Self.Name}
	c.HasLossyLinks = func(node string) bool { return node == "c" && tr.lossy.Load() }
	c.ReplaceLeader = func(node string) {
		if node == "c" {
			tr.elections.Add(1)
		}
	}
}

type troubledPeers struct {
	Peers
	*troubles
	self string
}

func (p troubledPeers) Send(node string, kind link.FrameKind, parts ...[]byte) error {
	if node == p.self {
		p.toItself.Add(1)
	}
	if node == "c" && p.silent.Load() {
		return nil
	}
	return p.Peers.Send(node, kind, parts...)
}

func (p troubledPeers) Received(node string) uint64 {
	if node == "c" && p.silent.Load() {
		return 0
	}
	return p.Peers.Received(node)
}

func (p troubledPeers) Call(ctx context.Context, node, method string, body []byte) ([]byte, error) {
	if method == peers.CallRates && p.narrow.Load() {
		return link.Marshal(map[string]float64{})
	}
	return p.Peers.Call(ctx, node, method, body)
}

// withTroubles runs a test with three nodes and a queue whose master is on the first.
func withTroubles(t *testing.T, policy string, copies int, test func(t *testing.T, w *world, q backingqueue.ID, tr *troubles)) {
	var tr troubles
	inWorld(t, 3, func(t *testing.T, w *world) {
		w.SetPolicy("^q$", policy)
		q := w.declare(w.nodes[0], "q")
		w.synced(q, copies)
		test(t, w, q, &tr)
		if n := tr.toItself.Load(); n > 0 {
			t.Errorf("nodes have probed themselves %d times", n)
		}
	}, tr.configure)
}

// wantLeftOut fails unless operators are told that c is left out for this cause, or with "" that no mirror is.
func (w *world) wantLeftOut(q backingqueue.ID, cause mastership.Cause) {
	w.t.Helper()
	want := map[string]string{}
	if cause != "" {
		want["c"] = string(cause)
	}
	m, _ := w.record(q).Member("c")
	if got := w.figures(q).ExcludedMirrors; !maps.Equal(got, want) || (m.State == state.MemberUp) != (cause == "") {
		w.t.Errorf("left out: %v, want %v; c is %v", got, want, m.State)
	}
}

func TestSilentMirrorIsLeftOutUntilItsLinksCarryTheLoad(t *testing.T) {
	withTroubles(t, patientlyMirrored, 3, func(t *testing.T, w *world, q backingqueue.ID, tr *troubles) {
		heal := w.nodes[2].disk.hang()
		tr.silent.Store(true)
		tr.narrow.Store(true)
		number := w.nodes[0].publish(q, "1")
		time.Sleep(100 * time.Millisecond)
		w.wantLeftOut(q, "")
		time.Sleep(200 * time.Millisecond)
		if !w.nodes[0].confirmed(q, number) || tr.elections.Load() > 0 {
			t.Errorf("confirmed: %t, after %d elections", w.nodes[0].confirmed(q, number), tr.elections.Load())
		}
		w.wantLeftOut(q, mastership.CauseSilent)
		heal()
		tr.silent.Store(false)
		for range 30 {
			w.fill(w.nodes[0], q, 1)
			time.Sleep(time.Second)
		}
		w.wantLeftOut(q, mastership.CauseSilent)
		tr.narrow.Store(false)
		time.Sleep(15 * time.Second)
		w.wantLeftOut(q, "")
	})
}

func TestMirrorStaysIfItAnswersOrIsNeeded(t *testing.T) {
	const needed = `{"ha-mode":"all","ha-sync-mode":"automatic","ha-mirror-timeout":3600000,"ha-min-in-sync":3}`
	for policy, silent := range map[string]bool{patientlyMirrored: false, needed: true} {
		withTroubles(t, policy, 3, func(t *testing.T, w *world, q backingqueue.ID, tr *troubles) {
			defer w.nodes[2].disk.hang()()
			tr.silent.Store(silent)
			w.nodes[0].publish(q, "1")
			time.Sleep(time.Second)
			w.wantLeftOut(q, "")
			if n := tr.elections.Load(); n > 0 {
				t.Errorf("%d elections were asked for", n)
			}
		})
	}
}

// The silent node may lead the metadata, and nothing is committed then.
func TestLastingSilenceAsksForAnElectionEverySecond(t *testing.T) {
	withTroubles(t, patientlyMirrored, 3, func(t *testing.T, w *world, q backingqueue.ID, tr *troubles) {
		defer w.nodes[2].disk.hang()()
		tr.silent.Store(true)
		w.holdBack(everyCommand)
		number := w.nodes[0].publish(q, "1")
		for want, after := range []time.Duration{300 * time.Millisecond, 300 * time.Millisecond, time.Second} {
			time.Sleep(after)
			if got := tr.elections.Load(); got != int64(want) || w.nodes[0].confirmed(q, number) {
				t.Errorf("%d elections, want %d; confirmed: %t", got, want, w.nodes[0].confirmed(q, number))
			}
		}
		w.holdBack(nil)
		w.until("the publisher continues", func() bool { return w.nodes[0].confirmed(q, number) })
		if n := proposed[*state.LeaveOutMirror](w); n != 1 {
			t.Errorf("the mirror was left out %d times", n)
		}
	})
}

func TestMirrorWithALastinglySlowDiskIsLeftOut(t *testing.T) {
	withTroubles(t, patientlyMirrored, 3, func(t *testing.T, w *world, q backingqueue.ID, _ *troubles) {
		for i, n := range w.nodes {
			n.disk.syncTime.Store(int64([]time.Duration{2, 2, 60}[i] * time.Millisecond))
		}
		began := time.Now()
		for proposed[*state.LeaveOutMirror](w) == 0 && time.Since(began) < 10*time.Second {
			w.fill(w.nodes[0], q, 1)
		}
		if took := time.Since(began); took < time.Second {
			t.Errorf("the mirror was left out after %v", took)
		}
		w.wantLeftOut(q, mastership.CauseDisk)
	})
}

func TestMirrorIsLeftOutWhileItsLinksLosePackets(t *testing.T) {
	withTroubles(t, patientlyMirrored, 3, func(t *testing.T, w *world, q backingqueue.ID, tr *troubles) {
		w.holdBack(func(cmd state.Command) bool { _, transfer := cmd.(*state.TransferMaster); return transfer })
		tr.lossy.Store(true)
		w.fill(w.nodes[0], q, 1)
		time.Sleep(30 * time.Second)
		w.wantLeftOut(q, mastership.CauseLossy)
		tr.lossy.Store(false)
		time.Sleep(15 * time.Second)
		w.wantLeftOut(q, "")
	})
}

func TestNodeMeasuresItsLinksToTheOthers(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		rates, err := link.Ask[map[string]float64](t.Context(), w.nodes[0].links, "b", peers.CallRates, nil)
		w.must(err)
		if got := slices.Sorted(maps.Keys(rates)); !slices.Equal(got, []string{"c", w.nodes[0].id.Name}) || rates["c"] <= 0 {
			t.Errorf("b has measured %v", rates)
		}
	})
}

func TestMirrorWhoseLeaseIsMissingIsDroppedAfterItsTimeout(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", `{"ha-mode":"all","ha-sync-mode":"automatic","ha-mirror-timeout":3000}`)
		q := w.declare(a, "q")
		w.synced(q, 3)
		a.lease(w.nodes[2], false)
		time.Sleep(10 * time.Second)
		began := time.Now()
		w.store(a, q, "1")
		if waited := time.Since(began); waited < 3*time.Second || waited > 4*time.Second {
			t.Errorf("the publisher has waited for %v", waited)
		}
		if _, synchronised := w.record(q).Mirrors(); !slices.Equal(synchronised, []string{"b"}) {
			t.Errorf("the synchronised mirrors are %v", synchronised)
		}
	})
}
