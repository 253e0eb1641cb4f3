package integration

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// logged counts the lines of all nodes' logs that hold every one of texts.
func logged(c *cluster.Cluster, texts ...string) (n int) {
	for i := 1; i <= c.Nodes; i++ {
		for line := range strings.Lines(c.Log(i)) {
			all := true
			for _, text := range texts {
				all = all && strings.Contains(line, text)
			}
			if all {
				n++
			}
		}
	}
	return n
}

// suspendMirror stops the process of a mirror under load and lets it go on; then is what happens before the load ends, with the
// metadata leader, which has the other mirror.
func suspendMirror(t *testing.T, then func(c *cluster.Cluster, leader int, s *harness.Stream)) {
	t.Helper()
	c := cluster.StartConfigured(t, 3, "warren.unreachable_after = 20s")
	c.Ctl(1, "set_policy", "ha", "^", `{"ha-mode":"all","ha-mirror-timeout":1000}`)
	leader := raftLeader(t, c, 1)
	mirror, master := others(c, leader)[0], others(c, leader)[1]
	harness.DeclareQueue(t, c, master, "orders")
	s := harness.StartStream(c.URI(master), c.URI(leader), "orders")
	s.Count(t, 200)
	c.Signal(mirror, syscall.SIGSTOP)
	s.Count(t, harness.ConfirmWindow+200)
	harness.AwaitCopiesAt(t, c, leader, "orders", "the suspended mirror is out", harness.InSync(1))
	c.Signal(mirror, syscall.SIGCONT)
	then(c, leader, s)
	s.End(t)
	if s.Longest > 5*time.Second {
		t.Errorf("publishing stood still for %v", s.Longest)
	}
	if n := logged(c, "level=WARN", "holds up the queue", "peer="+c.Name(mirror), "queue=orders", "epoch=1"); n != 1 {
		t.Errorf("%d lines say that the mirror was dropped", n)
	}
	if n := logged(c, "holds up the queue"); n != 1 {
		t.Errorf("%d mirrors were dropped", n)
	}
}

// publishTo publishes n persistent messages through node i and returns how many were confirmed and nacked.
func publishTo(t *testing.T, c *cluster.Cluster, i int, queue string, n int) (confirmed, nacked int) {
	t.Helper()
	conn, ch := harness.DialChannel(t, c, i)
	defer conn.Close()
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	confirms := ch.NotifyPublish(make(chan amqp.Confirmation, n))
	for k := range n {
		err := ch.PublishWithContext(t.Context(), "", queue, false, false,
			amqp.Publishing{DeliveryMode: amqp.Persistent, Body: fmt.Appendf(nil, "%s:%d", queue, k+1)})
		if err != nil {
			t.Fatal(err)
		}
	}
	timeout := time.After(harness.Hang)
	for confirmed+nacked < n {
		select {
		case conf := <-confirms:
			if conf.Ack {
				confirmed++
			} else {
				nacked++
			}
		case <-timeout:
			t.Fatalf("%s: %d of %d publishes were answered", queue, confirmed+nacked, n)
		}
	}
	return confirmed, nacked
}

// While fewer than ha-min-in-sync members are synchronised, publishes are refused; afterwards they are accepted again.
func TestTooFewInSync(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	c.Ctl(1, "set_policy", "ha", "^", `{"ha-mode":"all","ha-min-in-sync":2}`)
	leader := raftLeader(t, c, 1)
	harness.DeclareQueue(t, c, leader, "orders")
	if _, nacked := publishTo(t, c, leader, "orders", 5); nacked > 0 {
		t.Fatalf("%d publishes were nacked with three members in sync", nacked)
	}
	rest := others(c, leader)
	c.Kill(rest[0])
	if confirmed, nacked := publishTo(t, c, leader, "orders", 5); nacked > 0 {
		t.Fatalf("%d confirmed, %d nacked with two members in sync", confirmed, nacked)
	}
	c.Ctl(leader, "set_policy", "ha", "^", `{"ha-mode":"exactly","ha-params":1,"ha-min-in-sync":2}`)
	harness.AwaitCopiesAt(t, c, leader, "orders", "one copy", harness.InSync(0))
	if confirmed, nacked := publishTo(t, c, leader, "orders", 5); confirmed > 0 || nacked != 5 {
		t.Errorf("%d confirmed, %d nacked with one member in sync", confirmed, nacked)
	}
	c.Ctl(leader, "set_policy", "ha", "^", `{"ha-mode":"exactly","ha-params":1}`)
	if confirmed, _ := publishTo(t, c, leader, "orders", 5); confirmed != 5 {
		t.Errorf("%d confirmed of 5 once one is enough", confirmed)
	}
	if cols := harness.QueueColumns(c, leader, "orders", "messages"); cols == nil || cols[0] != "15" {
		t.Errorf("the queue holds %v messages, want 15: what was refused is not stored", cols)
	}
}
