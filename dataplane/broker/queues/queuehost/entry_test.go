package queuehost

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/link"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/store"
	"warren/metadata/state"
)

// countedOffers are links that count the calls with which mirrors offer themselves.
type countedOffers struct {
	Peers
	count *atomic.Int64
}

func (p countedOffers) Call(ctx context.Context, node, method string, body []byte) ([]byte, error) {
	if method == callOffers {
		p.count.Add(1)
	}
	return p.Peers.Call(ctx, node, method, body)
}

// Each offer wakes the queue at its master.
func TestMirrorInTheViewIsNotOfferedAgain(t *testing.T) {
	var offers atomic.Int64
	inWorld(t, 2, func(t *testing.T, w *world) {
		q := w.declare(w.nodes[0], "q")
		w.SetPolicy("^q$", mirrored)
		w.synced(q, 2)
		toJoin := offers.Swap(0)
		time.Sleep(5 * offerMax)
		if toJoin == 0 || offers.Load() > 0 {
			t.Errorf("%d offers before the mirror has joined, and %d afterwards", toJoin, offers.Load())
		}
	}, func(c *Config) { c.Peers = countedOffers{c.Peers, &offers} })
}

// Only a mirror that has followed its master to the end knows how many messages its promotion loses.
func TestLossOfARevivedQueueIsExactOnlyIfTheMirrorSawTheEnd(t *testing.T) {
	for _, sawTheEnd := range []bool{true, false} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			a := w.nodes[0]
			q := w.declare(a, "q")
			w.fill(a, q, 7)
			w.SetPolicy("^q$", onAAndB+`,"ha-promote-on-failure":"when-synced"}`)
			w.until("b follows", func() bool { return len(w.record(q).View()) == 2 })
			w.fill(a, q, 2)
			if !sawTheEnd {
				w.kill(w.nodes[1])
				w.fill(a, q, 3)
			}
			w.kill(a)
			if !sawTheEnd {
				w.restart(1)
			}
			w.Must(&state.ForgetNode{Node: a.id.Name})
			w.SetPolicy("^q$", onAAndB+`,"ha-promote-on-failure":"always"}`)
			if f := w.figures(q); f.Messages != 2 || f.Lost != 7 || f.LostMore == sawTheEnd {
				t.Errorf("saw the end: %t: the queue holds %d messages, and has lost %d (perhaps more: %t)", sawTheEnd, f.Messages, f.Lost, f.LostMore)
			}
		})
	}
}

// The last copy of a queue may go on vouching for it only if that copy can name what its disk has lost.
func TestCopyThatCannotNameItsDamageStopsVouching(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", `{"ha-mode":"all","ha-promote-on-failure":"when-synced"}`)
		q := w.declare(a, "q")
		w.fill(a, q, 2)
		c := a.host.copy(q)
		c.do(func() error {
			_, err := c.store.SetMeta([]byte("unreadable"))
			return errors.Join(err, errBroken)
		})
		time.Sleep(time.Minute)
		if record := w.record(q); record.Status != state.QueueDown || record.Vouches(a.id.Name) {
			t.Errorf("the queue is %v, and the copy vouches for it: %t", record.Status, record.Vouches(a.id.Name))
		}
	})
}

func TestQueuesServeTheClientsOfANodeThatJoinsTheCluster(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		q := w.declare(w.nodes[0], "q")
		w.store(w.nodes[0], q, "old")
		b := w.newNode(protocol.NodeID{Name: "b", Incarnation: 1}, newDisk())
		w.mu.Lock()
		w.nodes = append(w.nodes, b)
		w.mu.Unlock()
		w.Must(&state.NodeUp{Node: "b", Incarnation: 1, Versions: state.Versions{Features: state.SupportedFeatures()}})
		w.connect()
		w.store(b, q, "new")
		w.wantBodies(q, "old", "new")
	})
}

// swallowedSync are links that lose the frames of synchronisations for as long as the test says.
type swallowedSync struct {
	Peers
	on *atomic.Bool
}

func (p swallowedSync) Queue(to link.PeerID, f link.Flow, kind link.FrameKind, parts ...[]byte) (int, error) {
	if kind == FrameSync && p.on.Load() {
		return 1 << 20, nil
	}
	return p.Peers.Queue(to, f, kind, parts...)
}

// What was under way on a link that has ended is sent again, without a wait for the mirror's answer to time out.
func TestSynchronisationBeginsAgainWhenItsLinkHasEnded(t *testing.T) {
	var swallowed atomic.Bool
	swallowed.Store(true)
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.fill(a, q, 3)
		w.SetPolicy("^q$", mirrored)
		time.Sleep(time.Second)
		swallowed.Store(false)
		a.links.Reset("b")
		began := time.Now()
		w.synced(q, 2)
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("the mirror was synchronised after %v", took)
		}
	}, func(c *Config) { c.Peers = swallowedSync{c.Peers, &swallowed} })
}

func TestRestartedCopyThatCannotNameItsDamageStopsVouching(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", `{"ha-mode":"all","ha-promote-on-failure":"when-synced"}`)
		q := w.declare(a, "q")
		w.fill(a, q, 2)
		w.kill(a)
		stopped, err := store.Open(store.Options{Dir: "/data", FS: a.disk, Budget: 64 << 20, Log: a.host.cfg.Log})
		w.must(err)
		content, _, err := stopped.Open(q, backingqueue.Options{Durable: true})
		w.must(err)
		_, err = content.SetMeta([]byte("unreadable"))
		w.must(errors.Join(err, content.Close(), stopped.Close()))
		w.restart(0)
		time.Sleep(10 * time.Second)
		if record := w.record(q); record.Status != state.QueueDown || record.Vouches(a.id.Name) {
			t.Errorf("the queue is %v, and the copy vouches for it: %t", record.Status, record.Vouches(a.id.Name))
		}
	})
}
