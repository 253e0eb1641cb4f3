//go:build ci

package store

import (
	"testing"
	"testing/synctest"
	"time"
)

// Another program fills a large disk, on which old messages stand in front of a backlog.
func TestPurgeMakesRoomOnADiskThatOthersHaveFilled(t *testing.T) {
	const size = 1 << 20
	for _, c := range []struct {
		old, backlog uint64
		left         int64
		restart      bool
	}{{70, 170, 20 << 20, false}, {170, 70, 0, false}, {70, 100, 0, true}} {
		synctest.Test(t, func(t *testing.T) {
			r, _ := smallDisk(t)
			r.fs.Limit(5 << 30)
			r.restart()
			r.s.SetDiskFreeLimit(50e6)
			old, _ := r.open(1)
			backlog, _ := r.open(2)
			r.fill(old, 1, c.old, size)
			r.fill(backlog, 1, c.backlog, size)
			r.tended()
			r.leave(c.left)
			if c.restart {
				r.restart()
				r.s.SetDiskFreeLimit(50e6)
				old, _ = r.open(1)
				backlog, _ = r.open(2)
			}
			r.tended()
			r.remove(backlog, 1, c.backlog)
			r.tended()
			time.Sleep(loanDelay)
			r.tended()
			if free := r.tended(); free < 50e6 {
				t.Errorf("%+v: %d bytes are free", c, free)
			}
			r.check(old, 1, c.old)
		})
	}
}
