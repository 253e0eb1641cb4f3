//go:build ci

package integration

import (
	"context"
	"os/exec"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestSTOMPPage runs the first example of docs/applications/stomp.md with Debian's stomp.py.
func TestSTOMPPage(t *testing.T) {
	t.Parallel()
	port := harness.FreePort(t)
	c := cluster.StartConfigured(t, 1, harness.STOMPExample(t, 0, port))
	ctx, cancel := context.WithTimeout(t.Context(), harness.Hang)
	defer cancel()
	out, err := exec.CommandContext(ctx, "/usr/bin/python3", "-c", harness.STOMPExample(t, 1, port)).CombinedOutput()
	if err != nil || string(out) != "first order\n" {
		t.Fatalf("%v:\n%s", err, out)
	}
	cluster.Eventually(t, harness.Hang, "the message is acknowledged", func() bool {
		return strings.Contains(c.Ctl(1, "list_queues", "name", "messages"), "orders\t0")
	})
}
