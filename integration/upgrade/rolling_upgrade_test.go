//go:build upgrade

package upgrade

import (
	"fmt"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestUpgrades opens the data and the backups of every release. Only the last release is upgraded node by node; clusters of the others are stopped
// and converted.
func TestUpgrades(t *testing.T) {
	all := releases(t)
	for i, release := range all {
		t.Run(release, func(t *testing.T) {
			old, isPrevious := build(t, release), i == len(all)-1
			t.Run("data of a stopped node", func(t *testing.T) { dataOpensWhole(t, old, 1, (*cluster.Cluster).StopNode) })
			t.Run("data of a killed cluster", func(t *testing.T) { dataOpensWhole(t, old, 3, (*cluster.Cluster).Kill) })
			if hasBackups(t, old) {
				t.Run("backup", func(t *testing.T) { backupComesBack(t, old, isPrevious) })
			}
			if !isPrevious {
				t.Run("interrupted conversion", func(t *testing.T) { conversionIsInterrupted(t, old) })
				t.Run("unconverted directory", func(t *testing.T) { toolsReadUnconvertedDirectory(t, old) })
				return
			}
			t.Run("rolling, three nodes", func(t *testing.T) { rollingUpgrade(t, old, 3) })
			t.Run("rolling, two nodes", func(t *testing.T) { rollingUpgrade(t, old, 2) })
			t.Run("held messages", func(t *testing.T) { heldMessagesStopTheUpgrade(t, old) })
			t.Run("suspended listeners", func(t *testing.T) { suspendedDuringUpgrade(t, old) })
			t.Run("removed messages", func(t *testing.T) { removedMessagesWaitForTheFlag(t, old) })
			t.Run("tools", func(t *testing.T) { toolsDuringUpgrade(t, old) })
			t.Run("apply", func(t *testing.T) { applyDuringUpgrade(t, old) })
			t.Run("disabled flag", func(t *testing.T) { nodeWaitsForDisabledFlag(t, build(t, all[i-1]), old) })
			t.Run("rollback after a disabled flag", func(t *testing.T) { disabledFlagKeepsTheWayBack(t, build(t, all[i-1]), old) })
		})
	}
}

// rollingUpgrade upgrades a cluster, goes back, and upgrades for good, while publishers with confirms and a consumer work: nothing is lost,
// and nothing comes twice without its flag.
func rollingUpgrade(t *testing.T, old string, nodes int) {
	c := cluster.StartWith(t, nodes, old)
	c.Ctl(1, harness.MirrorAll...)
	harness.DeclareQueue(t, c, 1, "orders")
	harness.MirrorsListed(t, c, 1, "orders", nodes-1)
	for _, to := range []string{cluster.Binary(t), old, cluster.Binary(t)} {
		harness.RollUnderLoad(t, c, to)
	}
	enableAllFlags(t, c)
	out, err := c.Shell(cluster.Binary(t) + " cluster upgrade --dir " + c.Dir + " --binary " + old).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "lacks the feature flag warren_0_") {
		t.Errorf("a rollback after the flags ends with %v: %s", err, out)
	}
	harness.MirrorsListed(t, c, 1, "orders", nodes-1)
}

func heldMessagesStopTheUpgrade(t *testing.T, old string) {
	c := cluster.StartWith(t, 1, old)
	_, ch := harness.DialChannel(t, c, 1)
	harness.DeclareWith(t, ch, "full", map[string]any{"x-max-length": 2})
	harness.PublishBodies(t, c, 1, "full", 1, 2, 0)
	if _, got, err := ch.Get("full", false); !got {
		t.Fatalf("the queue gives no message: %v", err)
	}
	harness.PublishBodies(t, c, 1, "full", 1, 1, 0)
	this := cluster.Binary(t)
	out, err := c.Shell(this + " cluster upgrade --dir " + c.Dir + " --binary " + this).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "up to 1 messages are dropped because full queues") {
		t.Errorf("the upgrade ends with %v: %s", err, out)
	}
}

func enableAllFlags(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	c.Ctl(1, "enable_feature_flag", "all")
	if flags := c.Ctl(c.Nodes, "list_feature_flags"); strings.Contains(flags, "disabled") {
		t.Errorf("flags are still disabled:\n%s", flags)
	}
}

// toolsDuringUpgrade: in a cluster with nodes of two versions, the tools of either version show the same on every node.
func toolsDuringUpgrade(t *testing.T, old string) {
	c := cluster.StartWith(t, 2, old)
	c.Ctl(1, harness.MirrorAll...)
	for i := 1; i <= 2; i++ {
		queue := fmt.Sprintf("of%d", i)
		_, ch := harness.DialChannel(t, c, i)
		if _, err := ch.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-max-length": 100}); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			if err := ch.Publish("", queue, false, false, amqp.Publishing{Body: []byte("body")}); err != nil {
				t.Fatal(err)
			}
		}
	}
	c.StopNode(2)
	c.StartNode(2) // on the binary under test
	_, ch := harness.DialChannel(t, c, 2)
	if _, err := ch.QueueDeclare("new", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := ch.Consume("new", "tag", false, true, false, false, nil); err != nil {
		t.Fatal(err)
	}
	for _, queue := range []string{"of1", "of2", "new"} {
		harness.MirrorsListed(t, c, 1, queue, 1)
	}
	for _, list := range []string{
		"list_queues name durable arguments policy pid slave_pids synchronised_slave_pids state messages message_bytes consumers",
		"list_connections pid user vhost peer_port port state channels frame_max client_properties auth_mechanism timeout",
		"list_channels pid connection name number consumer_count prefetch_count", "list_consumers", "list_policies", "list_vhosts name description tags",
		"list_exchanges name type durable policy arguments", "list_bindings", "list_users",
	} {
		var first string
		for i := 1; i <= 2; i++ {
			for _, tool := range []string{cluster.Binary(t), old} {
				cmd := c.Shell(fmt.Sprintf(`"$TOOL" ctl -n %s -s %s | sort`, c.Name(i), list))
				cmd.Env = append(cmd.Env, "TOOL="+tool)
				out, err := cmd.CombinedOutput()
				if first == "" {
					first = string(out)
				}
				if err != nil || string(out) != first || first == "" {
					t.Errorf("%s of %s by %s: %v\n%s\nthe first answer was\n%s", list, c.Name(i), tool, err, out, first)
				}
			}
		}
	}
}

// suspendedDuringUpgrade: a gate does not count on nodes of an older version whose listeners are suspended.
func suspendedDuringUpgrade(t *testing.T, old string) {
	c := cluster.StartWith(t, 3, old)
	c.StopNode(1)
	c.StartNode(1) // on the binary under test
	gate := func() cluster.Result { return c.Tool("rabbitmq-queues", 1, "check_if_node_is_quorum_critical") }
	c.Ctl(2, "suspend_listeners")
	cluster.Eventually(t, harness.Hang, "the gate counts on node 3", func() bool { return gate().Code == 0 })
	if r := gate(); strings.Contains(r.Stderr, "not checked") {
		t.Errorf("the gate could not check a node of the previous release: %+v", r)
	}
	c.Ctl(3, "suspend_listeners")
	harness.RefusedWith(t, gate(), 69, "no node would serve clients")
}

// removedMessagesWaitForTheFlag checks that no command takes a queue's messages for removed ones in a mixed cluster, and that the time
// before the flag is unknown afterwards.
func removedMessagesWaitForTheFlag(t *testing.T, old string) {
	c, binary := startOld(t, 2, "", old), cluster.Binary(t)
	upgrade := func(node int) {
		c.StopNode(node)
		install(c, binary, node)
		c.StartNode(node)
	}
	messages := func(node int, line string) string {
		script := fmt.Sprintf("%s messages %s -n %s; echo status $?", binary, line, c.Name(node))
		out, _ := c.Shell(script).CombinedOutput() // the output has the status
		return string(out)
	}
	upgrade(1)
	harness.DeclareQueue(t, c, 1, "q")
	for node := 1; node <= 2; node++ {
		harness.PublishBodies(t, c, 1, "q", 1, 3, 10)
		for _, line := range []string{"list q --removed any", "replay q --removed any --yes", "forget q --yes"} {
			harness.HasAll(t, messages(node, line), "not kept before the feature flag warren_0_9", "status 69")
		}
		harness.HasAll(t, messages(node, "delete q --limit 1 --for-good --yes"), "1 deleted", "status 0")
		if r := c.Tool("rabbitmqctl", node, "purge_queue", "q"); r.Code != 0 || r.Stderr != "Messages purged: 2\n" {
			t.Errorf("a purge at node %d gives %+v", node, r)
		}
		c.Ctl(node, "purge_queue", "q", "--for-good")
	}
	upgrade(2)
	enableAllFlags(t, c)
	harness.PublishBodies(t, c, 1, "q", 1, 5, 10)
	c.Ctl(2, "purge_queue", "q")
	harness.HasAll(t, messages(2, "replay q --removed purged --yes"), "5 replayed", "Removals before", "warren_0_9", "status 69")
}
