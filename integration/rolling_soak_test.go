//go:build soak

package integration

import (
	"os"
	"path/filepath"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestRollingRestart is a rolling upgrade to a copy of this build, for places without the history.
func TestRollingRestart(t *testing.T) {
	again := filepath.Join(t.TempDir(), "warren")
	content, err := os.ReadFile(cluster.Binary(t))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(again, content, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, nodes := range []int{3, 2} {
		c := cluster.Start(t, nodes)
		c.Ctl(1, harness.MirrorAll...)
		harness.DeclareQueue(t, c, 1, "orders")
		harness.MirrorsListed(t, c, 1, "orders", nodes-1)
		harness.RollUnderLoad(t, c, again)
	}
}
