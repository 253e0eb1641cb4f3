//go:build ci

package simulation

import "testing"

// TestWorkerHistories plays random histories of workers; see TestHistories for its variables.
func TestWorkerHistories(t *testing.T) {
	playSeeds(t, plot{kind: workersKind}, 4)
}
