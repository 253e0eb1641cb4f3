package integration

import (
	"fmt"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func awaitCopies(t *testing.T, c *cluster.Cluster, queue, what string, cond func(harness.Copies) bool) harness.Copies {
	t.Helper()
	var k harness.Copies
	cluster.Eventually(t, harness.Hang, queue+": "+what, func() bool {
		k = harness.CopiesOf(c, 1, queue)
		return k.Master > 0 && cond(k)
	})
	return k
}

// operatorAndLocator goes on with the cluster of TestWhichPolicyApplies.
func operatorAndLocator(t *testing.T, c *cluster.Cluster, ch *amqp.Channel) {
	t.Helper()
	c.Ctl(1, "set_operator_policy", "op", "^op", `{"ha-mode":"exactly","ha-params":2}`, "--apply-to", "queues")
	if r := c.Ctl(2, "-q", "list_operator_policies"); !strings.Contains(r, "op\t^op\tqueues") {
		t.Errorf("list_operator_policies: %q", r)
	}
	for _, name := range []string{"op.one", "op.user"} {
		harness.DeclareQueue(t, c, 1, name)
		awaitCopies(t, c, name, "the operator's two copies", harness.InSync(1))
	}
	r := c.Tool("rabbitmqctl", 1, "set_policy", "tie", "^op", `{"max-length":9}`)
	if r.Code != 0 || !strings.Contains(r.Stderr, "policy 'look' also has priority 0 and matches queue 'op.") {
		t.Errorf("a policy that ties: %+v", r)
	}
	if n := logged(c, "level=WARN", "equal priority", "policy=tie", "policy 'look'"); n != 1 {
		t.Errorf("two policies that tie were logged %d times", n)
	}
	c.Ctl(1, "clear_policy", "tie")
	c.Ctl(1, "set_policy", "user", "^op[.]user", `{"ha-mode":"all"}`, "--priority", "7")
	awaitCopies(t, c, "op.user", "all mirrors more than exactly, whoever said it", harness.InSync(2))
	c.Ctl(1, "clear_policy", "user")
	c.Ctl(1, "clear_operator_policy", "op")
	awaitCopies(t, c, "op.user", "no mirror", harness.InSync(0))

	masters := map[int]int{}
	for n := range 6 {
		name := fmt.Sprintf("m%d", n)
		args := amqp.Table{"x-queue-master-locator": "min-masters"}
		c.Ctl(1, "set_policy", "spread", "^m", `{"queue-master-locator":"client-local"}`, "--priority", "5")
		if _, err := ch.QueueDeclare(name, true, false, false, false, args); err != nil {
			t.Fatal(err)
		}
		masters[harness.CopiesOf(c, 1, name).Master]++
	}
	if masters[1] < 3 { // it had one master, the others two and four
		t.Errorf("min-masters put six queues on %v; the argument wins over the policy", masters)
	}
	configuredLocator(t, c)
	secondVhost(t, c)
}

// configuredLocator: the configuration of the node that a client is on says where masters go when neither an argument nor a policy
// does.
func configuredLocator(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	c.Ctl(1, "set_policy", "here", "^p[.]here", `{"ha-mode":"all","queue-master-locator":"client-local"}`, "--priority", "5")
	c.StopNode(3)
	c.Configure(3, "queue_master_locator = min-masters")
	c.StartNode(3)
	conn, ch := harness.DialChannel(t, c, 3)
	defer conn.Close()
	for _, name := range []string{"m10", "m11", "m12", "m13", "m14", "m15", "m16", "m17"} { // so that node 3 has the most masters
		harness.DeclareWith(t, ch, name, amqp.Table{"x-queue-master-locator": "client-local"})
	}
	harness.DeclareWith(t, ch, "p.there", nil)
	if k := harness.CopiesOf(c, 1, "p.there"); k.Master == 3 {
		t.Error("queue_master_locator = min-masters put a queue on the node with the most masters")
	}
	harness.DeclareWith(t, ch, "p.here", nil)
	if k := harness.CopiesOf(c, 1, "p.here"); k.Master != 3 {
		t.Errorf("queue-master-locator of a policy: the master is on node %d", k.Master)
	}
}

// secondVhost: the policies of a virtual host are about its own queues.
func secondVhost(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	c.Ctl(1, "add_vhost", "v2")
	c.Ctl(1, "set_permissions", "-p", "v2", "guest", ".*", ".*", ".*")
	c.Ctl(1, "set_policy", "-p", "v2", "pair", "^p[.]", `{"ha-mode":"exactly","ha-params":2}`)
	ch := harness.ChannelOf(t, harness.Dial(t, c.URI(2)+"v2"))
	harness.DeclareWith(t, ch, "p.all", nil)
	harness.DeclareWith(t, ch, "own", nil)
	listed := func() string {
		return c.Ctl(1, "-q", "list_queues", "-p", "v2", "name", "policy", "synchronised_slave_pids")
	}
	mirrors := func(text, queue string) int {
		for line := range strings.Lines(text) {
			if f := strings.Split(strings.TrimSuffix(line, "\n"), "\t"); f[0] == queue && len(f) == 3 {
				return len(harness.NodesOf(f[2]))
			}
		}
		return -1
	}
	all := listed()
	if !strings.Contains(all, "p.all\tpair\t") || mirrors(all, "p.all") != 1 || mirrors(all, "own") != 0 {
		t.Errorf("queues of the second virtual host:\n%s", all)
	}
	c.Ctl(1, "set_policy", "-p", "v2", "pair", "^p[.]", `{"ha-mode":"all"}`)
	cluster.Eventually(t, harness.Hang, "the change reaches the second virtual host", func() bool { return mirrors(listed(), "p.all") == 2 })
	if k := harness.CopiesOf(c, 1, "p.two"); len(k.Mirrors) != 1 {
		t.Errorf("a policy of another virtual host gave a queue %+v", k)
	}
	c.Ctl(1, "clear_policy", "-p", "v2", "pair")
	cluster.Eventually(t, harness.Hang, "and so does its end", func() bool { return mirrors(listed(), "p.all") == 0 })
}
