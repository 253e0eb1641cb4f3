//go:build soak

package integration

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestRebalanceUnderLoad spreads masters that are all on one node, while a publisher works on each queue: no message is lost or
// doubled.
func TestRebalanceUnderLoad(t *testing.T) {
	const queues, messages = 6, 6000
	c := cluster.Start(t, 3)
	c.Ctl(1, harness.MirrorAll...)
	var publishers []*harness.Publisher
	var done sync.WaitGroup
	for k := range queues {
		queue := fmt.Sprintf("load%d", k)
		harness.DeclareQueue(t, c, 1, queue)
		harness.MirrorsListed(t, c, 1, queue, 2)
		p := harness.NewPublisher("p")
		publishers = append(publishers, p)
		done.Go(func() { p.Run(c.URI(k%3+1), queue, messages) })
	}
	for _, p := range publishers {
		p.Wait(t, harness.Hang, "100 confirms", func(p *harness.Publisher) bool { return len(p.Confirmed) > 100 })
	}
	if r := c.Tool("rabbitmq-queues", 2, "rebalance", "classic"); r.Code != 0 {
		t.Fatalf("rebalance: exit %d\n%s%s", r.Code, r.Stdout, r.Stderr)
	}
	if counts := mastersPerNode(c, 3, "load"); counts[c.Name(1)] != 2 || counts[c.Name(2)] != 2 || counts[c.Name(3)] != 2 {
		t.Errorf("masters after rebalancing six queues: %v", counts)
	}
	for k, p := range publishers {
		p.Mu.Lock()
		if len(p.Confirmed) >= messages {
			t.Errorf("publisher of queue %d was done before", k)
		}
		p.Mu.Unlock()
	}
	done.Wait()
	for k, p := range publishers {
		if p.Err != nil || len(p.Confirmed) != messages {
			t.Errorf("queue %d: %d of %d confirmed: %v", k, len(p.Confirmed), messages, p.Err)
		}
		harness.DrainAll(t, c, k%3+1, fmt.Sprintf("load%d", k), map[string]map[int]bool{p.Name: p.Confirmed})
	}
}

// TestRebalanceToNewNode gives a node that had no copies its share of queues with two, while a publisher works on each queue: no message is
// lost or doubled.
func TestRebalanceToNewNode(t *testing.T) {
	const queues, messages = 6, 6000
	c := cluster.Start(t, 3)
	c.Ctl(1, "set_policy", "two", "^load", `{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic"}`)
	drained := func(verb string) {
		t.Helper()
		if r := c.Tool("rabbitmq-upgrade", 3, verb); r.Code != 0 {
			t.Fatalf("%s: exit %d\n%s%s", verb, r.Code, r.Stdout, r.Stderr)
		}
	}
	drained("drain") // it gets no copies, as if it were not there yet
	var publishers []*harness.Publisher
	var done sync.WaitGroup
	for k := range queues {
		queue := fmt.Sprintf("load%d", k)
		harness.DeclareQueue(t, c, k%2+1, queue)
		harness.AwaitCopiesAt(t, c, 1, queue, "the mirror is synchronised", harness.InSync(1))
		p := harness.NewPublisher("p")
		publishers = append(publishers, p)
		done.Go(func() { p.Run(c.URI(k%2+1), queue, messages) })
	}
	for _, p := range publishers {
		p.Wait(t, harness.Hang, "100 confirms", func(p *harness.Publisher) bool { return len(p.Confirmed) > 100 })
	}
	drained("revive")
	if r := c.Tool("rabbitmq-queues", 2, "rebalance", "classic"); r.Code != 0 {
		t.Fatalf("rebalance: exit %d\n%s%s", r.Code, r.Stdout, r.Stderr)
	}
	if counts := mastersPerNode(c, 3, "load"); counts[c.Name(1)] != 2 || counts[c.Name(2)] != 2 || counts[c.Name(3)] != 2 {
		t.Errorf("masters after rebalancing six queues: %v", counts)
	}
	done.Wait()
	for k, p := range publishers {
		if p.Err != nil || len(p.Confirmed) != messages {
			t.Errorf("queue %d: %d of %d confirmed: %v", k, len(p.Confirmed), messages, p.Err)
		}
		harness.DrainAll(t, c, k%3+1, fmt.Sprintf("load%d", k), map[string]map[int]bool{p.Name: p.Confirmed})
	}
}

// TestSyncCritical asks under load whether a node may be stopped: not while it alone is synchronised, but afterwards.
func TestSyncCritical(t *testing.T) {
	c := cluster.Start(t, 3)
	c.Ctl(1, "set_policy", "pair", "^orders", fmt.Sprintf(`{"ha-mode":"nodes","ha-params":[%q,%q]}`, c.Name(1), c.Name(2)))
	harness.DeclareQueue(t, c, 1, "orders")
	harness.AwaitCopiesAt(t, c, 1, "orders", "the mirror is synchronised", harness.InSync(1))
	check := func(node, code int, text string) {
		t.Helper()
		harness.RefusedWith(t, c.Tool("rabbitmq-queues", node, "check_if_node_is_mirror_sync_critical"), code, text)
	}
	const none = "reported no classic mirrored queues without online synchronised mirrors"
	l := startLoad(c, "orders", 3*failoverMessages)
	l.Reach(t, 500)
	check(1, 0, none)
	c.Kill(2)
	check(1, 69, "queue 'orders' in vhost '/' would lose its only synchronised replica (master) if node "+c.Name(1)+" is stopped")
	check(3, 0, none)
	harness.RefusedWith(t, c.Tool("rabbitmq-diagnostics", 1, "check_if_node_is_quorum_critical"), 0, "no quorum queues with minimum quorum")
	harness.RefusedWith(t, c.Tool("rabbitmq-upgrade", 1, "await_online_synchronized_mirror", "-t", "1"), 69, "time is up")
	var awaited cluster.Result
	var waiting sync.WaitGroup
	waiting.Go(func() { awaited = c.Tool("rabbitmq-upgrade", 1, "await_online_synchronized_mirror", "-t", "60") })
	c.StartNode(2)
	waiting.Wait()
	if awaited.Code != 0 || strings.Contains(awaited.Stdout+awaited.Stderr, "time is up") {
		t.Errorf("await: exit %d\n%s%s", awaited.Code, awaited.Stdout, awaited.Stderr)
	}
	check(1, 0, none)
	l.UnderWay(t, 2)
	c.StopNode(1) // it was said that it may be
	confirmed := l.Finish(t, 3*failoverMessages, 1, 2)
	if now := masterOf(t, c, 3, "orders"); now != 2 {
		t.Errorf("master is %d", now)
	}
	harness.DrainAll(t, c, 3, "orders", confirmed)
}
