//go:build ci

package integration

import (
	"syscall"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func TestMirrorIsKilled(t *testing.T) {
	c := cluster.Start(t, 3)
	c.Ctl(1, harness.MirrorAll...)
	leader := raftLeader(t, c, 1)
	mirror := others(c, leader)[0]
	harness.DeclareQueue(t, c, leader, "orders")
	failover(t, c, "orders", mirror, 2)
}

func TestMetadataLeaderIsKilledThatIsNeither(t *testing.T) {
	c := cluster.Start(t, 3)
	c.Ctl(1, "set_policy", "ha-two", "^", `{"ha-mode":"exactly","ha-params":2}`)
	leader := raftLeader(t, c, 1)
	failover(t, c, queueWithout(t, c, leader), leader, 1)
}

func TestMasterThatIsMetadataLeaderIsKilled(t *testing.T) {
	c := cluster.Start(t, 3)
	c.Ctl(1, harness.MirrorAll...)
	leader := raftLeader(t, c, 1)
	harness.DeclareQueue(t, c, leader, "orders")
	failover(t, c, "orders", leader, 2)
}

// A master that was suspended for longer than its leases last says nothing to clients that it may not say any more.
func TestMasterIsSuspended(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	c.Ctl(1, harness.MirrorAll...)
	leader := raftLeader(t, c, 1)
	master := others(c, leader)[0]
	harness.DeclareQueue(t, c, master, "orders")
	l := startLoad(c, "orders", failoverMessages)
	l.Reach(t, failoverMessages/c.Nodes/3)
	harness.DeclareQueue(t, c, master, "left")
	if confirmed, _ := publishTo(t, c, master, "left", 1); confirmed != 1 {
		t.Fatal("the message that is left was not confirmed")
	}
	get := prepareGet(t, c.URI(master), "left")
	c.Signal(master, syscall.SIGSTOP)
	asleep := time.Now()
	late := make(chan string, 1)
	go func() { late <- get() }()
	l.UnderWay(t, master)
	cluster.Eventually(t, harness.Hang, "another master serves and ten seconds have passed", func() bool {
		return time.Since(asleep) > 10*time.Second && masterOf(t, c, leader, "orders") != master
	})
	if prepareGet(t, c.URI(leader), "left")() == "" {
		t.Fatal("the new master does not deliver what is left")
	}
	c.Signal(master, syscall.SIGCONT)
	if body := <-late; body != "" {
		t.Errorf("the old master woke up and delivered %q, which was acknowledged elsewhere meanwhile", body)
	}
	confirmed := l.Finish(t, failoverMessages, master)
	for i := 1; i <= c.Nodes; i++ {
		harness.MirrorsListed(t, c, i, "orders", 2)
	}
	harness.NoRepeats(t, harness.Drain(t, c.URI(leader), "orders", confirmed, harness.Hang))
	if now := masterOf(t, c, master, "orders"); now == master {
		t.Errorf("node %d woke up and is still master", master)
	}
}
