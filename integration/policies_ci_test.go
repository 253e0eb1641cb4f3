//go:build ci

package integration

import (
	"fmt"
	"testing"

	"warren/integration/cluster"
)

// A queue's policy changes while clients publish and consume: nothing is lost, and nobody is disconnected.
func TestPolicyChangesUnderLoad(t *testing.T) {
	c := cluster.Start(t, 3)
	declareQueue(t, c, 1, "orders")
	s := startStream(c.URI(1), c.URI(2), "orders")
	s.count(t, 200)
	set := func(definition string, extra ...string) {
		t.Helper()
		c.Ctl(2, append([]string{"set_policy", "ha", "^orders", definition}, extra...)...)
	}
	set(`{"ha-mode":"all"}`)
	awaitCopies(t, c, "orders", "two synchronised mirrors", inSync(2))
	s.count(t, 200)
	set(`{"ha-mode":"exactly","ha-params":2}`)
	awaitCopies(t, c, "orders", "one mirror", inSync(1))
	set(fmt.Sprintf(`{"ha-mode":"nodes","ha-params":[%q,%q]}`, c.Name(3), c.Name(2)))
	awaitCopies(t, c, "orders", "the master moves to a listed node, and the one that is not listed loses its copy", func(k copies) bool {
		return k.master != 1 && len(k.mirrors) == 1 && k.mirrors[0] != 1 && k.synced == 1
	})
	s.count(t, 200)
	c.Ctl(1, "clear_policy", "ha")
	k := awaitCopies(t, c, "orders", "no mirror", inSync(0))
	s.count(t, 200)
	set(`{"ha-mode":"all"}`)
	awaitCopies(t, c, "orders", "two synchronised mirrors again", inSync(2))
	to := others(c, k.master)[0]
	c.Ctl(1, "transfer", "orders", c.Name(to))
	if now := copiesOf(c, 1, "orders"); now.master != to || len(now.mirrors) != 2 {
		t.Errorf("after the transfer to node %d: %+v", to, now)
	}
	s.count(t, 200)
	s.end(t)
}
