//go:build ci

package integration

import (
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func TestBackupWinsOverTheDefaultsOfANewCluster(t *testing.T) {
	t.Parallel()
	dir, lost := t.TempDir(), cluster.StartConfigured(t, 1, "")
	backup := func(c *cluster.Cluster, args string) {
		t.Helper()
		if out, err := c.Shell("bin/warren backup " + args + " -n " + c.Name(1) + " " + dir).CombinedOutput(); err != nil {
			t.Fatalf("backup %s: %v\n%s", args, err, out)
		}
	}
	lost.Ctl(1, "add_user", "ci", "rotated")
	lost.Ctl(1, "add_user", "app", "leaked")
	harness.DeclareQueue(t, lost, 1, "orders")
	publishTo(t, lost, 1, "orders", 5)
	backup(lost, "create")

	c := cluster.StartConfigured(t, 1, `default_policies.operator.cap.max_length = 1
default_limits.vhosts.1.max_queues = 0
default_users.ci.password = initial
default_users.app.password = initial
default_users.newcomer.password = initial
`)
	cluster.Eventually(t, harness.Hang, "the defaults exist", func() bool { return strings.Contains(c.Log(1), "definitions imported") })
	c.Ctl(1, "change_password", "app", "chosen")
	_ = c.Shell("bin/warren backup restore --dry-run -n " + c.Name(1) + " " + dir).Run() // it counts the limit
	c.Ctl(1, "authenticate_user", "ci", "initial")
	backup(c, "restore")
	c.Ctl(1, "authenticate_user", "ci", "rotated")
	c.Ctl(1, "authenticate_user", "app", "chosen")
	const want = "orders\t5\nguest\t.*\t.*\t.*\nnewcomer\t.*\t.*\t.*\n"
	if got := c.Ctl(1, "list_queues", "-s") + c.Ctl(1, "list_permissions", "-s"); got != want {
		t.Errorf("queues and permissions: %q", got)
	}
}
