//go:build ci

package integration

import (
	"context"
	"os/exec"
	"strings"
	"testing"

	"warren/integration/cluster"
)

// TestSTOMPPage runs the first example of docs/applications/stomp.md with Debian's stomp.py.
func TestSTOMPPage(t *testing.T) {
	t.Parallel()
	port := freePort(t)
	c := cluster.StartConfigured(t, 1, stompExample(t, 0, port))
	ctx, cancel := context.WithTimeout(t.Context(), hang)
	defer cancel()
	out, err := exec.CommandContext(ctx, "/usr/bin/python3", "-c", stompExample(t, 1, port)).CombinedOutput()
	if err != nil || string(out) != "first order\n" {
		t.Fatalf("%v:\n%s", err, out)
	}
	cluster.Eventually(t, hang, "the message is acknowledged", func() bool {
		return strings.Contains(c.Ctl(1, "list_queues", "name", "messages"), "orders\t0")
	})
}
