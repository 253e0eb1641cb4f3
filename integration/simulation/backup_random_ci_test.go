//go:build ci

package simulation

import (
	"fmt"
	"testing"
)

// TestRestoreOfMoreRandomClusters plays further seeds of TestRestoreOfRandomClusters. SEED= is the first, SEEDS= how many.
func TestRestoreOfMoreRandomClusters(t *testing.T) {
	first := number("SEED", 2)
	for seed := first; seed < first+number("SEEDS", 3); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { inBubble(t, func(t *testing.T) { restoreRandomCluster(t, uint64(seed)) }) })
	}
}
