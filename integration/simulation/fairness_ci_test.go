//go:build ci

package simulation

import "testing"

// TestOutcomeHistories plays the same random load with and without planned moves; see TestHistories for its variables.
func TestOutcomeHistories(t *testing.T) { playSeeds(t, plot{kind: outcomesKind}, 8) }

// TestSharingHistories plays random senders that share a full ring; see TestHistories for its variables.
func TestSharingHistories(t *testing.T) { playSeeds(t, plot{kind: sharingKind}, 4) }
