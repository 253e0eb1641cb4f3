//go:build ci

package integration

import (
	"testing"
	"time"

	"warren/integration/cluster"
)

// TestChaosBriefly is a short TestChaos: one node is killed, then all of them.
func TestChaosBriefly(t *testing.T) {
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	x := newChaos(t, cluster.Start(t, 3), seed)
	x.wait(time.Second / 2)
	for _, name := range []string{"kill one", "power failure"} {
		x.round(name)
	}
}
