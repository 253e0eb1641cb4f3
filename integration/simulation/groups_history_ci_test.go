//go:build ci

package simulation

import "testing"

// TestGroupHistories plays random histories of queues with groups; see TestHistories for its variables.
func TestGroupHistories(t *testing.T) {
	playSeeds(t, plot{kind: groupsKind}, 3)
}
