//go:build ci

package simulation

import "testing"

// TestLivenessHistories plays histories in liveness mode: on five nodes, on three, and on two with a witness in turn.
func TestLivenessHistories(t *testing.T) {
	playSeeds(t, plot{kind: livenessKind, faults: 1}, 2)
}
