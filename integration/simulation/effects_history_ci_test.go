//go:build ci

package simulation

import "testing"

// TestEffectHistories plays random changes of a topology with backlogs; see TestHistories for its variables.
func TestEffectHistories(t *testing.T) {
	playSeeds(t, plot{kind: effectsKind}, 4)
}
