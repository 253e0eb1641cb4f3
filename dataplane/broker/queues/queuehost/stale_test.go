package queuehost

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// unanswered are links on which calls of one method fail.
type unanswered struct {
	Peers
	method string
}

func (p unanswered) Call(ctx context.Context, node, method string, body []byte) ([]byte, error) {
	if method == p.method {
		return nil, errors.New("no answer")
	}
	return p.Peers.Call(ctx, node, method, body)
}

// A copy has lost its place while its node was away. It joins its queue once more, unless the queue is known to be whole.
func TestStaleCopyIsDropped(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile  func(*world)
		within     time.Duration
		readmitted bool
	}{
		"the queue is whole": {func(*world) {}, 2 * stalePause, false},
		"the queue is down":  {func(w *world) { w.kill(w.nodes[0]) }, 2 * stalePause, true},
		"the queue has lost a message": {func(w *world) {
			w.kill(w.nodes[0])
			w.nodes[0].rot()
			w.restart(0)
			time.Sleep(5 * time.Second)
		}, 2 * stalePause, true},
		"the master does not answer": {func(w *world) {
			w.configure = append(w.configure, func(c *Config) { c.Peers = unanswered{c.Peers, callQueues} })
		}, (staleAttempts + 1) * stalePause, true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, func(t *testing.T, w *world) {
				a := w.nodes[0]
				w.SetPolicy("^q$", mirrored)
				q := w.declare(a, "q")
				w.synced(q, 2)
				w.withRottenMessage(a, q)
				w.kill(w.nodes[1])
				w.SetPolicy("^q$", `{"max-length":100}`)
				time.Sleep(5 * time.Second)
				c.meanwhile(w)
				b := w.restart(1)
				time.Sleep(c.within)
				wantEqual(t, "readmitted", proposed[*state.ReadmitCopy](w) > 0, c.readmitted)
				if left := b.store.IDs(); !c.readmitted && len(left)+b.quarantined() > 0 {
					t.Errorf("b keeps the copies %v, and has set %d messages aside", left, b.quarantined())
				}
			})
		})
	}
}

// A node has a queue's copy on its disk, but has not opened the copy yet when the queue is deleted.
func TestUnopenedCopyOfADeletedQueueIsHandedOn(t *testing.T) {
	deleteQueue := func(w *world) { w.Must(&state.DeleteQueue{Vhost: "/", Name: "q"}) }
	for name, c := range map[string]struct {
		stale    bool
		delete   func(*world)
		orphaned int
	}{
		"a mirror":                       {false, deleteQueue, 1},
		"a mirror, with a tombstone":     {false, (*world).keep, 0},
		"a stale copy":                   {true, deleteQueue, 1},
		"a stale copy, with a tombstone": {true, (*world).keep, 1},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, func(t *testing.T, w *world) {
				q := w.withTwoMessages()
				w.kill(w.nodes[1])
				if c.stale {
					w.SetPolicy("^q$", `{"max-length":100}`)
				}
				var orphaned []backingqueue.ID
				w.configure = append(w.configure, func(c *Config) {
					c.Peers = unanswered{c.Peers, callQueues}
					c.Orphaned = func(id backingqueue.ID) { orphaned = append(orphaned, id) }
				})
				b := w.reopen(1)
				w.declare(w.nodes[0], "elsewhere")
				w.Must(&state.DeleteQueue{Vhost: "/", Name: "elsewhere"})
				c.delete(w)
				time.Sleep((staleAttempts + 1) * stalePause)
				if want := slices.Repeat([]backingqueue.ID{q}, c.orphaned); !slices.Equal(orphaned, want) {
					t.Errorf("the copies %v are handed on, want %v", orphaned, want)
				}
				if !b.store.Has(q) {
					t.Error("the host has deleted the copy itself")
				}
			})
		})
	}
}
