package replacement

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/metadata/policy"
	"warren/metadata/state"
)

func nodesOf(status map[string]state.NodeStatus) map[string]*state.Node {
	nodes := map[string]*state.Node{}
	for name, s := range status {
		nodes[name] = &state.Node{Name: name, Status: s}
	}
	return nodes
}

// A member is replaced when its node has been away for the delay, counted from when this node saw it.
func TestAbsences(t *testing.T) {
	now := time.Unix(1000, 0)
	a := newAbsences(time.Minute)
	both := nodesOf(map[string]state.NodeStatus{"a": state.NodeRunning, "b": state.NodeRunning})
	gone := nodesOf(map[string]state.NodeStatus{"a": state.NodeRunning, "b": state.NodeDown})
	for _, step := range []struct {
		after time.Duration
		nodes map[string]*state.Node
		late  bool
	}{
		{0, both, false}, {time.Hour, gone, false}, {time.Minute - 1, gone, false}, {1, gone, true}, {time.Hour, gone, true},
		{0, both, false}, {0, gone, false}, {time.Minute, gone, true},
		{0, nodesOf(map[string]state.NodeStatus{"a": state.NodeRunning}), false}, {0, gone, false},
	} {
		now = now.Add(step.after)
		if late := a.overdueNodes(now, step.nodes); late["b"] != step.late || late["a"] {
			t.Errorf("at %v: %v are late", now.Sub(time.Unix(1000, 0)), late)
		}
	}
}

func TestWhoIsReplaced(t *testing.T) {
	now := time.Unix(1000, 0)
	exactly, err := policy.Parse(`{"ha-mode":"exactly","ha-params":2}`, false)
	if err != nil {
		t.Fatal(err)
	}
	all, err := policy.Parse(`{"ha-mode":"all"}`, false)
	if err != nil {
		t.Fatal(err)
	}
	late := map[string]bool{"b": true}
	queue := func(change func(*state.Queue)) *state.Queue {
		q := &state.Queue{ID: 7, Master: "a", Status: state.QueueRunning, Effective: exactly, Members: []state.Member{
			{Node: "a", State: state.MemberUp}, {Node: "b", State: state.MemberAway},
		}}
		change(q)
		return q
	}
	for _, tc := range []struct {
		name   string
		change func(*state.Queue)
		want   string
	}{
		{"a member that is away", func(*state.Queue) {}, "b"},
		{"one whose node is not late", func(q *state.Queue) { q.Members[1].Node = "c" }, ""},
		{"one that is replaced", func(q *state.Queue) {
			q.Members = append(q.Members, state.Member{Node: "c", State: state.MemberJoining, Replaces: "b"})
		}, ""},
		{"one that is back", func(q *state.Queue) { q.Members[1].State = state.MemberJoining }, ""},
		{"one that is leaving", func(q *state.Queue) { q.Members[1].Leaving = true }, ""},
		{"of a queue that is everywhere", func(q *state.Queue) { q.Effective = all }, ""},
		{"of a queue that is down", func(q *state.Queue) { q.Status = state.QueueDown }, ""},
		{"of an exclusive queue", func(q *state.Queue) { q.Exclusive = true }, ""},
	} {
		if got := newAbsences(time.Minute).memberToReplace(now, queue(tc.change), late); got != tc.want {
			t.Errorf("%s: %q is replaced, want %q", tc.name, got, tc.want)
		}
	}
	a, q := newAbsences(time.Minute), queue(func(*state.Queue) {})
	a.postpone(now, q.ID)
	if got := a.memberToReplace(now.Add(time.Minute-1), q, late); got != "" {
		t.Error("asked for a replacement again at once, though no node was left")
	}
	if got := a.memberToReplace(now.Add(time.Minute), q, late); got != "b" {
		t.Error("never asked again for a replacement")
	}
}

// cluster is metadata that return refusals in the result, as raftstore.Store does.
type cluster struct {
	*brokertest.Metadata
	leads atomic.Bool
	asked atomic.Int32
}

func (c *cluster) IsLeader() bool { return c.leads.Load() }

func (c *cluster) Propose(ctx context.Context, cmd state.Command) (state.Result, error) {
	c.asked.Add(1)
	r, err := c.Metadata.Propose(ctx, cmd)
	if r.Refusal() != nil {
		err = nil
	}
	return r, err
}

// Only the leader proposes, but a new one has counted the time. It tries again soon after an error, and rarely while no node is left.
func TestRun(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		c := &cluster{Metadata: brokertest.NewMetadata(t, "b")}
		c.SetPolicy("q", `{"ha-mode":"exactly","ha-params":2}`)
		q := c.Declare("q", brokertest.Self, "b")
		c.Must(&state.NodesDown{Nodes: []state.DownNode{{Node: "b", Incarnation: 1, Reason: state.ReasonFailure}}})
		go Run(t.Context(), c, time.Minute, slog.New(slog.DiscardHandler))
		asks := func(when string, within time.Duration, want int32) {
			t.Helper()
			time.Sleep(within)
			synctest.Wait()
			if got := c.asked.Swap(0); got != want {
				t.Errorf("%s: %d proposals, want %d", when, got, want)
			}
		}
		asks("as a follower", 2*time.Minute, 0)
		c.Fail(func(state.Command) error { return context.DeadlineExceeded })
		c.leads.Store(true)
		asks("without an answer", 3*interval, 3)
		c.Fail(nil)
		asks("without a free node", 2*time.Minute, 2)
		c.Must(&state.NodeUp{Node: "c", Incarnation: 1, Versions: state.Versions{Features: state.SupportedFeatures()}})
		asks("with a new node", 5*time.Minute, 1)
		if m, _ := c.Queue(q.ID).Member("c"); m.Replaces != "b" {
			t.Errorf("members: %+v", c.Queue(q.ID).Members)
		}
	})
}

func TestDeletedQueuesAreForgotten(t *testing.T) {
	a, now := newAbsences(time.Minute), time.Unix(1000, 0)
	a.postpone(now, 7)
	a.overdueNodes(now.Add(time.Minute), nil)
	if len(a.next) > 0 {
		t.Errorf("remembers %v", a.next)
	}
}
