//go:build ci

package simulation

import "testing"

// TestRemovalHistories plays random histories of removed messages; see TestHistories for its variables.
func TestRemovalHistories(t *testing.T) {
	playSeeds(t, plot{kind: removalsKind}, 3)
}
