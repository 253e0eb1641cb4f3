//go:build ci

package broker

import (
	"slices"
	"testing"
	"time"
)

// One node runs a shovel. When it is cut off it ends the shovel, and another goes on.
func TestShovelFollowsTheMajority(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("ha.from", nil).declare("ha.to", nil)
		n[0].do(shovelOf(""))
		c.publish("ha.from", "1")
		c.empties("ha.to", "1")
		time.Sleep(time.Second)
		i := slices.IndexFunc(n, (*member).shovels)
		if slices.ContainsFunc(n[i+1:], (*member).shovels) {
			t.Error("two nodes run it")
		}
		n[i].cutOff()
		until(t, "the node has ended it", func() bool { return !n[i].shovels() })
		c = n[(i+1)%3].client()
		c.publish("ha.from", "2")
		c.empties("ha.to", "2")
	})
}
