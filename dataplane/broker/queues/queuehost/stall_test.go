package queuehost

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"warren/metadata/state"
)

// vacancies counts the lines of a log that report a master who waits for leases.
type vacancies struct{ atomic.Int64 }

func (v *vacancies) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("queue stalled")) && bytes.Contains(line, []byte("leases")) {
		v.Add(1)
	}
	return len(line), nil
}

func TestMasterThatDoesNotActIsReported(t *testing.T) {
	var reported vacancies
	inWorld(t, 3, func(t *testing.T, w *world) {
		a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 3)
		c.set(func(c *node) { c.granted = time.Now().Add(promotionWarnAfter * 3 / 2) })
		w.kill(a)
		time.Sleep(3 * promotionWarnAfter)
		w.fill(b, q, 1)
		if n := reported.Load(); n != 1 {
			t.Errorf("reported %d times, want once", n)
		}
	}, func(c *Config) { c.Log = slog.New(slog.NewTextHandler(&reported, nil)) })
}

// A publisher that waits for its confirm sends nothing more, so only the ring can tell that it is there.
func TestClientsStillWaitIfALeaseEndsWhileTheRingStands(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^q$", `{"ha-mode":"all","ha-sync-mode":"automatic","ha-mirror-timeout":3600000}`)
		q := w.declare(a, "q")
		w.synced(q, 2)
		heal := b.disk.hang()
		number := a.publish(q, "1")
		time.Sleep(2 * StallThreshold)
		a.lease(b, false)
		heal()
		time.Sleep(10 * StallThreshold)
		if got := a.host.AwaitedNodes(); a.confirmed(q, number) || !slices.Equal(got, []string{"b", a.host.cfg.Self.Name}) {
			t.Errorf("without the lease, clients wait for %v", got)
		}
		a.lease(b, true)
		w.until("the message is confirmed", func() bool { return a.confirmed(q, number) })
		a.lease(b, false)
		time.Sleep(10 * StallThreshold)
		if got := a.host.AwaitedNodes(); len(got) > 0 {
			t.Errorf("after the confirm, clients wait for %v", got)
		}
	})
}

// watermarkCalls are links that note when a master asks its mirrors how far they are.
type watermarkCalls struct {
	Peers
	asked *atomic.Bool
}

func (p watermarkCalls) Call(ctx context.Context, node, method string, body []byte) ([]byte, error) {
	if method == callWatermarks {
		p.asked.Store(true)
	}
	return p.Peers.Call(ctx, node, method, body)
}

// The failure detector begins to advise against dropping mirrors while the master waits for their answers.
func TestMirrorStaysIfTheFaultTurnsOutToLieElsewhere(t *testing.T) {
	var asked atomic.Bool
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", `{"ha-mode":"all","ha-sync-mode":"automatic","ha-mirror-timeout":3000}`)
		q := w.declare(a, "q")
		w.synced(q, 2)
		defer w.nodes[1].disk.hang()()
		a.publish(q, "1")
		time.Sleep(10 * time.Second)
		if dropped := proposed[*state.DropMirror](w); !asked.Load() || dropped > 0 {
			t.Errorf("the mirror was asked: %t, and dropped %d times", asked.Load(), dropped)
		}
	}, func(c *Config) { c.Peers, c.KeepsMirrors = watermarkCalls{c.Peers, &asked}, asked.Load })
}
