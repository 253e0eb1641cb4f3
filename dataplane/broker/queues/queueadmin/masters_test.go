package queueadmin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/cluster/proposer"
	"warren/dataplane/broker/queues/queuehost"
	"warren/dataplane/link"
	"warren/metadata/state"
)

// cluster plays the metadata and the nodes rabbit@a, b and c with their copies.
type cluster struct {
	*brokertest.Metadata
	t      *testing.T
	down   bool // the node is not up
	silent []string

	mu    sync.Mutex
	calls []string
	moves func(q *state.Queue, to string) error // what the master's node does with a request; nil: it moves
	fills bool                                  // synchronisations take no time
	syncs []queuehost.SyncAnswer                // answers of the master's node, one after the other
	holds map[string]int                        // messages by node; missing: it does not say

	rates     map[string]float64 // publishes per second, by queue
	active    info.ConsumerID    // of every queue
	abandoned string             // why each master has given up its move
	late      string             // the queue whose master does not answer in time
}

func (c *cluster) Voters() []string                         { return []string{brokertest.Self, "b", "c"} }
func (c *cluster) Timeout(work time.Duration) time.Duration { return work }
func (c *cluster) Uptime() time.Duration                    { return time.Hour }
func (c *cluster) SilentNodes() []string                    { return c.silent }
func (c *cluster) StoppingNodes() []string                  { return nil }
func (c *cluster) Up() bool                                 { return !c.down }
func (c *cluster) AwaitEverywhere(context.Context)          { c.note("await") }

func (c *cluster) note(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls = append(c.calls, fmt.Sprintf(format, args...))
}

func (c *cluster) expect(want ...string) {
	c.t.Helper()
	if !slices.Equal(c.calls, want) {
		c.t.Errorf("calls %q, want %q", c.calls, want)
	}
	c.calls = nil
}

func (c *cluster) Move(_ context.Context, node string, queue uint64, to string) error {
	c.note("move from %s to %s", node, to)
	if c.moves != nil {
		return c.moves(c.Queue(queue), to)
	}
	c.Must(&state.TransferMaster{Queue: queue, Epoch: c.Queue(queue).Epoch, To: to})
	return nil
}

func (c *cluster) Sync(_ context.Context, node string, queue uint64, verb queuehost.SyncVerb) (queuehost.SyncAnswer, error) {
	c.note("sync %d on %s", verb, node)
	if c.fills {
		for _, m := range c.Queue(queue).Members {
			if !m.Synchronised && m.State != state.MemberAway {
				c.Mirror(queue, m.Node)
			}
		}
		return queuehost.SyncAnswer{}, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.syncs) == 0 {
		return queuehost.SyncAnswer{}, errors.New("not the master any more")
	}
	a := c.syncs[0]
	c.syncs = c.syncs[1:]
	return a, nil
}

func (c *cluster) UnackedStats(ctx context.Context, node string, queues []uint64) ([]info.Figures, error) {
	return c.Figures(ctx, node, queues)
}

func (c *cluster) Messages(_ context.Context, node string, _ uint64) (int, error) {
	n, ok := c.holds[node]
	if !ok {
		return 0, errors.New("no answer")
	}
	return n, nil
}

func (c *cluster) Watermark(_ context.Context, node string, _ uint64) (queuehost.Watermark, error) {
	n, ok := c.holds[node]
	if !ok {
		return queuehost.Watermark{}, errors.New("no answer")
	}
	return queuehost.Watermark{Received: uint64(n)}, nil
}

func (c *cluster) Peek(context.Context, string, queuehost.PeekRequest) (queuehost.PeekAnswer, error) {
	return queuehost.PeekAnswer{}, nil
}

func (c *cluster) Figures(_ context.Context, node string, queues []uint64) (out []info.Figures, err error) {
	if _, ok := c.holds[node]; !ok {
		return nil, context.DeadlineExceeded
	}
	for _, id := range queues {
		if late := c.Queue(id).Name == c.late; late {
			out = append(out, info.Figures{ID: id, TimedOut: late})
			continue
		}
		out = append(out, info.Figures{ID: id, Known: true, Messages: id, Active: c.active, MoveAbandoned: c.abandoned,
			EndsWithMove: c.Queue(id).AutoDelete, MessageStats: info.Messages{Rates: []float64{info.Published: c.rates[c.Queue(id).Name]}}})
	}
	return out, nil
}

func newMasters(t *testing.T) (*Masters, *cluster) {
	c := &cluster{Metadata: brokertest.NewMetadata(t, "b", "c"), t: t, holds: map[string]int{brokertest.Self: 1, "b": 1, "c": 1}}
	c.SetPolicy("^m", `{"ha-mode":"all"}`)
	return New(brokertest.Self, slog.New(slog.DiscardHandler), c, c, c, nil), c
}

func TestTransfer(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		m, c := newMasters(t)
		q := c.Declare("m1", "b", "c")
		if err := m.Transfer(t.Context(), q, "c"); err != nil {
			t.Fatal(err)
		}
		c.expect("await", "move from b to c", "await")
		if now := c.Queue(q.ID); now.Master != "c" {
			t.Errorf("the master is on %s", now.Master)
		}
		if err := m.Transfer(t.Context(), c.Queue(q.ID), "c"); err != nil {
			t.Errorf("a move to where it is: %v", err)
		}
		c.expect()
		refused := &link.CallError{Code: link.CodeFailed, Text: "a move of its master is under way"}
		for name, tc := range map[string]struct {
			q     *state.Queue
			moves func(*state.Queue, string) error
			want  string
		}{
			"the master's node refuses": {c.Queue(q.ID), func(*state.Queue, string) error { return refused },
				"queue 'm1' in vhost '/' cannot be moved from c to b: a move of its master is under way"},
			"it does not answer": {c.Queue(q.ID), func(*state.Queue, string) error { return link.ErrNotConnected }, "queue 'm1' in vhost '/' cannot be moved from c to b: "},
			"it takes the move back": {c.Queue(q.ID), func(q *state.Queue, _ string) error {
				c.Must(&state.KeepMaster{Queue: q.ID, Epoch: q.Epoch + 1, Node: q.Master})
				return nil
			}, "the old master continues"},
			"no policy mirrors it": {c.Declare("x", "c"), nil, "queue 'x' in vhost '/' is not mirrored"},
			"it is down":           {&state.Queue{Name: "d", Vhost: "/", Status: state.QueueDown}, nil, "queue 'd' in vhost '/' is down"},
		} {
			c.moves = tc.moves
			if err := m.Transfer(t.Context(), tc.q, "b"); err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("%s: %v", name, err)
			}
		}
		c.down = true
		if !errors.Is(m.Transfer(t.Context(), q, "c"), proposer.ErrNotUp) {
			t.Error("a node that is not up moves masters")
		}
	})
}

func TestTransferThatAnotherChangeOvertakes(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		m, c := newMasters(t)
		q := c.Declare("m1", "b", brokertest.Self, "c")
		c.moves = func(q *state.Queue, _ string) error {
			c.Must(&state.TransferMaster{Queue: q.ID, Epoch: q.Epoch, To: brokertest.Self})
			return nil
		}
		if err := m.Transfer(t.Context(), q, "c"); err == nil || !strings.Contains(err.Error(), "its master changed to "+brokertest.Self) {
			t.Errorf("the transfer says: %v", err)
		}
	})
}

// A move whose end cannot be seen ends with the caller's timeout; a queue that is deleted meanwhile does not.
func TestTransferWithoutAnEnd(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		m, c := newMasters(t)
		q := c.Declare("m1", "b", "c")
		c.moves = func(*state.Queue, string) error { return nil }
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := m.Transfer(ctx, q, "c"); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "the outcome of the move") {
			t.Errorf("a move that never ends: %v", err)
		}
		c.moves = func(q *state.Queue, _ string) error {
			time.AfterFunc(time.Second, func() { c.Must(&state.DeleteQueue{Vhost: "/", Name: q.Name}) })
			return nil
		}
		if err := m.Transfer(t.Context(), q, "c"); err == nil || !strings.Contains(err.Error(), "was deleted during its move") {
			t.Errorf("a queue that was deleted: %v", err)
		}
		c.moves, c.abandoned = func(*state.Queue, string) error { return nil }, "the link is too slow"
		err := m.Transfer(t.Context(), c.Declare("m2", "b", "c"), "c")
		if err == nil || !strings.HasSuffix(err.Error(), "cannot be moved from b to c: the link is too slow") {
			t.Errorf("a move that its master gives up: %v", err)
		}
	})
}

// The master of each epoch is asked once to begin, and then how it stands.
func TestSynchronise(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		m, c := newMasters(t)
		q := c.Declare("m1", "b", "c")
		c.syncs = []queuehost.SyncAnswer{{Waiting: 2}, {Waiting: 1}, {}}
		if err := m.Synchronise(t.Context(), q); err != nil {
			t.Error(err)
		}
		c.expect("await", "sync 1 on b", "sync 0 on b", "sync 0 on b", "await")
		c.syncs = []queuehost.SyncAnswer{{Waiting: 2}}
		time.AfterFunc(syncPoll+1, func() {
			c.Must(&state.TransferMaster{Queue: q.ID, Epoch: 1, To: "c"})
			c.mu.Lock()
			defer c.mu.Unlock()
			c.syncs = []queuehost.SyncAnswer{{Waiting: 1}, {}}
		})
		if err := m.Synchronise(t.Context(), q); err != nil {
			t.Error(err)
		}
		c.expect("await", "sync 1 on b", "sync 0 on b", "await", "sync 1 on c", "sync 0 on c", "await")
		// A mirror that the policy has just added is waited for.
		q = c.Declare("n1", "b")
		c.SetPolicy("^n", `{"ha-mode":"all"}`)
		q = c.Queue(q.ID)
		c.syncs = []queuehost.SyncAnswer{{}, {}, {Waiting: 1}, {}}
		time.AfterFunc(syncPoll+1, func() {
			c.Must(&state.MirrorReady{Queue: q.ID, Node: "c", Incarnation: 1})
			c.Must(&state.MirrorReady{Queue: q.ID, Node: brokertest.Self, Incarnation: 1})
		})
		if err := m.Synchronise(t.Context(), q); err != nil {
			t.Error(err)
		}
		c.expect("await", "sync 1 on b", "sync 0 on b", "await", "sync 1 on b", "sync 0 on b", "await")
		if err := m.Synchronise(t.Context(), c.Declare("x", "b")); !errors.Is(err, ErrNotMirrored) {
			t.Errorf("a queue without mirrors: %v", err)
		}
		if err := m.Synchronise(t.Context(), &state.Queue{Status: state.QueueDown}); !errors.Is(err, ErrQueueDown) {
			t.Errorf("a queue that is down: %v", err)
		}
	})
}

func TestCancelSynchronisation(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		m, c := newMasters(t)
		q := c.Declare("m1", "b", "c")
		c.syncs = []queuehost.SyncAnswer{{Cancelled: true}, {}}
		if err := m.CancelSynchronisation(t.Context(), q); err != nil {
			t.Error(err)
		}
		if err := m.CancelSynchronisation(t.Context(), q); !errors.Is(err, ErrNotSyncing) {
			t.Errorf("nothing to cancel: %v", err)
		}
		c.expect("sync 2 on b", "sync 2 on b")
		if err := m.CancelSynchronisation(t.Context(), q); err == nil || !strings.Contains(err.Error(), "ask b about the synchronisation of queue 'm1'") {
			t.Errorf("a master that does not answer: %v", err)
		}
		if err := m.CancelSynchronisation(t.Context(), c.Declare("x", "b")); !errors.Is(err, ErrNotSyncing) {
			t.Errorf("a queue without mirrors: %v", err)
		}
		if err := m.CancelSynchronisation(t.Context(), &state.Queue{Status: state.QueueDown}); !errors.Is(err, ErrQueueDown) {
			t.Errorf("a queue that is down: %v", err)
		}
	})
}

// Figures come from the masters' nodes; one that is silent makes the list incomplete, and hides nobody else's.
func TestFigures(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		m, c := newMasters(t)
		queues := []*state.Queue{c.Declare("m1", "b"), c.Declare("m2", "c"), c.Declare("m3", "b"), {ID: 99, Name: "d", Master: "b", Status: state.QueueDown}}
		list := func() (known []string, complete bool) {
			complete, err := m.Figures(t.Context(), queues, func(q *state.Queue, f info.Figures) error {
				if f.ID != q.ID {
					t.Errorf("%s: figures of queue %d", q.Name, f.ID)
				}
				if f.Known {
					known = append(known, q.Name)
				}
				return nil
			})
			if err != nil {
				t.Error(err)
			}
			slices.Sort(known)
			return known, complete
		}
		if known, complete := list(); !complete || !slices.Equal(known, []string{"m1", "m2", "m3"}) {
			t.Errorf("%v, complete: %v", known, complete)
		}
		c.late = "m1"
		if known, complete := list(); complete || !slices.Equal(known, []string{"m2", "m3"}) {
			t.Errorf("with a queue that hangs: %v, complete: %v", known, complete)
		}
		delete(c.holds, "b")
		if known, complete := list(); complete || !slices.Equal(known, []string{"m2"}) {
			t.Errorf("with a silent node: %v, complete: %v", known, complete)
		}
		stop := errors.New("the tool is gone")
		if _, err := m.Figures(t.Context(), queues, func(*state.Queue, info.Figures) error { return stop }); !errors.Is(err, stop) {
			t.Errorf("a row that fails: %v", err)
		}
		marks := m.Watermarks(t.Context(), c.Declare("m4", "b", "c"))
		if _, silent := marks["b"]; silent || marks["c"].Received != 1 {
			t.Errorf("watermarks %v", marks)
		}
	})
}

// Who lists the queue right after sync_queue finds it synchronised, also through a node that hears of it after the master.
func TestSynchroniseWaitsForThisNode(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		m, c := newMasters(t)
		id := c.Declare("n1", "b").ID
		c.SetPolicy("^n", `{"ha-mode":"nodes","ha-params":["b","c"]}`)
		c.Must(&state.MirrorReady{Queue: id, Node: "c", Incarnation: 1})
		c.syncs = []queuehost.SyncAnswer{{}}
		time.AfterFunc(time.Millisecond, func() { c.Mirror(id, "c") })
		err := m.Synchronise(t.Context(), c.Queue(id))
		if _, synchronised := c.Queue(id).Mirrors(); err != nil || len(synchronised) != 1 {
			t.Errorf("%v are synchronised: %v", synchronised, err)
		}
	})
}

func (*cluster) Keys(context.Context, string, uint64) (info.KeyReport, error) {
	return info.KeyReport{}, nil
}
