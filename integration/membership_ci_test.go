//go:build ci

package integration

import (
	"fmt"
	"slices"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestLeaveAndJoin runs stop_app, start_app, reset, join_cluster and forget_cluster_node for a node that is master and leads the
// metadata, under load on the others.
func TestLeaveAndJoin(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	c.Ctl(1, harness.MirrorAll...)
	gone := raftLeader(t, c, 1)
	a, b := others(c, gone)[0], others(c, gone)[1]
	harness.DeclareQueue(t, c, gone, "orders")
	harness.MirrorsListed(t, c, a, "orders", 2)
	harness.RefusedWith(t, c.Tool("rabbitmqctl", gone, "reset"), 64, "requires the 'rabbit' app to be stopped")
	harness.RefusedWith(t, c.Tool("rabbitmqctl", a, "forget_cluster_node", c.Name(gone)), 69, "must be stopped with 'rabbitmqctl -n "+c.Name(gone))
	l := startLoad(c, "orders", failoverMessages)
	l.Reach(t, failoverMessages/c.Nodes/5)
	harness.RefusedWith(t, c.Tool("rabbitmqctl", gone, "force_boot"), 64, "requires the 'rabbit' app to be stopped")
	c.Ctl(gone, "stop_app")
	c.Ctl(gone, "stop_app") // again changes nothing
	harness.RefusedWith(t, c.Tool("rabbitmqctl", gone, "force_boot"), 69, "A node cannot start without a majority")
	harness.AllAgree(t, c, a, b)
	harness.RefusedWith(t, c.Tool("rabbitmqctl", gone, "list_queues"), 64, "requires the 'rabbit' app to be running")
	harness.RefusedWith(t, c.Tool("rabbitmqctl", gone, "join_cluster", c.Name(a)), 0, "already a member of this cluster")
	harness.RefusedWith(t, c.Tool("rabbitmqctl", gone, "join_cluster", c.Name(gone)), 70, "cannot cluster node with itself")
	harness.RefusedWith(t, c.Tool("rabbitmqctl", gone, "join_cluster", "nosuch@localhost"), 69, "attempted to contact: [nosuch@localhost]")
	c.Ctl(gone, "start_app")
	harness.AllAgree(t, c, 1, 2, 3)
	confirmed := l.Finish(t, failoverMessages, gone)
	harness.MirrorsListed(t, c, a, "orders", 2)

	second := harness.NewPublisher("second")
	l.Done.Go(func() { second.Run(c.URI(a), "orders", failoverMessages/4) })
	second.Wait(t, harness.Hang, "the load goes on", func(p *harness.Publisher) bool { return len(p.Confirmed) > 100 })
	c.Ctl(gone, "stop_app")
	c.Ctl(gone, "reset")
	cluster.Eventually(t, harness.Hang, "the others have forgotten it", func() bool {
		s := harness.StatusOf(c, a)
		return slices.Equal(s.Disk, []string{c.Name(a), c.Name(b)})
	})
	c.Ctl(gone, "join_cluster", "--ram", c.Name(b))
	c.Ctl(gone, "start_app")
	harness.AllAgree(t, c, 1, 2, 3)
	harness.MirrorsListed(t, c, gone, "orders", 2)

	c.StopNode(gone)
	harness.RefusedWith(t, c.Tool("rabbitmqctl", gone, "forget_cluster_node", "--offline", c.Name(a)), 69, "make this node a cluster of its own with 'warren recover'")
	c.Ctl(a, "forget_cluster_node", c.Name(gone))
	harness.RefusedWith(t, c.Tool("rabbitmqctl", a, "forget_cluster_node", c.Name(gone)), 69, "not_a_cluster_node")
	endsWith(t, c, gone, "thinks it's clustered with node")
	l.Done.Wait()
	if second.Err != nil || len(second.Confirmed) != failoverMessages/4 {
		t.Errorf("%d of %d confirmed: %v", len(second.Confirmed), failoverMessages/4, second.Err)
	}
	confirmed[second.Name] = second.Confirmed
	harness.DrainAll(t, c, b, "orders", confirmed)
}

// TestMaintenance drains the master's node under load, restarts it in between, and revives it.
func TestMaintenance(t *testing.T) {
	t.Parallel()
	c := cluster.StartConfigured(t, 3, "warren.keep_maintenance = true\n")
	c.Ctl(1, "set_policy", "ha-all", "^orders", `{"ha-mode":"all"}`)
	c.Ctl(1, "set_policy", "one", "^single", `{"ha-mode":"exactly","ha-params":1}`)
	harness.DeclareQueue(t, c, 1, "orders")
	harness.DeclareQueue(t, c, 1, "single")
	harness.MirrorsListed(t, c, 2, "orders", 2)
	upgrade := func(node int, args ...string) {
		t.Helper()
		if r := c.Tool("rabbitmq-upgrade", node, args...); r.Code != 0 {
			t.Fatalf("rabbitmq-upgrade %v: exit %d\n%s%s", args, r.Code, r.Stdout, r.Stderr)
		}
	}
	upgrade(1, "await_online_synchronized_mirror", "-t", "30") // the queue with one copy by its policy is not waited for
	upgrade(1, "await_online_quorum_plus_one")
	l := startLoad(c, "orders", failoverMessages)
	l.Reach(t, failoverMessages/c.Nodes/4)
	upgrade(1, "drain")
	l.UnderWay(t, 1)
	if now := masterOf(t, c, 2, "orders"); now == 1 {
		t.Error("the drained node is still master of a mirrored queue")
	}
	confirmed := l.Finish(t, failoverMessages, 1)
	harness.DeclareQueue(t, c, 2, "orders.new")
	harness.MirrorsListed(t, c, 2, "orders.new", 1)
	c.StopNode(1)
	c.StartNode(1)
	if s := harness.StatusOf(c, 2); s.Maintenance[c.Name(1)] != "marked for maintenance" {
		t.Errorf("after a restart: %v", s.Maintenance)
	}
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 1, "status"), 0, "Is under maintenance?: true")
	p := harness.NewPublisher("refused")
	p.Run(c.URI(1), "orders", 1)
	if p.Err == nil {
		t.Error("the drained node serves clients")
	}
	upgrade(1, "revive")
	harness.MirrorsListed(t, c, 1, "orders.new", 2)
	harness.DrainAll(t, c, 1, "orders", confirmed)
}

// TestForgetTheLastMaster: the last master's node is lost for good. Forgetting it decides at once which copy continues.
func TestForgetTheLastMaster(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	leader := raftLeader(t, c, 1)
	lost, kept := others(c, leader)[0], others(c, leader)[1]
	c.Ctl(1, "set_policy", "pair", "^pair", fmt.Sprintf(`{"ha-mode":"nodes","ha-params":[%q,%q]}`, c.Name(lost), c.Name(kept)))
	harness.DeclareQueue(t, c, lost, "pair")
	harness.DeclareQueue(t, c, lost, "alone")
	harness.MirrorsListed(t, c, leader, "pair", 1)
	cluster.Eventually(t, harness.Hang, "the mirror is synchronised", func() bool {
		cols := harness.QueueColumns(c, leader, "pair", "synchronised_slave_pids")
		return cols != nil && len(harness.NodesOf(cols[0])) == 1
	})
	p := harness.NewPublisher("p1")
	p.Run(c.URI(leader), "pair", 1000)
	if p.Err != nil {
		t.Fatal(p.Err)
	}
	// Both lose power; only one comes back. Alone it would wait for the last master for half a minute.
	c.Kill(kept)
	c.Kill(lost)
	c.StartNode(kept)
	cluster.Eventually(t, harness.Hang, "the queue waits for its last master", func() bool {
		cols := harness.QueueColumns(c, leader, "pair", "state")
		return cols != nil && cols[0] == "down"
	})
	c.Ctl(leader, "forget_cluster_node", c.Name(lost))
	if now := masterOf(t, c, leader, "pair"); now != kept {
		t.Errorf("master is %d", now)
	}
	harness.DrainAll(t, c, leader, "pair", map[string]map[int]bool{"p1": p.Confirmed})
	if cols := harness.QueueColumns(c, leader, "alone", "state"); cols != nil {
		t.Errorf("the queue of which no copy is left is still listed: %v", cols)
	}
}
