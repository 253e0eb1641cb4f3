//go:build upgrade

package upgrade

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

const (
	convertingText = "converting the stopped cluster"
	tooOldText     = "upgrade all nodes to 0.8.0 first"
)

func awaitLog(t *testing.T, c *cluster.Cluster, text string, nodes ...int) {
	t.Helper()
	cluster.Eventually(t, harness.Hang, "a node logs "+text, func() bool {
		for _, i := range nodes {
			if strings.Contains(c.Log(i), text) {
				return true
			}
		}
		return false
	})
}

// awaitMissingStep waits until a node of this build names a step in its log and in cluster_status, and checks that the node takes no client.
func awaitMissingStep(t *testing.T, c *cluster.Cluster, node int, step string) {
	t.Helper()
	awaitLog(t, c, step, node)
	cluster.Eventually(t, harness.Hang, "the status names the step", func() bool {
		out, _ := c.Shell("bin/rabbitmqctl cluster_status -n " + c.Name(node)).CombinedOutput() // the output is what counts
		return strings.Contains(string(out), step)
	})
	if conn, err := amqp.Dial(c.URI(node)); err == nil {
		conn.Close()
		t.Fatal("a node that waits takes clients")
	}
}

// conversionIsInterrupted first upgrades one node of a running cluster, which waits and can go back. Then two of the three nodes convert the
// cluster, and are killed while they do so and afterwards. The third node returns with its old release, and finally with this build.
func conversionIsInterrupted(t *testing.T, old string) {
	c, this := startOld(t, 3, "cluster_name = old\nwarren.quorum_queues_as_mirrored = true", old), cluster.Binary(t)
	storeDefinitions(t, c)
	storeMessages(t, c)
	hasQuorum, hasShovel := storeQuorumQueue(t, c), storeShovelBacklog(t, c)

	c.StopNode(1)
	c.Install(1, this)
	c.Spawn(1)
	awaitMissingStep(t, c, 1, tooOldText)
	c.Kill(1)
	c.Install(1, old)
	c.StartNode(1)
	harness.MirrorsListed(t, c, 1, "ha.plain", 2)
	awaitSynchronised(t, c, 2, "ha.plain", "ha.priority")

	for i := 1; i <= 3; i++ {
		c.Signal(i, syscall.SIGSTOP) // so that no node sees another one fail
	}
	for i := 1; i <= 3; i++ {
		c.Kill(i)
	}
	install(c, this, 1, 2)
	c.Spawn(1)
	c.Spawn(2)
	awaitLog(t, c, convertingText, 1, 2)
	for range 2 {
		c.Kill(1)
		c.Kill(2)
		c.StartNodes(1, 2)
	}
	if flags := c.Ctl(1, "list_feature_flags"); strings.Count(flags, "disabled") != 1 || !strings.Contains(flags, "warren_0_9\tdisabled") {
		t.Errorf("only the newest flag must be left to the operator:\n%s", flags)
	}

	c.Provoked = "panic: " // if Raft's entry arrives before the link is refused
	c.Install(3, old)
	c.Spawn(3)
	cluster.Eventually(t, harness.Hang, "the old node is refused", func() bool {
		return strings.Contains(c.Log(1)+c.Log(2), c.Name(3)+" runs a release without") || strings.Contains(c.Log(3), "too old") ||
			strings.Contains(c.Log(1)+c.Log(2), "older handshake")
	})
	if conn, err := amqp.Dial(c.URI(3)); err == nil {
		conn.Close()
		t.Error("a node of the old release serves in the converted cluster")
	}
	if c.Runs(3) {
		c.Kill(3)
	}
	c.Install(3, this)
	c.StartNode(3)

	awaitStored(t, c)
	harness.MirrorsListed(t, c, 1, "ha.plain", 2)
	takeAllStored(t, c, 3)
	if hasQuorum {
		awaitWhole(t, c, "quorum", backlog)
	}
	if hasShovel {
		c.Ctl(1, "clear_policy", "full")
		cluster.Eventually(t, harness.Hang, "the shovel has moved its backlog, and has only its present queue", func() bool {
			queues := c.Ctl(1, "list_queues", "name", "messages")
			return strings.Contains(queues, fmt.Sprintf("target\t%d\n", backlog)) && strings.Count(queues, "shovel: ") == 1 &&
				strings.Contains(queues, "-> (local):")
		})
	}
	enableAllFlags(t, c)
}

func awaitSynchronised(t *testing.T, c *cluster.Cluster, mirrors int, queues ...string) {
	t.Helper()
	for _, queue := range queues {
		cluster.Eventually(t, harness.Hang, "the mirrors of "+queue+" are synchronised", func() bool {
			columns := harness.QueueColumns(c, 1, queue, "synchronised_slave_pids")
			return columns != nil && len(harness.NodesOf(columns[0])) == mirrors
		})
	}
}

// backlog is how many messages wait in the quorum queue, and for the shovel.
const backlog = 3

func publishBacklog(t *testing.T, c *cluster.Cluster, exchange, key string) {
	conn, ch := harness.DialChannel(t, c, 1)
	defer conn.Close()
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	for range backlog {
		if d, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent}); err != nil || !d.Wait() {
			t.Fatalf("a message to %q is not confirmed: %v", key, err)
		}
	}
}

// storeQuorumQueue leaves a backlog in a quorum queue, and returns false if the release has no such queues.
func storeQuorumQueue(t *testing.T, c *cluster.Cluster) bool {
	conn, ch := harness.DialChannel(t, c, 1)
	defer conn.Close()
	if _, err := ch.QueueDeclare("quorum", true, false, false, false, amqp.Table{"x-queue-type": "quorum"}); err != nil {
		t.Logf("the release has no quorum queues: %v", err)
		return false
	}
	publishBacklog(t, c, "", "quorum")
	return true
}

// storeShovelBacklog leaves a backlog in the queue of a shovel from an exchange, and returns false if the release keeps no such queue on disk.
func storeShovelBacklog(t *testing.T, c *cluster.Cluster) bool {
	if !strings.Contains(c.Ctl(1, "list_feature_flags"), "warren_bridges") {
		return false
	}
	blockShovel(t, c)
	publishBacklog(t, c, "amq.direct", "k")
	return true
}

// toolsReadUnconvertedDirectory runs the tools that open a data directory themselves on the only directory that is left of an old cluster.
func toolsReadUnconvertedDirectory(t *testing.T, old string) {
	c, this, backups := startOld(t, 2, "", old), cluster.Binary(t), t.TempDir()
	storeDefinitions(t, c)
	storeMessages(t, c)
	c.Kill(2)
	c.Kill(1)
	install(c, this, 1)
	check := exec.CommandContext(t.Context(), this, "check-config", "--node", c.Name(1), "--data", c.DataDir(1),
		"--config", filepath.Join(filepath.Dir(c.DataDir(1)), "rabbitmq.conf"), "--cookie-file", c.CookieFile())
	if out, err := check.CombinedOutput(); err != nil {
		t.Errorf("check-config: %v\n%s", err, out)
	}
	runMaybePartial(t, c, fmt.Sprintf("create -q %s --from-data %s", backups, c.DataDir(1)))
	if r := c.Recover(1, c.Name(2)); r.Code != 0 {
		t.Fatalf("warren recover: %+v", r)
	}
	c.StartNode(1)
	takeAllStored(t, c, 1)

	restored := cluster.Start(t, 1)
	runMaybePartial(t, restored, fmt.Sprintf("restore -q -n %s %s", restored.Name(1), backups))
	takeAllStored(t, restored, 1)
}

// runMaybePartial runs warren backup of this build. The journals of the first releases have no digests, so the command cannot prove their backups
// complete, and says so.
func runMaybePartial(t *testing.T, c *cluster.Cluster, words string) {
	t.Helper()
	out, err := c.Shell("bin/warren backup " + words).CombinedOutput()
	if err != nil && !strings.Contains(string(out), "it is not known whether later messages are missing") {
		t.Fatalf("warren backup %s: %v\n%s", words, err, out)
	}
}

// nodeWaitsForDisabledFlag: a cluster was upgraded to the previous release, and its flag was never enabled. A node of this build waits, can go back,
// and comes up by itself once the flag is enabled.
func nodeWaitsForDisabledFlag(t *testing.T, older, previous string) {
	c := startOld(t, 3, "", older)
	storeDefinitions(t, c)
	storeMessages(t, c)
	for i := 1; i <= 3; i++ {
		c.StopNode(i)
	}
	install(c, previous, 1, 2, 3)
	c.StartNodes(1, 2, 3)
	const step = "enable_feature_flag all"
	this := cluster.Binary(t)
	out, err := c.Shell(this + " cluster upgrade --dir " + c.Dir + " --binary " + this).CombinedOutput()
	if err == nil || !strings.Contains(string(out), step) || !strings.Contains(string(out), "No node was stopped") {
		t.Fatalf("an upgrade without the flag ends with %v: %s", err, out)
	}
	wait := func() {
		c.StopNode(1)
		c.Install(1, this)
		c.Spawn(1)
		awaitMissingStep(t, c, 1, step)
	}
	wait()
	c.StopNode(1)
	c.Install(1, previous)
	c.StartNode(1)
	wait()
	c.Ctl(2, "enable_feature_flag", "all")
	cluster.Eventually(t, harness.Hang, "the node comes up by itself", func() bool { return c.Up(1) })
	if strings.Contains(c.Log(1), convertingText) {
		t.Error("a running cluster was converted")
	}
	awaitStored(t, c)
	takeAllStored(t, c, 1)
}

// disabledFlagKeepsTheWayBack: a stopped node of the previous release, whose flag was never enabled, serves with this build and can go back.
func disabledFlagKeepsTheWayBack(t *testing.T, older, previous string) {
	c := startOld(t, 1, "", older)
	harness.DeclareQueue(t, c, 1, "kept")
	publishBacklog(t, c, "", "kept")
	for _, binary := range []string{previous, cluster.Binary(t), previous} {
		c.StopNode(1)
		c.Install(1, binary)
		c.StartNode(1)
	}
	awaitWhole(t, c, "kept", backlog)
}
