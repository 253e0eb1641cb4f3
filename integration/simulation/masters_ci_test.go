//go:build ci

package simulation

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// A master that is cut off from its first mirror goes on for as long as its leases last. If it dies then, what it delivered in between comes
// again with the mark of a repeated delivery.
func TestMasterIsCutOffAndDies(t *testing.T) {
	for _, cut := range []bool{false, true} {
		t.Run(fmt.Sprint("cut=", cut), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { cutOffAndDies(t, cut, false) })
		})
	}
	t.Run("the network heals at once", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { cutOffAndDies(t, true, true) })
	})
}

// A copy that lost its place while its node was away does not stay on the disk.
func TestStagedPlaceIsLostInAbsence(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, master, mirror := c.roles()
		must(t, setPolicy(leader, placed(master, mirror)))
		c.fill(master, "q", 3)
		must(t, mirror.Stop())
		must(t, setPolicy(leader, placed(master, leader)))
		leader.seesInSync(1)
		mirror.Start()
		must(t, mirror.Connect().Close())
		time.Sleep(time.Second)
		must(t, mirror.Stop())
		if stored, err := mirror.stored(); err != nil || len(stored) > 0 {
			t.Errorf("the node still has %v, error %v", stored, err)
		}
	})
}

// A master that the others take for dead, though its clients still reach it, has stopped before the next one begins.
func TestOneMaster(t *testing.T) {
	for _, refuse := range []bool{false, true} {
		t.Run(fmt.Sprint("firewall=", refuse), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				oneMaster(t, func(p *Path, on bool) { p.Refuse, p.Cut = on && refuse, on && !refuse })
			})
		})
	}
}
