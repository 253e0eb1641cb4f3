//go:build ci

package store

import (
	"testing"
	"time"
)

// The janitor has fallen behind, and the oldest journal files are all alive. What lies behind them comes back all the same.
func TestRoomComesBackFromBehindLiveFiles(t *testing.T) {
	for _, size := range []int{10_000, 2_000_000} {
		onSmallDisk(t, func(t *testing.T, r *rig) {
			kept, _ := r.open(1)
			drained, _ := r.open(2)
			last := uint64(5_000_000 / size)
			r.s.work.Lock()
			r.fill(kept, 1, last, size)
			r.flush()
			next := r.fillUp(drained, 10_000)
			r.flush()
			r.s.work.Unlock()
			r.tended()
			r.remove(drained, 1, next-1)
			r.tended()
			time.Sleep(loanDelay)
			if free := r.tended(); free < 20<<20 || !r.s.space.reserved {
				t.Errorf("messages of %d bytes: %d bytes are free, reserved: %v", size, free, r.s.space.reserved)
			}
			r.check(kept, 1, last)
		})
	}
}
