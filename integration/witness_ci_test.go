//go:build ci

package integration

import (
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestWitness: two nodes with queues and a third that only votes. One of the two dies under load, and the other continues at once,
// which it could not without the witness. The witness never has a copy or a client.
func TestWitness(t *testing.T) {
	t.Parallel()
	c := cluster.Prepare(t, 3)
	c.Configure(3, "warren.witness = true")
	c.StartNodes(3, 1, 2)
	harness.AllAgree(t, c, 1, 2, 3)
	for i := 1; i <= c.Nodes; i++ {
		s := harness.StatusOf(c, i)
		if !slices.Equal(s.Disk, []string{c.Name(1), c.Name(2)}) || !slices.Equal(s.Witnesses, []string{c.Name(3)}) {
			t.Errorf("%s: nodes %q, witnesses %q", c.Name(i), s.Disk, s.Witnesses)
		}
	}
	c.Ctl(3, harness.MirrorAll...)
	c.Ctl(1, "set_policy", "listed", "^listed", `{"ha-mode":"nodes","ha-params":["`+c.Name(1)+`","`+c.Name(3)+`"]}`, "--priority", "1")
	harness.DeclareQueue(t, c, 1, "orders")
	harness.DeclareQueue(t, c, 1, "listed")
	harness.MirrorsListed(t, c, 3, "orders", 1)
	if conn, err := amqp.Dial(c.URI(3)); err == nil {
		conn.Close()
		t.Error("the witness serves clients")
	}
	if !strings.Contains(c.Log(3), "this node is a witness: it votes, carries no queues, and serves no clients") {
		t.Error("the witness does not say why it serves no clients")
	}

	l := startLoadOnFirst(c, 2, "orders", failoverMessages)
	l.Reach(t, failoverMessages/6)
	c.Kill(1)
	l.UnderWay(t, 1)
	confirmed := l.Finish(t, failoverMessages, 1)
	harness.DeclareQueue(t, c, 2, "made.without")
	c.StartNode(1)
	harness.MirrorsListed(t, c, 3, "orders", 1)
	for _, queue := range []string{"orders", "listed", "made.without"} {
		if cols := harness.QueueColumns(c, 1, queue, "pid", "slave_pids"); cols == nil || strings.Contains(strings.Join(cols, " "), c.Name(3)) {
			t.Errorf("%s: %v", queue, cols)
		}
	}
	harness.DrainAll(t, c, 1, "orders", confirmed)
	c.Kill(3)
	harness.DeclareQueue(t, c, 1, "made.by.two")
	c.StartNode(3)
	harness.AllAgree(t, c, 1, 2, 3)

	// A node that has copies does not become a witness.
	c.StopNode(1)
	c.Configure(1, "warren.witness = true")
	endsWith(t, c, 1, "so it cannot become a witness")
	harness.DrainAll(t, c, 2, "made.by.two", nil)
}
