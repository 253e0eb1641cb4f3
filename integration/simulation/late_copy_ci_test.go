//go:build ci

package simulation

import (
	"testing"
	"time"
)

// The queue continues from disks that have forgotten a message, and a late copy gives that message back. In a second power failure all
// disks forget that, so the late copy has the only instance again.
func TestStagedLateCopyForgetsItsQuarantine(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		a, b, late := c.roles()
		forgetFromNowOn := func(nodes ...*Node) (powerFailure func()) {
			var setBacks []func()
			for _, n := range nodes {
				setBacks = append(setBacks, n.remember(storeDir))
			}
			return func() {
				c.powerOffAll()
				for _, setBack := range setBacks {
					setBack()
				}
			}
		}
		must(t, setPolicy(a, `{"ha-mode":"all","ha-sync-mode":"automatic"}`))
		c.fill(a, "q", 0)
		a.seesInSync(2)
		a.store("one")
		time.Sleep(5 * time.Second)
		powerFailure := forgetFromNowOn(a, b)
		a.store("two")
		powerFailure()
		a.PowerOn()
		b.PowerOn()
		a.seesInSync(1)
		time.Sleep(5 * time.Second)

		late.PowerOn()
		c.logs("node is up")
		powerFailure = forgetFromNowOn(a, b, late)
		a.seesInSync(2)
		powerFailure()
		for _, n := range c.Nodes {
			n.PowerOn()
		}
		a.seesInSync(2)
		time.Sleep(time.Minute)
		a.delivers("one", "two")
	})
}
