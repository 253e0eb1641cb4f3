//go:build ci

package integration

import (
	"path/filepath"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// The volume of the last master's messages is set back while all nodes are stopped. Its mirrors must not follow it.
func TestOlderMessagesOverruleNoMirror(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	c.Ctl(1, harness.MirrorAll...)
	harness.DeclareQueue(t, c, 1, "orders")
	harness.MirrorsListed(t, c, 1, "orders", 2)
	messages, early := filepath.Join(c.DataDir(1), "queues"), filepath.Join(t.TempDir(), "early")
	c.StopNode(1)
	restore(t, early, messages)
	c.StartNode(1)
	harness.MirrorsListed(t, c, 1, "orders", 2)
	confirmed := startLoadOnFirst(c, 1, "orders", 100).Finish(t, 100)
	for _, i := range []int{3, 2, 1} {
		c.StopNode(i)
	}
	restore(t, messages, early)

	for command, want := range map[string]int{
		"check-config --node " + c.Name(1) + " --config " + filepath.Join(c.Dir, "rabbit1", "rabbitmq.conf") + " --data ": 0,
		"backup create " + filepath.Join(t.TempDir(), "saved") + " --from-data ":                                          69,
	} {
		run := c.Shell("bin/warren " + command + c.DataDir(1))
		if out, _ := run.CombinedOutput(); run.ProcessState.ExitCode() != want || !strings.Contains(string(out), "older than the rest of") {
			t.Errorf("%s ends with %d:\n%s", command, run.ProcessState.ExitCode(), out)
		}
	}

	c.StartNode(1)
	c.StartNode(2)
	c.StartNode(3)
	harness.MirrorsListed(t, c, 1, "orders", 2)
	harness.DrainAll(t, c, 2, "orders", confirmed)
}
