//go:build ci

package simulation

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/admin"
)

// Two nodes that cannot reach each other are no majority without the third.
func TestStagedGateKnowsOfAPartition(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := started(t, 1, 3)
		leader, a, b := c.roles()
		if leader.forbidsItsStop() {
			t.Fatal("the leader of a healthy cluster may not stop")
		}
		mend := c.cut(func(from, to string) bool { return a.touches(from, to) && b.touches(from, to) })
		time.Sleep(10 * time.Second)
		if !leader.forbidsItsStop() {
			t.Error("the only node that both others reach may stop")
		}
		mend()
	})
}

// Each of two removals at the same time must not rely on the copy that the other takes away.
func TestStagedForgetBothCopiesAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := started(t, 1, 5)
		mirror, master := c.Nodes[3], c.Nodes[4]
		master.declareForecastQueue("single")
		policy := `{"ha-mode":"nodes","ha-params":[%q,%q],"ha-sync-mode":"automatic","ha-promote-on-failure":"when-synced"}`
		must(t, setPolicy(master, fmt.Sprintf(policy, mirror.Name(), master.Name())))
		c.Eventually(time.Minute, "the mirror is complete", func() bool { return len(master.complete("single")) == 2 })
		mirror.PowerOff()
		master.PowerOff()
		time.Sleep(missed)
		var results [2]error
		var forgetting sync.WaitGroup
		for i, gone := range []*Node{mirror, master} {
			forgetting.Go(func() { results[i] = order(c.Nodes[i], admin.ForgetNode, admin.Removal{Name: gone.Name()}) })
		}
		forgetting.Wait()
		if (results[0] == nil) == (results[1] == nil) {
			t.Errorf("exactly one removal is safe; they end with %v and %v", results[0], results[1])
		}
	})
}
