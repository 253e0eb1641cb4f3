//go:build ci

package integration

import (
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestAdoptionOfAStream moves a stream whose oldest messages are gone to Warren and back, with another Warren as the old cluster.
func TestAdoptionOfAStream(t *testing.T) {
	old := cluster.Start(t, 1)
	harness.AdoptStream(t, old.URI(1), old.HTTPAddress(1), false)
}
