//go:build ci

package broker

import "testing"

func TestPredictedLossesOnManyRealQueues(t *testing.T) {
	for first := uint64(100); first < 1100; first += 100 {
		playTopologies(t, first, 100)
	}
}
