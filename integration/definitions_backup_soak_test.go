//go:build soak

package integration

import (
	"os"
	"path/filepath"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestBackupOfDefinitions exports definitions, empties the node, and imports them: they are the same again.
func TestBackupOfDefinitions(t *testing.T) {
	c := cluster.Start(t, 1)
	c.Ctl(1, "import_definitions", filepath.Join("testdata", "definitions.json"))
	first, second := filepath.Join(t.TempDir(), "1.json"), filepath.Join(t.TempDir(), "2.json")
	c.Ctl(1, "export_definitions", first)
	c.StopNode(1)
	if err := os.RemoveAll(c.DataDir(1)); err != nil {
		t.Fatal(err)
	}
	c.StartNode(1)
	c.Ctl(1, "import_definitions", first)
	c.Ctl(1, "export_definitions", second)
	want, got := objects(t, first), objects(t, second)
	for section, all := range want {
		for o := range all {
			if !got[section][o] && section != "global_parameters" { // the new cluster's id is another
				t.Errorf("%s: %s did not come back", section, o)
			}
		}
	}
	if len(want["queues"]) == 0 || len(want["policies"]) == 0 || len(want["users"]) < 2 {
		t.Error("the definitions are not worth the name")
	}
	harness.MustDial(t, c, 1, "imported", "s3cret", "imp")
}
