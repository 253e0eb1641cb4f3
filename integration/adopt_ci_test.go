//go:build ci

package integration

import (
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestAdoption follows docs/migrating/adopt.md under load, with another Warren as the old cluster.
func TestAdoption(t *testing.T) {
	t.Parallel()
	old := cluster.Start(t, 1)
	old.Ctl(1, "set_policy", "ha", ".", harness.EverywhereInSync)
	o := harness.NewTakeOver(t, 1, []string{old.URI(1)}, []string{old.HTTPAddress(1)})
	o.StandBeside()
	o.ChangesFollow("first", "second", func() { o.Move("to Warren", 2000, o.Forth) })
	o.ChangesFollow("second", "third", func() { o.Move("back", 2000, o.Back) })
	o.ChangesFollow("third", "fourth", func() { o.Move("to Warren", 0, o.Forth) })
	o.Does("2. Start passing clients through", "Warren serves these virtual hosts already")
	o.Finish()
	old.Kill(1)
	o.Flows("switching the old cluster off", "short", "long")
}
