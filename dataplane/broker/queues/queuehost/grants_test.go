package queuehost

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/link"
	"warren/dataplane/queue/protocol"
)

// granting plays a node that is asked for its grants.
type granting struct {
	Peers
	answer func(context.Context) error
	asked  atomic.Int32
}

func (p *granting) Call(ctx context.Context, _, _ string, _ []byte) ([]byte, error) {
	p.asked.Add(1)
	return nil, p.answer(ctx)
}

// One answer serves all queues that were promoted up to its index. It says nothing of later ones, or of another incarnation.
func TestGrantsAreAskedForOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		peer := &granting{answer: func(context.Context) error { time.Sleep(time.Second); return nil }}
		g := newGrants(&Config{Peers: peer, Lease: time.Second})
		for _, step := range []struct {
			incarnation, index uint64
			questions          int32
		}{{1, 10, 1}, {1, 10, 0}, {1, 9, 0}, {1, 11, 1}, {2, 11, 1}} {
			var queues sync.WaitGroup
			for range 100 {
				queues.Go(func() { g.wait(t.Context(), protocol.NodeID{Name: "b", Incarnation: step.incarnation}, step.index) })
			}
			queues.Wait()
			if got := peer.asked.Swap(0); got != step.questions {
				t.Errorf("%+v: %d questions", step, got)
			}
		}
	})
}

// Silence and errors are no answer. When the queue that asks gives up, the next one asks in its place.
func TestGrantsWithoutAnAnswer(t *testing.T) {
	for name, fail := range map[string]func(context.Context) error{
		"silent":   func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
		"unlinked": func(context.Context) error { return link.ErrNotConnected },
	} {
		synctest.Test(t, func(t *testing.T) {
			back := time.Now().Add(10 * time.Second)
			peer := &granting{answer: func(ctx context.Context) error {
				if time.Now().Before(back) {
					return fail(ctx)
				}
				return nil
			}}
			g, b := newGrants(&Config{Peers: peer, Lease: time.Second}), protocol.NodeID{Name: "b"}
			for _, timeout := range []time.Duration{5 * time.Second, time.Second} {
				go func() {
					ctx, cancel := context.WithTimeout(t.Context(), timeout)
					defer cancel()
					if began := time.Now(); g.wait(ctx, b, 1) || time.Since(began) != timeout {
						t.Errorf("%s: a wait of %v ended after %v", name, timeout, time.Since(began))
					}
				}()
				synctest.Wait()
			}
			if !g.wait(t.Context(), b, 1) || time.Since(back) < 0 || time.Since(back) > 3*time.Second {
				t.Errorf("%s: cleared %v after the node's return", name, time.Since(back))
			}
		})
	}
}

// lagging is a node that learns late of a death, and has a lease outstanding until after that.
type lagging struct {
	Metadata
	Leases
	learns, expires time.Time
}

func (l lagging) WaitApplied(context.Context, uint64) error {
	time.Sleep(time.Until(l.learns))
	return nil
}

func (l lagging) OutstandingUnfenced() time.Duration {
	if time.Now().Before(l.learns) {
		return 0
	}
	return time.Until(l.expires)
}

// A node that has not applied a death yet knows of no lease to a dead node. It must not say so (metadata.md, Never two masters).
func TestGrantsOfALaggingNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := lagging{learns: time.Now().Add(time.Second), expires: time.Now().Add(3 * time.Second)}
		short, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if err := waitGrantsClear(short, l, 1); err == nil {
			t.Error("clear while a lease runs")
		}
		if err := waitGrantsClear(t.Context(), l, 1); err != nil || !time.Now().Equal(l.expires) {
			t.Errorf("%v after the lease: %v", time.Since(l.expires), err)
		}
	})
}
