package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// forecastQueues have a policy each, or are of a type.
var forecastQueues = map[string]string{
	"all":      `{"ha-mode":"all","ha-sync-mode":"automatic"}`,
	"two":      `{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic","ha-promote-on-failure":"when-synced"}`,
	"strict":   `{"ha-mode":"exactly","ha-params":3,"ha-sync-mode":"automatic","ha-min-in-sync":2}`,
	"unsynced": `{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"manual"}`,
	"single":   "",
	"quorum":   "",
}

const backlog = 3

func started(t *testing.T, seed uint64, nodes int) *Cluster {
	o := usual
	o.Seed, o.Nodes = seed, nodes
	c := New(t, o)
	for _, n := range c.Nodes {
		n.Start()
	}
	c.roles()
	return c
}

// declareForecastQueue fills a queue before its policy is set, so that mirrors have something to copy.
func (n *Node) declareForecastQueue(name string) {
	t := n.c.t
	var args rabbit.Table
	if name == "quorum" {
		args = rabbit.Table{"x-queue-type": "quorum"}
	}
	ch := n.channel()
	_, err := ch.QueueDeclare(name, true, false, false, false, args)
	must(t, err)
	publish(t, ch, name, 0, backlog)
	if definition := forecastQueues[name]; definition != "" {
		must(t, order(n, admin.SetPolicy, info.Policy{VHost: "/", Name: name, Pattern: "^" + name + "$", ApplyTo: "queues", Definition: info.JSON(definition)}))
	}
}

// confirms says whether a client gets a confirm from a queue, and how many messages the queue had.
func (n *Node) confirms(queue string) (messages int, ok bool) {
	conn, err := n.Dial()
	if err != nil {
		return 0, false
	}
	defer func() { _ = conn.CloseDeadline(time.Now().Add(time.Second)) }()
	ch, err := conn.Channel()
	must(n.c.t, err)
	must(n.c.t, ch.Confirm(false))
	q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
	if err != nil {
		return 0, false
	}
	d, err := ch.PublishWithDeferredConfirm("", queue, false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent})
	must(n.c.t, err)
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	ok, _ = d.WaitContext(ctx)
	return q.Messages, ok
}

func endNodes(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 2))
	c := started(t, seed, []int{3, 3, 5}[seed%3])
	held := map[string]int{}
	for _, name := range []string{"all", "two", "strict", "unsynced", "single", "quorum"} {
		oneOf(rng, c.Nodes...).declareForecastQueue(name)
		held[name] = backlog
	}
	time.Sleep(2 * time.Second)
	var absent []*Node
	for _, i := range rng.Perm(len(c.Nodes))[1:] {
		n, fault := c.Nodes[i], oneOf(rng, "kill", "stop", "stop", "power failure", "lost disk", "leave")
		p := n.predict(fault)
		if p == nil {
			t.Fatalf("no forecast for the %s of %s", fault, n.Name())
		}
		if fault == "leave" && p.NoMajority {
			return // reset would be refused
		}
		Faults[slices.IndexFunc(Faults, func(f Fault) bool { return f.Name == fault })].Do(n, rng)
		if fault == "leave" {
			n.Kill()
		}
		absent = append(absent, n)
		time.Sleep(outcomeTime)
		wrong := p.worse()
		for _, o := range c.Nodes {
			wrong = append(wrong, o.denials(absent)...)
		}
		server := c.serving()
		if len(wrong) > 0 || (server == nil) != p.NoMajority {
			t.Fatalf("after the %s, with the forecast %q, a node serves: %t; %q", p.what, p.Costs, server != nil, wrong)
		}
		if server == nil {
			return
		}
		for _, name := range p.spared() {
			messages, ok := server.confirms(name)
			if !ok || messages < held[name] && !among(name, p.Lose) {
				t.Fatalf("after the %s, with the forecast %q, queue %s confirms: %t, and has %d of %d messages", p.what, p.Costs, name, ok, messages, held[name])
			}
			held[name] = messages + 1
		}
		for _, lossy := range p.Lose.Queues {
			held[lossy.Name] = 0
		}
	}
}

func (n *Node) findings() (kinds []string) {
	n.c.t.Helper()
	d, err := n.diagnose()
	must(n.c.t, err)
	for _, f := range d.Findings {
		if f.Severity != admin.SeverityNote {
			kinds = append(kinds, f.Kind)
		}
	}
	return slices.Compact(kinds)
}

func (n *Node) finds(kinds ...string) {
	n.c.t.Helper()
	n.c.await(20*time.Second, fmt.Sprint(n.Name(), " finds ", kinds), func() error {
		if found := n.findings(); !slices.Equal(found, kinds) {
			return fmt.Errorf("it finds %v", found)
		}
		return nil
	})
}

func (n *Node) forbidsStop() (mirrors, quorum bool) {
	n.c.t.Helper()
	forbids := func(request admin.Query[admin.None, admin.CriticalReport]) bool {
		critical, err := answer(n, 5*time.Second, request, admin.None{})
		must(n.c.t, err)
		return len(critical.Costs) > 0
	}
	return forbids(admin.CriticalQueues), forbids(admin.QuorumCritical)
}

// closely is Eventually for a state that may last for a few milliseconds only.
func (c *Cluster) closely(what string, ok func() bool) {
	c.t.Helper()
	for began := time.Now(); !ok(); time.Sleep(time.Millisecond) {
		if time.Since(began) > mending {
			c.t.Fatalf("not within %s: %s", mending, what)
		}
	}
}

// slowQuorumQueue makes five nodes with a quorum queue, of which a new member needs some seconds for its copy.
func slowQuorumQueue(t *testing.T) (c *Cluster, followers, outside []*Node) {
	c = started(t, 1, 5)
	leader := c.Nodes[0]
	leader.declareForecastQueue("quorum")
	publishSized(t, leader.channel(), "quorum", backlog, 200, 10_000)
	must(t, order(leader, admin.SetGlobalParameter, info.Parameter{Name: admin.SyncThroughput, Value: "400000"}))
	members := leader.ring("quorum").Members
	for _, n := range c.Nodes[1:] {
		if slices.ContainsFunc(members, func(m admin.RingMember) bool { return m.Node == n.Name() }) {
			followers = append(followers, n)
		} else {
			outside = append(outside, n)
		}
	}
	return c, followers, outside
}

// complete names the nodes whose copies of a queue are complete.
func (n *Node) complete(queue string) (nodes []string) {
	for _, m := range n.ring(queue).Members {
		if m.Synchronised {
			nodes = append(nodes, m.Node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

func emptyMasterYields(t *testing.T, masterFirst bool) {
	synctest.Test(t, func(t *testing.T) {
		c := started(t, 1, 5)
		master := c.Nodes[0]
		master.declareForecastQueue("single")
		must(t, setPolicy(master, `{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic"}`))
		c.Eventually(time.Minute, "the mirror is complete", func() bool { return len(master.complete("single")) == 2 })
		complete := master.complete("single")
		mirror := c.Nodes[1+slices.IndexFunc(c.Nodes[1:], func(n *Node) bool { return slices.Contains(complete, n.Name()) })]
		mirror.Kill()
		c.Eventually(time.Minute, "the master is alone", func() bool { return len(master.complete("single")) == 1 })
		master.wipe()
		time.Sleep(missed)
		returns := []func(){mirror.Start, master.PowerOn}
		if masterFirst {
			slices.Reverse(returns)
		}
		returns[0]()
		time.Sleep(missed)
		returns[1]()
		var messages int
		c.Eventually(time.Minute, "the queue confirms", func() (ok bool) {
			messages, ok = mirror.confirms("single")
			return ok
		})
		if messages < backlog {
			t.Errorf("the queue has %d of the mirror's %d messages", messages, backlog)
		}
	})
}
