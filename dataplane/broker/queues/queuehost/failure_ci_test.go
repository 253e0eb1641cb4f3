//go:build ci

package queuehost

import (
	"testing"
	"time"
)

// A copy that fails again and again is left alone for longer each time, and as at first once it has worked for a while.
func TestPausesOfACopyThatFails(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.fill(a, q, 1)
		fails := func(want time.Duration) {
			t.Helper()
			began := time.Now()
			a.breakCopy(q)
			w.until("it works again", func() bool { return w.isActingMaster(q) == a })
			if took := time.Since(began); took < want || took > want+time.Second {
				t.Errorf("repaired after %v, want %v", took, want)
			}
		}
		for want := repairMin; want < 4*repairMax; want *= 2 {
			fails(min(want, repairMax))
			time.Sleep(time.Second) // that is not "a while", also after the longest pause
		}
		time.Sleep(2 * repairMax)
		fails(repairMin)
	})
}
