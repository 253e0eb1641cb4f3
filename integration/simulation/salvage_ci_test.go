//go:build ci

package simulation

import (
	"testing"
	"time"

	"warren/ctl/admin"
)

// A mirror loses its place while its node is away. It keeps its messages only if the master's disk has lost one of them.
func TestStagedStaleCopyKeepsWhatWasDamaged(t *testing.T) {
	for name, salvaged := range map[string][]string{"whole": nil, "damaged": {"the first", "the second"}} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, 5, func(t *testing.T, c *Cluster) {
				leader, master, stale := c.roles()
				must(t, setPolicy(leader, placed(master, stale)))
				c.fill(master, "q", 0)
				master.store("the first", "the second")
				must(t, stale.Stop())
				must(t, setPolicy(leader, placed(master)))
				must(t, master.Stop())
				left := []string{"the first", "the second"}
				if salvaged != nil {
					master.spoil(left[0])
					left = left[1:]
				}
				master.Start()
				leader.seesInSync(0)
				leader.delivers(left...)
				stale.Start()
				time.Sleep(time.Minute)
				c.fill(leader, "inspection", 0)
				stale.salvageAllAs(admin.Salvage{Queue: "inspection", Keep: true})
				stale.salvageAll()
				leader.delivers(salvaged...)
			})
		})
	}
}
