//go:build ci

package simulation

import "testing"

// TestCopyHistories plays random histories of copies; see TestHistories for its variables.
func TestCopyHistories(t *testing.T) {
	playSeeds(t, plot{kind: copiesKind, faults: 6}, 8)
}
