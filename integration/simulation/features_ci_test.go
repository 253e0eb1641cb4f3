//go:build ci

package simulation

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
)

// TestFeatureHistories plays histories that have only one of the named routes, so that faults meet it often. SEED=, SEEDS= and FAULTS= are
// those of TestHistories.
func TestFeatureHistories(t *testing.T) {
	for _, r := range slices.Concat(newer.Routes, bridged.Routes, spoken.Routes) {
		if r.Name == "" {
			continue
		}
		t.Run(r.Name, func(t *testing.T) {
			for seed := number("SEED", 1); seed < number("SEED", 1)+number("SEEDS", 1); seed++ {
				p := plot{seed: uint64(seed), nodes: 3, faults: number("FAULTS", 6), only: r.Name}
				t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { play(t, p) }) })
			}
		})
	}
}
