package simulation

import (
	"testing"
	"time"
)

// An empty machine whose clock is behind is killed on its way into the cluster. Its disk is new, and must not be taken for an old one.
func TestStagedNewDiskWithASlowClock(t *testing.T) {
	for _, moment := range []string{"joined the cluster of a peer", "is known already"} {
		stageOn(t, 3, func(t *testing.T, c *Cluster) {
			_, lost, _ := c.roles()
			lost.wipe()
			lost.ahead.Store(int64(-time.Hour))
			lost.ensure()
			c.logs(moment)
			lost.Kill()
			lost.ensure()
			must(t, lost.Connect().Close())
		})
	}
}
