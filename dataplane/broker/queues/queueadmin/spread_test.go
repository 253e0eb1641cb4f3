package queueadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/brokertest"
	"warren/metadata/policy"
	"warren/metadata/state"
)

func all(*state.Queue) bool { return true }

// Masters are spread until no node has more than its share, the smallest queues first.
func TestRebalance(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		m, c := newMasters(t)
		var ids []uint64
		for _, name := range []string{"m1", "m2", "m3", "m4", "m5", "m6"} {
			ids = append(ids, c.Declare(name, "b", brokertest.Self, "c").ID)
		}
		c.Declare("x", "b")
		match := func(q *state.Queue) bool { return q.Name != "m6" }
		counts, _, err := m.Rebalance(t.Context(), match)
		if err != nil {
			t.Fatal(err)
		}
		if want := []NodeMasters{{"b", 2}, {"c", 2}, {brokertest.Self, 1}}; !slices.Equal(counts, want) {
			t.Errorf("masters %v, want %v", counts, want)
		}
		moves := slices.DeleteFunc(c.calls, func(call string) bool { return call == "await" })
		if len(moves) != 3 {
			t.Errorf("%d moves: %q", len(moves), moves)
		}
		for i, id := range ids { // the later a queue was declared, the more messages it has
			if moved := c.Queue(id).Master != "b"; moved != (i < 3) && i < 5 {
				t.Errorf("queue %d of 5 by size was moved: %v", i+1, moved)
			}
		}
		c.calls = nil
		if _, _, err := m.Rebalance(t.Context(), match); err != nil || slices.ContainsFunc(c.calls, func(s string) bool { return strings.HasPrefix(s, "move") }) {
			t.Errorf("moves where nothing is to be done: %q, %v", c.calls, err)
		}
		if counts, _, err := m.Rebalance(t.Context(), func(*state.Queue) bool { return false }); counts != nil || err != nil {
			t.Errorf("no queue in question: %v, %v", counts, err)
		}
		m.rebalancing.Lock()
		defer m.rebalancing.Unlock()
		if _, _, err := m.Rebalance(t.Context(), match); !errors.Is(err, ErrRebalancing) {
			t.Errorf("two at once: %v", err)
		}
	})
}

func TestRebalanceLeavesADifferenceOfAtMostOne(t *testing.T) {
	nodes := []string{brokertest.Self, "b", "c"}
	for _, before := range [][3]int{{2, 2, 0}, {3, 3, 1}, {4, 8, 0}, {5, 9, 0}} {
		brokertest.Run(t, func(t *testing.T) {
			m, c := newMasters(t)
			for i, masters := range before {
				for n := range masters {
					c.Declare(fmt.Sprint("m", i, n), nodes[i], nodes[(i+1)%3], nodes[(i+2)%3])
				}
			}
			counts, stayed, err := m.Rebalance(t.Context(), all)
			slices.SortFunc(counts, func(a, b NodeMasters) int { return a.Masters - b.Masters })
			if err != nil || len(stayed) > 0 || counts[2].Masters-counts[0].Masters > 1 {
				t.Errorf("the masters %v became %v, with the reasons %q and the error %v", before, counts, stayed, err)
			}
		})
	}
}

func TestRebalancingLeavesQueuesThatAMoveDeletes(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		m, c := newMasters(t)
		for _, name := range []string{"m1", "m2", "m3"} {
			id := c.Must(&state.DeclareQueue{Vhost: "/", Name: name, Durable: true, AutoDelete: true, Node: "b"}).Queue
			c.Mirror(id, "c")
		}
		_, stayed, err := m.Rebalance(t.Context(), all)
		if err != nil || !strings.Contains(stayed["b"], info.EndsWithMoveText) {
			t.Errorf("the masters stayed for the reasons %q, with the error %v", stayed, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*minRound)
		defer cancel()
		m.KeepBalanced(ctx, func() bool { return true })
		if slices.ContainsFunc(c.calls, func(call string) bool { return strings.HasPrefix(call, "move") }) {
			t.Errorf("masters were moved: %q", c.calls)
		}
	})
}

// Nodes that were added get their share of queues with two copies, which are never fewer than two meanwhile.
func TestRebalanceToNewNodes(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		m, c := newMasters(t)
		c.SetPolicy("^two", `{"ha-mode":"exactly","ha-params":2}`)
		c.Must(&state.SetDraining{Node: "c", On: true}) // as if it were not there
		old := []string{brokertest.Self, "b"}
		for i := range 6 {
			c.Declare(fmt.Sprint("two", i), old[i%2], old[1-i%2])
		}
		c.Must(&state.SetDraining{Node: "c"})
		c.Follow(func(uint64, []state.Change) {
			c.View(func(s *state.State) {
				for _, q := range s.Queues() {
					if _, synchronised := q.Mirrors(); len(synchronised) == 0 {
						t.Errorf("%s has no synchronised mirror: %+v", q.Name, q.Members)
					}
				}
			})
		})
		c.fills = true
		counts, _, err := m.Rebalance(t.Context(), all)
		if want := []NodeMasters{{"b", 2}, {"c", 2}, {brokertest.Self, 2}}; err != nil || !slices.Equal(counts, want) {
			t.Errorf("masters %v, want %v, %v", counts, want, err)
		}
	})
}

// Two nodes have nine masters each, of which the three largest are busy. The third node has none.
func TestRebalanceGivesANodeItsShareOfTheTraffic(t *testing.T) {
	old := []string{brokertest.Self, "b"}
	for name, tc := range map[string]struct {
		policy     string
		hasMirrors bool // the third node has the mirrors of all queues, as after its restart
	}{
		"a new node":       {`{"ha-mode":"exactly","ha-params":2}`, false},
		"a restarted node": {`{"ha-mode":"all"}`, true},
	} {
		t.Run(name, func(t *testing.T) {
			brokertest.Run(t, func(t *testing.T) {
				m, c := newMasters(t)
				c.SetPolicy("^m", tc.policy)
				c.Must(&state.SetDraining{Node: "c", On: !tc.hasMirrors})
				c.rates, c.fills = map[string]float64{}, true
				var ids []uint64
				for i := range 18 {
					name, mirrors := fmt.Sprint("m", i), []string{old[1-i%2]}
					if tc.hasMirrors {
						mirrors = append(mirrors, "c")
					}
					if i >= 12 {
						c.rates[name] = 100
					}
					ids = append(ids, c.Declare(name, old[i%2], mirrors...).ID)
				}
				c.Must(&state.SetDraining{Node: "c"})
				counts, _, err := m.Rebalance(t.Context(), all)
				if want := []NodeMasters{{"b", 6}, {"c", 6}, {brokertest.Self, 6}}; err != nil || !slices.Equal(counts, want) {
					t.Errorf("masters %v, want %v, %v", counts, want, err)
				}
				load := map[string]float64{}
				for _, id := range ids {
					load[c.Queue(id).Master] += c.rates[c.Queue(id).Name]
				}
				if load["b"] != 200 || load["c"] != 200 {
					t.Errorf("the nodes have the loads %v", load)
				}
				if moves := slices.DeleteFunc(c.calls, func(call string) bool { return !strings.HasPrefix(call, "move") }); len(moves) != 6 {
					t.Errorf("%d moves: %q", len(moves), moves)
				}
			})
		})
	}
}

// A master goes to the node with the fewest that has a synchronised mirror, and takes masters.
func TestLighter(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		m, c := newMasters(t)
		c.SetPolicy("^n", `{"ha-mode":"nodes","ha-params":["b","c"]}`)
		narrow := c.Declare("n1", "b", "c")
		c.Declare("m2", "b", "c")
		c.Declare("m3", "b", "c")
		q := c.Declare("m4", "b", "c", brokertest.Self)
		lessLoadedMirror := func(q *state.Queue) string { return m.spread(all).lessLoadedMirror(c.Queue(q.ID)) }
		if to := lessLoadedMirror(q); to != brokertest.Self && to != "c" {
			t.Errorf("with two empty nodes it goes to %q", to)
		}
		c.Must(&state.SetDraining{Node: "c", On: true})
		if to := lessLoadedMirror(q); to != brokertest.Self {
			t.Errorf("with one node drained it goes to %q", to)
		}
		if to := lessLoadedMirror(narrow); to != "" {
			t.Errorf("its only mirror is on a drained node, and it goes to %q", to)
		}
	})
}

func TestCritical(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		m, c := newMasters(t)
		c.SetPolicy("^n", `{"ha-mode":"nodes","ha-params":["`+brokertest.Self+`","c"]}`)
		c.SetPolicy("^e", `{"ha-mode":"exactly","ha-params":1}`)
		for _, name := range []string{"m1", "n1", "e1", "x"} {
			c.Declare(name, brokertest.Self)
		}
		c.Declare("m2", "b")
		expect := func(when string, want ...string) {
			t.Helper()
			danger := m.StopRisks(m.ForecastInput())
			var got []string
			for _, f := range danger.Queues {
				got = append(got, f.Before.Name)
			}
			if danger.SingleNode || !slices.Equal(got, want) {
				t.Errorf("%s: %v are critical, want %v", when, got, want)
			}
		}
		expect("all nodes are up")
		down := func(node string) {
			c.Must(&state.NodesDown{Nodes: []state.DownNode{{Node: node, Incarnation: 1, Reason: state.ReasonFailure}}})
		}
		c.silent = []string{"c"}
		expect("c is silent", "n1")
		down("c")
		expect("c is down", "n1")
		down("b")
		expect("both others are down", "m1", "n1", "m2")
		c.Must(&state.ForgetNode{Node: "b"})
		c.Must(&state.NodeUp{Node: "c", Incarnation: 2, Witness: true, Versions: state.Versions{Features: state.SupportedFeatures()}})
		if !m.StopRisks(m.ForecastInput()).SingleNode {
			t.Error("a node with a witness is not alone")
		}
	})
}

// What counts when masters are spread: nodes that take masters, queues that run, mirrors that are up and synchronised.
func TestSpreadCounts(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		node := func(name string) *state.Node { return &state.Node{Name: name, Status: state.NodeRunning} }
		everywhere, err := policy.Parse(`{"ha-mode":"all"}`, false)
		if err != nil {
			t.Fatal(err)
		}
		queue := func(master string, mirrors ...state.Member) *state.Queue {
			q := &state.Queue{Master: master, Status: state.QueueRunning, Effective: everywhere, Members: []state.Member{{Node: master, State: state.MemberUp, Synchronised: true}}}
			q.Members = append(q.Members, mirrors...)
			return q
		}
		mirror := state.Member{Node: "b", State: state.MemberUp, Synchronised: true}
		joining, behind := mirror, mirror
		joining.State, behind.Synchronised = state.MemberJoining, false
		down := queue("a", mirror)
		down.Status = state.QueueDown
		witness := node("w")
		witness.Witness = true
		queues := []*state.Queue{queue("a", mirror), queue("a", mirror), queue("a", mirror), queue("gone", mirror), down}
		s := spreadOf([]*state.Node{node("a"), node("b"), witness}, queues, all)
		if want := []NodeMasters{{"a", 3}, {"b", 0}}; !slices.Equal(s.counts(), want) || s.fairShare() != 2 || len(s.queues) != 4 {
			t.Errorf("%d queues, a share of %d, masters %v", len(s.queues), s.fairShare(), s.masters)
		}
		for name, tc := range map[string]struct {
			q    *state.Queue
			want string
		}{
			"synchronised": {queue("a", mirror), "b"}, "joining": {queue("a", joining), ""}, "not synchronised": {queue("a", behind), ""},
			"down": {down, ""}, "on a node that is gone": {queue("gone", mirror), ""}, "where there are few": {queue("b", mirror), ""},
		} {
			if to := s.lessLoadedMirror(tc.q); to != tc.want {
				t.Errorf("%s: goes to %q", name, to)
			}
		}
		if s := spreadOf(nil, queues, all); s.lessLoadedMirror(queues[0]) != "" || len(s.nodes) > 0 {
			t.Errorf("without nodes: %+v", s)
		}
	})
}

// Of the copies of a queue that is down the one is chosen that loses least.
func TestPlanPromotion(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		m, c := newMasters(t)
		place := func(node string) state.Member {
			return state.Member{Node: node, Incarnation: 4, JoinIndex: 9, State: state.MemberJoining}
		}
		q := &state.Queue{ID: 7, Epoch: 3, Name: "q", Vhost: "/", Master: "a", Status: state.QueueDown,
			Members: []state.Member{{Node: "a", State: state.MemberAway, JoinIndex: 8}, place("b"), place("c"), place("d"), {Node: "e", State: state.MemberJoining}}}
		c.holds = map[string]int{"b": 10, "c": 30}
		expect := func(node, want string, messages int, vouched bool) {
			t.Helper()
			p, err := m.PlanPromotion(t.Context(), q, node)
			if err != nil || p != (Plan{Queue: 7, Epoch: 3, Node: want, Incarnation: 4, LastMaster: "a", Vouched: vouched, Messages: messages}) {
				t.Errorf("planned %+v, %v", p, err)
			}
		}
		expect("", "c", 30, false)
		expect("b", "b", 10, false)
		expect("d", "d", -1, false)
		q.LastSynchronised = []state.NodeIncarnation{{Node: "a"}, {Node: "b"}}
		expect("", "b", 10, true)
		q.LastSynchronised = append(q.LastSynchronised, state.NodeIncarnation{Node: "c"})
		expect("", "c", 30, true)
		q.LastSynchronised = q.LastSynchronised[:2]
		for node, want := range map[string]string{"a": "the node is not up", "e": "its copy was never part of the queue", "x": "has no copy on x"} {
			if _, err := m.PlanPromotion(t.Context(), q, node); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("the copy on %s: %v", node, err)
			}
		}
		q.Members = q.Members[:1]
		if _, err := m.PlanPromotion(t.Context(), q, ""); err == nil || !strings.Contains(err.Error(), "no copy on a node that is up") {
			t.Errorf("no node is up: %v", err)
		}
		if _, err := m.PlanPromotion(t.Context(), c.Declare("m1", "b"), ""); err == nil || !strings.Contains(err.Error(), "is running on b") {
			t.Errorf("a queue that is not down: %v", err)
		}
		if err := m.Promote(t.Context(), Plan{Queue: 7, Node: "b"}); !errors.Is(err, state.ErrNotFound) {
			t.Errorf("a plan for a queue that is gone: %v", err)
		}
	})
}

// Copying a queue to another node is expensive. Rebalancing does it only where that evens out the masters and the policy allows it.
func TestNewHome(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*spread, *state.Queue)
		want   string
	}{
		"to the emptiest node without a copy": {func(*spread, *state.Queue) {}, "bc"},
		"the master's node has its share":     {func(s *spread, _ *state.Queue) { s.queues = make([]*state.Queue, 36) }, ""},
		"the others have theirs":              {func(s *spread, _ *state.Queue) { s.queues = s.queues[:4] }, ""},
		"the master's node is drained":        {func(s *spread, _ *state.Queue) { delete(s.masters, "a") }, ""},
		"the mirror is away":                  {func(_ *spread, q *state.Queue) { q.Members[1].State = state.MemberAway }, ""},
		"the queue is down":                   {func(_ *spread, q *state.Queue) { q.Status = state.QueueDown }, ""},
		"another mode":                        {func(_ *spread, q *state.Queue) { q.Effective[0].Value = `"all"` }, ""},
	} {
		s := spread{queues: make([]*state.Queue, 12), nodes: []string{"a", "b", "c", "d"}, masters: map[string]int{"a": 9, "b": 0, "c": 1, "d": 2}}
		q := &state.Queue{
			Master: "a", Status: state.QueueRunning, Members: []state.Member{{Node: "a", State: state.MemberUp}, {Node: "b", State: state.MemberUp}},
			Effective: policy.Definition{{Key: "ha-mode", Value: `"exactly"`}, {Key: "ha-params", Value: "2"}},
		}
		tc.change(&s, q)
		from, to := "", s.place(q, s.newNodes(q)...)
		if to != "" {
			from = s.mirrorReplacedBy(q, to)
		}
		if from+to != tc.want {
			t.Errorf("%s: from %q to %q", name, from, to)
		}
	}
}

func TestRebalanceNamesSilentNodes(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		m, c := newMasters(t)
		c.Declare("m1", "b", brokertest.Self, "c")
		c.silent = []string{"c"}
		if _, stayed, err := m.Rebalance(t.Context(), all); err != nil || !strings.HasSuffix(stayed["b"], "no masters: c") {
			t.Errorf("it says %q, %v", stayed, err)
		}
	})
}
