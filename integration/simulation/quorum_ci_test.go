//go:build ci

package simulation

import (
	"fmt"
	"testing"
	"testing/synctest"
)

// TestStreamMajorities does the same to a stream, whose readers must never see an offset that is given out again.
func TestStreamMajorities(t *testing.T) { majorities(t, true) }

// TestMajorities checks the promise of quorum queues where it is tightest: members go away one by one while publishers go on, and then a
// minority of the disks is lost, the last ones that ran among them. Nobody consumes before the end, so no loss can hide.
func TestMajorities(t *testing.T) { majorities(t, false) }

func majorities(t *testing.T, stream bool) {
	first := uint64(number("SEED", 1))
	for seed := first; seed < first+uint64(number("SEEDS", 3)); seed++ {
		shape := [][2]int{{3, 3}, {5, 3}, {5, 5}}[seed%3]
		t.Run(fmt.Sprintf("seed %d, %d nodes, %d members", seed, shape[0], shape[1]), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				playMajorities(t, seed, shape[0], Queue{Name: "voted", Members: shape[1], Stream: stream})
			})
		})
	}
}
