//go:build upgrade

package upgrade

import (
	"fmt"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// applyDuringUpgrade checks that "warren apply" works through an upgraded node while an old node has a queue's master, and that the old node
// hides the list of applied objects.
func applyDuringUpgrade(t *testing.T, old string) {
	const file = `{"vhosts":[{"name":"/"}],"queues":[{"vhost":"/","name":"kept","arguments":{"x-max-length":%d}}%s]}`
	first := fmt.Sprintf(file, 100, `,{"vhost":"/","name":"pruned"}`)
	c := cluster.StartWith(t, 2, old)
	c.StopNode(2)
	c.StartNode(2) // on the binary under test
	harness.HasAll(t, harness.ApplyEndsWith(t, 69, c, 1, first), "Warren 0.9.0 or later")
	harness.DeclareQueue(t, c, 1, "kept")
	harness.DeclareQueue(t, c, 1, "pruned")
	harness.PublishBodies(t, c, 1, "kept", 1, 5, 10)

	harness.ApplyEndsWith(t, 0, c, 2, first)
	harness.ApplyEndsWith(t, 65, c, 2, fmt.Sprintf(file, 1, ""), "--prune")
	harness.HasAll(t, harness.ApplyEndsWith(t, 0, c, 2, fmt.Sprintf(file, 200, ""), "--prune"), "1 changed, 1 removed")
	harness.Holds(t, c, "kept", 5)
	if shown := c.Ctl(1, "list_global_parameters") + c.Ctl(1, "export_definitions", "-"); strings.Contains(shown, "applied") || strings.Contains(shown, "pruned") {
		t.Errorf("the old node shows:\n%s", shown)
	}
}
