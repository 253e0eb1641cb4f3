//go:build ci

package simulation

import "testing"

// TestScarcityHistories plays random histories with a small watermark and small disks; see TestHistories for its variables.
func TestScarcityHistories(t *testing.T) {
	playSeeds(t, plot{kind: scarcityKind, faults: len(scarcityEpisodes), nodes: 3}, 4)
}
