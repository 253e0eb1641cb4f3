//go:build ci

package simulation

import "testing"

// TestHarmlessHistories plays conditions of ordinary infrastructure, to which the cluster must not overreact.
func TestHarmlessHistories(t *testing.T) {
	playSeeds(t, plot{kind: harmlessKind}, 2)
}
