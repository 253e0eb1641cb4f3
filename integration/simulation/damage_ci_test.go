//go:build ci

package simulation

import (
	"fmt"
	"testing"
	"testing/synctest"
)

// TestDamage kills a cluster, harms files of one or two of its three nodes, starts it again, and harms files of the same nodes while they
// run. Whatever the third copy has is there. A queue with one copy loses what was in the files, and says exactly how much. SEED= is the first, DAMAGES= how many clusters are harmed.
func TestDamage(t *testing.T) {
	first := uint64(number("SEED", 1))
	for seed := first; seed < first+uint64(number("DAMAGES", 8)); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { damage(t, seed) })
		})
	}
}
