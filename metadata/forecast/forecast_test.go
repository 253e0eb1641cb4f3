package forecast_test

import (
	"slices"
	"strings"
	"testing"

	"warren/dataplane/broker/brokertest"
	"warren/metadata/forecast"
	"warren/metadata/state"
)

const a = brokertest.Self

// cluster has the nodes a, b and c, of which all vote, and on a the masters of four queues: "all" with two mirrors, "pair"
// with one on b, "strict" that needs both of its copies, and "single".
type cluster struct{ *brokertest.Metadata }

func newCluster(t *testing.T) cluster {
	c := cluster{brokertest.NewMetadata(t, "b", "c")}
	c.SetPolicy("^all", `{"ha-mode":"all"}`)
	c.SetPolicy("^pair", `{"ha-mode":"nodes","ha-params":["`+a+`","b"],"ha-promote-on-failure":"when-synced"}`)
	c.SetPolicy("^strict", `{"ha-mode":"nodes","ha-params":["`+a+`","b"],"ha-min-in-sync":2}`)
	c.Declare("all", a, "b", "c")
	c.Declare("pair", a, "b")
	c.Declare("strict", a, "b")
	c.Declare("single", a)
	return c
}

func (c cluster) down(reason state.Reason, node string) {
	c.Must(&state.NodesDown{Nodes: []state.DownNode{{Node: node, Incarnation: 1, Reason: reason}}})
}

func (c cluster) outlook() (o forecast.Cluster) {
	c.View(func(s *state.State) { o.Nodes, o.Features, o.Queues = s.Nodes(), s.Features(), s.Queues() })
	o.Voters = []string{a, "b", "c"}
	return o
}

func names(o forecast.Outcome, holds func(forecast.QueueOutcome) bool) string {
	var all []string
	for _, f := range o.Where(holds) {
		all = append(all, f.Before.Name)
	}
	return strings.Join(all, " ")
}

func TestVotes(t *testing.T) {
	for name, tc := range map[string]struct {
		before            func(cluster, *forecast.Cluster)
		steps             []forecast.Step
		majority, service bool
	}{
		"one of three stops":      {nil, []forecast.Step{forecast.Stop(a)}, true, true},
		"two stop, one by one":    {nil, []forecast.Step{forecast.Stop(a), forecast.Stop("b")}, true, true},
		"two fail":                {nil, []forecast.Step{forecast.Fail(a, "b")}, false, true},
		"a stop after a crash":    {nil, []forecast.Step{forecast.Fail("c"), forecast.Stop(a)}, false, true},
		"a crash after a stop":    {nil, []forecast.Step{forecast.Stop("c"), forecast.Fail(a)}, false, true},
		"a removal after a crash": {nil, []forecast.Step{forecast.Fail("c"), forecast.Remove(a)}, false, true},
		"the crashed one is removed first": {
			nil, []forecast.Step{forecast.Fail("c"), forecast.Remove("c"), forecast.Stop(a)}, true, true,
		},
		"the others are drained": {nil, []forecast.Step{forecast.Drain("b"), forecast.Drain("c"), forecast.Stop(a)}, true, false},
		"another node is silent": {
			func(_ cluster, o *forecast.Cluster) { o.Silent = []string{"c"} }, []forecast.Step{forecast.Stop(a)}, false, true,
		},
		"another node cannot write": {
			func(_ cluster, o *forecast.Cluster) { o.Unwritable = []string{"c"} }, []forecast.Step{forecast.Stop(a)}, false, true,
		},
		"the node that stops cannot write": {
			func(_ cluster, o *forecast.Cluster) { o.Unwritable = []string{a} }, []forecast.Step{forecast.Stop(a)}, true, true,
		},
		"the others are stopping": {
			func(_ cluster, o *forecast.Cluster) { o.Stopping = []string{"b", "c"} }, []forecast.Step{forecast.Stop(a)}, true, false,
		},
	} {
		c := newCluster(t)
		outlook := c.outlook()
		if tc.before != nil {
			tc.before(c, &outlook)
		}
		if o := forecast.Simulate(outlook, tc.steps...); o.NoMajority == tc.majority || o.NoService == tc.service {
			t.Errorf("%s: no majority %t, no service %t", name, o.NoMajority, o.NoService)
		}
	}
}

func TestStopWhileAVoteIsAwaited(t *testing.T) {
	type outlook = *forecast.Cluster
	lagging := func(o outlook) { o.VotersKnownTo = map[string][]string{"b": {a, "b"}, "c": {a, "b", "c"}} }
	for name, tc := range map[string]struct {
		others, stopped, voters string // beside a
		change                  func(outlook)
		awaited                 string
	}{
		"the third has no vote yet":       {"b c", "", "b", nil, "c"},
		"it has its vote":                 {"b c", "", "b c", nil, ""},
		"a voter does not know that yet":  {"b c", "", "b c", lagging, "c"},
		"an older voter does not say":     {"b c", "", "b c", func(o outlook) { o.VotersKnownTo = map[string][]string{"b": nil} }, ""},
		"its start is not known here yet": {"b c", "c", "b", func(o outlook) { o.Serving = []string{"c"} }, "c"},
		"it has stopped":                  {"b c", "c", "b", nil, ""},
		"it is stopping":                  {"b c", "", "b", func(o outlook) { o.Stopping = []string{"c"} }, ""},
		"it is silent":                    {"b c", "", "b", func(o outlook) { o.Silent = []string{"c"} }, ""},
		"it cannot write":                 {"b c", "", "b", func(o outlook) { o.Unwritable = []string{"c"} }, ""},
		"two nodes":                       {"b", "", "b", nil, ""},
		"the others can spare both":       {"b c d", "", "b c", nil, ""},
		"no seat is free for the eighth":  {"b c d e f g h", "b c d", "b c d e f g", nil, ""},
		"a seat is free for the seventh":  {"b c d e f g", "b c", "b c d e f", nil, "g"},
	} {
		c := cluster{brokertest.NewMetadata(t, strings.Fields(tc.others)...)}
		for _, node := range strings.Fields(tc.stopped) {
			c.down(state.ReasonShutdown, node)
		}
		before := c.outlook()
		before.Voters = append(strings.Fields(tc.voters), a)
		if tc.change != nil {
			tc.change(&before)
		}
		costs := forecast.Simulate(before, forecast.Stop(a)).ClusterCosts()
		if tc.awaited == "" && len(costs) > 0 || tc.awaited != "" && !strings.Contains(strings.Join(costs, ""), "vote of "+tc.awaited+" on") {
			t.Errorf("%s: the stop costs %q", name, costs)
		}
	}
}

func TestFates(t *testing.T) {
	loses := func(f forecast.QueueOutcome) bool { return f.LosesMessages }
	tooFew := func(f forecast.QueueOutcome) bool { return f.TooFewNodes }
	for _, tc := range []struct {
		name  string
		steps []forecast.Step
		holds func(forecast.QueueOutcome) bool
		want  string
	}{
		{"move", []forecast.Step{forecast.Stop(a)}, forecast.QueueOutcome.ChangesMaster, "all pair strict"},
		{"stop", []forecast.Step{forecast.Stop(a)}, forecast.QueueOutcome.GoesDown, "single"},
		{"refuse", []forecast.Step{forecast.Stop("b")}, forecast.QueueOutcome.RefusesPublishes, "strict"},
		{"are alone", []forecast.Step{forecast.Stop("b")}, forecast.QueueOutcome.LosesLastMirror, "pair strict"},
		{"are harmed", []forecast.Step{forecast.Stop(a)}, forecast.QueueOutcome.IsHarmed, "strict"},
		{"lose by a crash", []forecast.Step{forecast.Fail(a, "b")}, loses, ""},
		{"lose with a disk", []forecast.Step{forecast.LoseDisks(a)}, loses, "single"},
		{"lose with two disks", []forecast.Step{forecast.LoseDisks(a, "b")}, loses, "pair strict single"},
		{"lose with the later disk", []forecast.Step{forecast.Fail("b"), forecast.LoseDisks(a)}, loses, "pair single"},
		{"keep a copy that failed with it", []forecast.Step{forecast.Fail(a, "b"), forecast.LoseDisks(a)}, loses, "single"},
		{"are deleted", []forecast.Step{forecast.Remove(a)}, forecast.QueueOutcome.Deleted, "single"},
		{"have no home", []forecast.Step{forecast.Remove(a), forecast.Remove("b")}, func(f forecast.QueueOutcome) bool { return f.NoPolicyNodeLeft }, "pair strict"},
		{"have too few nodes", []forecast.Step{forecast.Remove("b")}, tooFew, "strict"},
	} {
		if got := names(forecast.Simulate(newCluster(t).outlook(), tc.steps...), tc.holds); got != tc.want {
			t.Errorf("queues that %s: %q, want %q", tc.name, got, tc.want)
		}
	}
}

// What is foretold is what NodesDown decides, and a forecast changes nothing.
func TestForecastIsTheDecision(t *testing.T) {
	for reason, step := range map[state.Reason]forecast.Step{state.ReasonFailure: forecast.Fail(a), state.ReasonShutdown: forecast.Stop(a)} {
		c := newCluster(t)
		c.down(state.ReasonFailure, "b")
		c.down(state.ReasonFailure, "c")
		c.Must(&state.NodeUp{Node: "b", Incarnation: 2, Versions: state.Versions{Features: state.SupportedFeatures()}})
		for _, q := range c.outlook().Queues[:3] {
			c.Must(&state.MirrorReady{Queue: q.ID, Node: "b", Incarnation: 2})
		}
		outcome := forecast.Simulate(c.outlook(), step)
		if q := c.outlook().Queues[0]; q.Master != a || len(outcome.Queues) != 4 {
			t.Fatalf("%s: the master is %s after a forecast about %d queues", reason, q.Master, len(outcome.Queues))
		}
		c.down(reason, a)
		for _, f := range outcome.Queues {
			now := c.Queue(f.Before.ID)
			if now.Status != f.After.Status || now.Master != f.After.Master || f.LosesMessages != (now.LastLossEpoch > 0) {
				t.Errorf("%s: %s is %s on %s, but %s on %s was foretold, loss %t", reason, now.Name, now.Status, now.Master,
					f.After.Status, f.After.Master, f.LosesMessages)
			}
		}
	}
}

func TestCosts(t *testing.T) {
	got := forecast.Simulate(newCluster(t).outlook(), forecast.Fail("c"), forecast.Stop(a)).Costs()
	want := []string{
		"the cluster would be without its majority (1 of 3 voters up, 2 needed), so all nodes would pause",
		"queue 'single' in vhost '/' would be down",
		"queue 'strict' in vhost '/' would have too few synchronised copies to confirm a publish",
	}
	if !slices.Equal(got, want) {
		t.Errorf("costs are %q", got)
	}
}

func TestYielding(t *testing.T) {
	for _, tc := range []struct{ voters, stopped, staying, want string }{
		{"a b", "", "b", "a"},
		{"a b c", "", "b c", ""},
		{"a b c", "b", "c", "b a"},
		{"a b c", "", "c", ""}, // b crashed: it may come back, and c alone would not be a majority without a either
		{"a b c", "b c", "", ""},
		{"a b c d e", "b", "c d e", ""},
		{"a b c d e", "b c", "d e", "b c a"},
	} {
		yielding := forecast.YieldingVoters(strings.Fields(tc.voters), strings.Fields(tc.stopped), strings.Fields(tc.staying), "a")
		if got := strings.Join(yielding, " "); got != tc.want {
			t.Errorf("%+v: %q", tc, got)
		}
	}
}

func TestFullNodesTakeNoClientsOver(t *testing.T) {
	for full, want := range map[string]bool{"b": false, "b c": true, a + " b c": true, a: false} {
		outlook := newCluster(t).outlook()
		outlook.Full = strings.Fields(full)
		if got := forecast.Simulate(outlook, forecast.Stop(a)).NoService; got != want {
			t.Errorf("with %s full, NoService is %t", full, got)
		}
	}
}

func TestLastNodeThatServesAProtocol(t *testing.T) {
	serves, refuses := map[string]bool{"mqtt": true}, map[string]bool{"mqtt": false}
	for name, tc := range map[string]struct {
		a, b, c map[string]bool
		lost    string
	}{
		"the others refuse":  {serves, refuses, refuses, "mqtt"},
		"another one serves": {serves, refuses, serves, ""},
		"all refuse already": {refuses, refuses, refuses, ""},
		"no other offers it": {serves, nil, nil, ""},
	} {
		outlook := newCluster(t).outlook()
		outlook.Protocols = map[string]map[string]bool{a: tc.a, "b": tc.b, "c": tc.c}
		if o := forecast.Simulate(outlook, forecast.Stop(a)); o.LostProtocol != tc.lost || o.NoService != (tc.lost != "") {
			t.Errorf("%s: %q is lost, and NoService is %t", name, o.LostProtocol, o.NoService)
		}
	}
}

func TestProtocolOfANodeThatIsOutOfServiceOrUnasked(t *testing.T) {
	for name, change := range map[string]func(*forecast.Cluster){
		"out of service": func(c *forecast.Cluster) { c.Protocols["b"] = map[string]bool{"mqtt": false} },
		"unasked":        func(c *forecast.Cluster) { c.ProtocolsUnknown = []string{"b"} },
	} {
		outlook := newCluster(t).outlook()
		outlook.Closed, outlook.Protocols = []string{"b"}, map[string]map[string]bool{a: {"mqtt": true}}
		change(&outlook)
		if o := forecast.Simulate(outlook, forecast.Stop(a)); o.LostProtocol != "mqtt" {
			t.Errorf("%s: %q is lost", name, o.LostProtocol)
		}
	}
}

func TestLastNodeOfAClusterThatStops(t *testing.T) {
	for status, want := range map[state.NodeStatus]bool{state.NodeStopped: true, state.NodeDown: false, state.NodeRunning: false} {
		c := forecast.Cluster{Nodes: []*state.Node{
			{Name: "a", Status: state.NodeRunning}, {Name: "b", Status: state.NodeStopped}, {Name: "c", Status: status},
		}}
		if got := c.StoppedExcept("a"); got != want {
			t.Errorf("beside a node that is %v, the node is the last: %t", status, got)
		}
		c.Serving = []string{"b"}
		if c.StoppedExcept("a") {
			t.Error("the node is the last although another serves clients again")
		}
	}
}

func TestRemovalOfAHolderLosesMessages(t *testing.T) {
	c := newCluster(t)
	q := c.Declare("all-behind", a, "b", "c")
	for _, node := range []string{"b", "c"} {
		m, _ := q.Member(node)
		c.Must(&state.MirrorUnsynchronised{Queue: q.ID, Node: m.Node, Incarnation: m.Incarnation, JoinIndex: m.JoinIndex})
	}
	c.down(state.ReasonFailure, a)
	harmed := func(f forecast.QueueOutcome) bool { return f.Before.ID == q.ID && f.IsHarmed() && !f.FailsOver() }
	if got := names(forecast.Simulate(c.outlook(), forecast.Remove(a)), harmed); got != "all-behind" {
		t.Errorf("the removal harms %q", got)
	}
}

func TestBacklogReturnsUnlessItsDiskIsLost(t *testing.T) {
	c := cluster{brokertest.NewMetadata(t, "b", "c")}
	c.SetPolicy("^q", `{"ha-mode":"exactly","ha-params":2}`)
	q := c.Declare("q", a, "b")
	m, _ := q.Member("b")
	c.Must(&state.MirrorUnsynchronised{Queue: q.ID, Node: m.Node, Incarnation: m.Incarnation, JoinIndex: m.JoinIndex})
	costs := func(step forecast.Step, want string) {
		t.Helper()
		if got := strings.Join(forecast.Simulate(c.outlook(), step).Costs(), "; "); !strings.Contains(got, want) {
			t.Errorf("the costs are %q, want %q", got, want)
		}
	}
	costs(forecast.Fail(a), "would lack confirmed messages until a node with a complete copy is back")
	costs(forecast.LoseDisks(a), "would lose confirmed messages")
	c.down(state.ReasonFailure, a)
	costs(forecast.Remove(a), "would not get back the confirmed messages")

	c.SetPolicy("^q", `{"max-length":10}`)
	if got := names(forecast.Simulate(c.outlook(), forecast.Stop("b")), forecast.QueueOutcome.IsHarmed); got != "" {
		t.Errorf("an absent holder makes a queue without mirrors hold up a stop: %q", got)
	}
}
