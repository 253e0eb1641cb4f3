//go:build upgrade

package upgrade

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// dataOpensWhole fills a cluster of an older release, ends all its nodes, and starts this build on their disks: once as they are, which converts
// a cluster below the floor, and once more after the newest feature flag has changed the formats.
func dataOpensWhole(t *testing.T, old string, nodes int, end func(*cluster.Cluster, int)) {
	c := startOld(t, nodes, "warren.metadata_snapshot_after = 16", old)
	storeDefinitions(t, c)
	storeMessages(t, c)
	cluster.Eventually(t, harness.Hang, "the metadata have a snapshot", func() bool {
		found, _ := filepath.Glob(filepath.Join(c.DataDir(1), "raft", "snapshots", "*[0-9]", "meta.json"))
		return len(found) > 0
	})
	c.Ctl(1, "add_vhost", "in-the-log")
	before := definitionsOf(t, c, old)
	for range 2 {
		var all []int
		for i := 1; i <= nodes; i++ {
			end(c, i)
			all = append(all, i)
		}
		install(c, cluster.Binary(t), all...)
		c.StartNodes(all...)
		awaitStored(t, c)
		const builtIn = "amq.rabbitmq.trace\ttopic\ttrue\t[]\n" // which the first releases do not have
		after := strings.Replace(definitionsOf(t, c, cluster.Binary(t)), builtIn, "", 1)
		if after != strings.Replace(before, builtIn, "", 1) {
			t.Fatalf("the definitions are\n%s\nand were\n%s", after, before)
		}
		enableAllFlags(t, c)
	}
	c.Ctl(1, "authenticate_user", "app", "secret")
	harness.MirrorsListed(t, c, 1, "ha.plain", nodes-1)
	takeAllStored(t, c, nodes)
}

// definitionsOf is what the lists of a binary's rabbitmqctl show.
func definitionsOf(t *testing.T, c *cluster.Cluster, binary string) (all string) {
	t.Helper()
	for _, list := range []string{
		"list_vhosts name description", "list_users", "list_permissions -p shop", "list_topic_permissions -p shop", "list_vhost_limits -p shop",
		"list_user_limits --user app", "list_global_parameters", "list_policies", "list_operator_policies",
		"list_exchanges name type durable arguments", "list_queues name durable arguments policy", "list_bindings",
	} {
		cmd := c.Shell(fmt.Sprintf(`out=$("$TOOL" ctl -n %s -s %s) && echo "$out" | sort`, c.Name(1), list))
		cmd.Env = append(cmd.Env, "TOOL="+binary)
		out, err := cmd.CombinedOutput()
		if err != nil || len(bytes.TrimSpace(out)) == 0 {
			t.Fatalf("%s: %v\n%s", list, err, out)
		}
		all += list + "\n" + string(out)
	}
	return all
}
