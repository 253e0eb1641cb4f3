package quarantine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/brokertest/nodetest"
	"warren/dataplane/broker/cluster/proposer"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/message/field"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/store"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// rig is one node: a real store with what was set aside, real proxies and queue processes.
type rig struct {
	*Salvager
	t       *testing.T
	meta    *brokertest.Metadata
	queues  *brokertest.Queues
	disk    *memfs.FS
	store   *store.Store
	up      Incarnation
	end     context.CancelFunc // of the incarnation
	away    bool
	blocked atomic.Bool
	before  func() // called before each message; may be nil
}

func newRig(t *testing.T) *rig { return newRigOf(t, 0) }

// newRigOf is newRig with a size for the store's files; 0 is the default size.
func newRigOf(t *testing.T, fileSize int64) *rig {
	r := &rig{t: t, meta: brokertest.NewMetadata(t), disk: memfs.New()}
	log := slog.New(slog.DiscardHandler)
	var err error
	r.store, err = store.Open(store.Options{
		Dir: "/data", FS: r.disk, Budget: 1 << 20, JournalFileSize: fileSize, Log: log, OnFatal: func(err error) { t.Error(err) },
	})
	must.Succeed(r.t, err)
	t.Cleanup(func() { must.Succeed(r.t, r.store.Close()) })
	r.up.Context, r.end = context.WithCancel(context.Background())
	t.Cleanup(r.end)
	var tasks sync.WaitGroup
	t.Cleanup(tasks.Wait)
	n := nodetest.New(r.up.Context, r.meta, tasks.Go)
	r.queues, r.up.Routes, r.up.Proxies = n.Queues, n.Routes, n.Proxies
	r.Salvager = New(Config{
		Self: brokertest.Self, Log: log, Store: r.store, Queue: r.queues.Queue, Blocked: r.isBlocked, Propose: r.meta.Propose,
		BlockedBesidesLocalDisk: r.isBlocked, CanSpareMemory: func(int64) bool { return true },
		Present: func() (Incarnation, bool) { return r.up, !r.away },
	})
	return r
}

func (r *rig) isBlocked() bool {
	if r.before != nil {
		r.before()
	}
	return r.blocked.Load()
}

// setAside has the store set a copy of a queue aside that holds n messages, and returns the set's name.
func (r *rig) setAside(id uint64, label store.Label, n int) string {
	return r.setAsideOf(id, label, n, 0)
}

// setAsideOf is setAside with messages of a size at least.
func (r *rig) setAsideOf(id uint64, label store.Label, n, size int) string {
	r.t.Helper()
	time.Sleep(time.Nanosecond) // sets are ordered by time
	q, _, err := r.store.Open(backingqueue.ID(id), backingqueue.Options{Durable: true})
	must.Succeed(r.t, err)
	for i := range n {
		body := fmt.Append(nil, i+1)
		body = append(body, make([]byte, max(size-len(body), 0))...)
		_, err := q.Append(backingqueue.Entry{Seq: uint64(i + 1), Message: message.Message{RoutingKey: "old", Persistent: true, Body: body}})
		must.Succeed(r.t, err)
	}
	must.Succeed(r.t, q.Close())
	_, err = r.store.SetAsideAs(backingqueue.ID(id), label)
	must.Succeed(r.t, err)
	sets, err := r.Sets()
	must.Succeed(r.t, err)
	return sets[len(sets)-1].Name
}

func (r *rig) declare(name string) uint64 {
	r.t.Helper()
	return r.meta.Must(&state.DeclareQueue{Vhost: "/", Name: name, Durable: true, Node: brokertest.Self}).Queue
}

func bodies(n int) (out []string) {
	for i := range n {
		out = append(out, fmt.Sprint(i+1))
	}
	return out
}

var ofOrders = store.Label{VHost: "/", Name: "orders", Why: "test"}

// All messages of a set come to its queue again, in order, over several batches, and the set is gone.
func TestPublish(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		id := r.declare("orders")
		const n = 2*batchCount + 5
		set := r.setAside(id, ofOrders, n)
		out, err := r.Publish(t.Context(), Request{Set: set})
		if want := (Result{Published: n, VHost: "/", Target: "queue 'orders' in vhost '/'"}); err != nil || out != want {
			t.Errorf("%+v, %v; want %+v", out, err, want)
		}
		if got := r.queues.Bodies(id); !slices.Equal(got, bodies(n)) {
			t.Errorf("the queue holds %d messages, or in another order", len(got))
		}
		if sets, err := r.Sets(); len(sets) != 0 || err != nil {
			t.Errorf("%d sets are left: %v", len(sets), err)
		}
		if _, err := r.Publish(t.Context(), Request{Set: set}); !errors.Is(err, backingqueue.ErrNotFound) {
			t.Errorf("a set that is gone: %v", err)
		}
	})
}

// Where a set may go, and why it may not.
func TestTargets(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		orders, other := r.declare("orders"), r.declare("other")
		named, nameless := r.setAside(orders, ofOrders, 2), r.setAside(other, store.Label{}, 1)
		r.meta.Must(&state.DeleteQueue{Vhost: "/", Name: "other"})
		unknown := r.setAside(99, store.Label{}, 1)
		r.meta.Must(&state.Bind{Binding: state.Binding{Vhost: "/", Source: "amq.topic", Kind: state.KindQueue, Destination: "orders", RoutingKey: "new"}})
		r.meta.Must(&state.DeclareExchange{Vhost: "/", Name: "h", Type: "x-recent-history"})
		r.declare(state.HistoryQueue("h"))
		for _, tc := range []struct {
			name string
			r    Request
			code uint16
			text string
		}{
			{"its queue is not known", Request{Set: unknown}, door.PreconditionFailed, "name a queue or an exchange"},
			{"its queue was deleted and the set does not name it", Request{Set: nameless}, door.PreconditionFailed, "name a queue or an exchange"},
			{"no such queue", Request{Set: named, Queue: "x"}, door.NotFound, "no queue 'x' in vhost '/'"},
			{"no such exchange", Request{Set: named, Exchange: "x"}, door.NotFound, "no exchange 'x' in vhost '/'"},
			{"no binding for its old key", Request{Set: named, Exchange: "amq.topic"}, door.NoRoute, "no queue is bound for routing key 'old'"},
			{"only a history", Request{Set: named, Exchange: "h"}, door.NoRoute, "no queue is bound"},
		} {
			out, err := r.Publish(t.Context(), tc.r)
			var refused *door.Error
			if !errors.As(err, &refused) || refused.Code != tc.code || !strings.Contains(err.Error(), tc.text) || out.Published != 0 {
				t.Errorf("%s: %+v, %v", tc.name, out, err)
			}
		}
		out, err := r.Publish(t.Context(), Request{Set: named, Exchange: "amq.topic", RoutingKey: "new", Keep: true})
		if err != nil || out.Published != 2 || !out.Kept || r.queues.Len(orders) != 2 {
			t.Errorf("through an exchange: %+v, %v; the queue holds %d", out, err, r.queues.Len(orders))
		}
		out, err = r.Publish(t.Context(), Request{Set: named, Restart: true})
		if err != nil || out.Published != 2 || out.Before != 0 || out.Kept || r.queues.Len(orders) != 4 {
			t.Errorf("from the beginning: %+v, %v; the queue holds %d", out, err, r.queues.Len(orders))
		}
	})
}

// What is interrupted continues where it was: only what was not confirmed comes again.
func TestPublishContinues(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		id := r.declare("orders")
		const n = batchCount + 10
		set := r.setAside(id, ofOrders, n)
		ctx, cancel := context.WithCancel(t.Context())
		messages := 0
		r.before = func() {
			messages++
			if messages == batchCount+5 {
				r.queues.Hold(id)
				cancel()
			}
		}
		out, err := r.Publish(ctx, Request{Set: set})
		if !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "the same command resumes there") || !out.Kept {
			t.Fatalf("interrupted: %+v, %v", out, err)
		}
		if out.Published < batchCount || out.Published >= batchCount+5 {
			t.Errorf("interrupted after %d messages were confirmed", out.Published)
		}
		first := out.Published
		r.queues.Release(id)
		out, err = r.Publish(t.Context(), Request{Set: set})
		if err != nil || out.Before != first || out.Before+out.Published != n || out.Kept {
			t.Errorf("continued: %+v after %d, %v", out, first, err)
		}
		got := slices.Compact(slices.SortedFunc(slices.Values(r.queues.Bodies(id)), func(a, b string) int { return len(a)*10 - len(b)*10 + strings.Compare(a, b) }))
		if !slices.Equal(got, bodies(n)) {
			t.Errorf("%d different messages of %d", len(got), n)
		}
	})
}

// publish runs Publish beside the test, which sees how far it comes.
func (r *rig) publish(ctx context.Context, q Request) <-chan error {
	done := make(chan error, 1)
	go func() {
		_, err := r.Publish(ctx, q)
		done <- err
	}()
	synctest.Wait()
	return done
}

// Publishing waits like a client's for the end of an alarm, and ends with the incarnation.
func TestPublishWaits(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		id := r.declare("orders")
		first, second := r.setAside(id, ofOrders, 3), r.setAside(id, ofOrders, 4)
		r.blocked.Store(true)
		done := r.publish(t.Context(), Request{Set: first})
		if _, err := r.Publish(t.Context(), Request{Set: first}); !errors.Is(err, backingqueue.ErrOpen) {
			t.Errorf("a second command: %v", err)
		}
		time.Sleep(time.Minute)
		if n := r.queues.Len(id); n != 0 {
			t.Errorf("%d messages were published while publishers are blocked", n)
		}
		r.blocked.Store(false)
		if err := <-done; err != nil || r.queues.Len(id) != 3 {
			t.Errorf("after the alarm: %v, %d messages", err, r.queues.Len(id))
		}
		r.blocked.Store(true)
		done = r.publish(t.Context(), Request{Set: second})
		r.end()
		if err := <-done; !errors.Is(err, proposer.ErrNotUp) {
			t.Errorf("the incarnation has ended: %v", err)
		}
		r.away = true
		if _, err := r.Publish(t.Context(), Request{Set: "none"}); !errors.Is(err, proposer.ErrNotUp) {
			t.Errorf("a node that is not up: %v", err)
		}
	})
}

// What a crash can publish twice has a limit, in messages and in bytes.
func TestUnconfirmedMessages(t *testing.T) {
	for _, c := range []struct{ messages, size, most int }{
		{2 * batchCount, 1, batchCount}, {10, batchBytes/3 + 1, 3},
	} {
		brokertest.Run(t, func(t *testing.T) {
			r := newRig(t)
			id := r.declare("orders")
			set := r.setAsideOf(id, ofOrders, c.messages, c.size)
			r.queues.Hold(id)
			ctx, cancel := context.WithCancel(t.Context())
			done := r.publish(ctx, Request{Set: set})
			if n := r.queues.Len(id); n != c.most {
				t.Errorf("%d messages of %d bytes are published without a confirm, want %d", n, c.size, c.most)
			}
			cancel()
			if err := <-done; !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
		})
	}
}

// A queue that takes no more stops the command, which goes on behind what was taken.
func TestRefusedMessages(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		args, err := field.AppendTable(nil, door.Table{"x-max-length": int32(2), "x-overflow": "reject-publish"})
		must.Succeed(r.t, err)
		id := r.meta.Must(&state.DeclareQueue{Vhost: "/", Name: "orders", Durable: true, Node: brokertest.Self, Arguments: args}).Queue
		set := r.setAside(id, ofOrders, 5)
		out, err := r.Publish(t.Context(), Request{Set: set})
		if err == nil || !strings.Contains(err.Error(), "message 3 was refused: its queue is full") || out.Published != 2 || !out.Kept {
			t.Errorf("%+v, %v", out, err)
		}
		r.declare("other")
		out, err = r.Publish(t.Context(), Request{Set: set, VHost: "/", Queue: "other"})
		if err != nil || out.Before != 2 || out.Published != 3 || out.Kept {
			t.Errorf("to another queue: %+v, %v", out, err)
		}
	})
}

// What the disk has lost is reported, the rest is published, and the set is kept for whoever can read more of it.
func TestDamagedSet(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		id := r.declare("orders")
		name := r.setAsideOf(id, ofOrders, 5, 1000)
		sets, err := r.Sets()
		must.Succeed(r.t, err)
		must.Succeed(r.t, r.disk.FlipBit(sets[0].Path+"/0000000001.segment", 2500, 3))
		out, err := r.Publish(t.Context(), Request{Set: name})
		if err != nil || out.Published != 4 || out.Damage == "" || !out.Kept {
			t.Errorf("%+v, %v", out, err)
		}
		if n := r.queues.Len(id); n != 4 {
			t.Errorf("the queue holds %d messages of 4 that can be read", n)
		}
	})
}

// Sets that do not say whose they are get the queue's name as long as it exists.
func TestNamesOfSets(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		id := r.declare("other")
		r.setAside(id, ofOrders, 1)
		r.setAside(id, store.Label{}, 1)
		r.setAside(99, store.Label{}, 1)
		sets, err := r.Sets()
		must.Succeed(r.t, err)
		var names []string
		for _, s := range sets {
			names = append(names, s.VHost+s.Label.Name)
		}
		if want := []string{"/orders", "/other", ""}; !slices.Equal(names, want) {
			t.Errorf("%q, want %q", names, want)
		}
		if out, err := r.Publish(t.Context(), Request{Set: sets[1].Name}); err != nil || out.Published != 1 {
			t.Errorf("to the queue that exists: %+v, %v", out, err)
		}
	})
}

func TestUnfinishedLookCountsForNoOtherTarget(t *testing.T) {
	for target, want := range map[string]int{"look": 5, "orders": 0} {
		brokertest.Run(t, func(t *testing.T) {
			r := newRig(t)
			aside, err := r.cfg.Store.OpenQuarantineSet(r.setAside(r.declare("orders"), ofOrders, 12))
			if err != nil {
				t.Fatal(err)
			}
			defer aside.Close()
			aside.Set.Published, aside.Set.Target = 5, "look"
			new(Request).chooseStart(aside, target)
			if aside.Set.Published != want {
				t.Errorf("%s begins after %d messages, want %d", target, aside.Set.Published, want)
			}
		})
	}
}
