package store

import (
	"sync/atomic"
	"time"
)

// A burst is a period in which the journal grows fast, because a backlog is being published, restored or synchronised. Sorting those
// messages by queue into new packs would take half of the disk's bandwidth from the writers, and would free nothing.
// So the janitor waits until the burst is over. Messages that are consumed by then are never moved.

// burstPause is how long the journal must go without beginning a file for a burst to count as over.
const burstPause = 5 * time.Second

// burst tracks whether the journal is growing fast.
type burst struct {
	turned atomic.Pointer[time.Time] // when the journal last began a file
	over   *time.Timer               // wakes the janitor; guarded by Store.work
}

// turn records that the journal has just begun a file.
func (b *burst) turn() { b.turned.Store(new(time.Now())) }

// inBurst says whether the journal has just begun a file. If so, the janitor is woken when the burst may be over.
func (s *Store) inBurst() bool {
	turned := s.burst.turned.Load()
	if turned == nil {
		return false
	}
	left := burstPause - time.Since(*turned)
	if left <= 0 {
		return false
	}
	if s.burst.over == nil {
		s.burst.over = time.AfterFunc(left, func() { s.signal(s.wakeJanitor) })
	} else {
		s.burst.over.Reset(left)
	}
	return true
}
