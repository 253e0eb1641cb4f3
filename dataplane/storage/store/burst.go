package store

import (
	"sync/atomic"
	"time"
)

// A burst is a period in which the journal grows fast, because a backlog is being published, restored or synchronised. Sorting those
// messages by queue into new packs, or moving them to segments, would take half of the disk's bandwidth from the writers, and would free
// nothing. So the janitor, which frees disk space, waits until the burst is over. Messages that are consumed by then are never moved.

const (
	// DefaultBurst is a node's Options.Burst, the size in bytes to which the journal may grow during a burst. A start reads the whole
	// journal twice, so the limit also bounds the time of a start after a crash during a burst.
	DefaultBurst = 8 << 30
	// burstPause is how long the journal must go without beginning a file for a burst to count as over.
	burstPause = 5 * time.Second
	// burstRoom is how many times the journal's size must be free for the janitor to wait. Journal files are freed oldest first, so a full
	// disk could not reclaim the space behind old messages.
	burstRoom = 4
)

// burst tracks whether the journal is growing fast.
type burst struct {
	turned atomic.Pointer[time.Time] // when the journal last began a file
	over   *time.Timer               // wakes the janitor; guarded by Store.work
}

// turn records that the journal has just begun a file.
func (b *burst) turn() { b.turned.Store(new(time.Now())) }

// waitsForBurst reports whether a store without packs postpones retiring its oldest journal file. It does so during a burst, if retiring
// would free little, the journal is within Options.Burst, and the disk has ample room.
func (s *Store) waitsForBurst() bool {
	var size, wanted int64
	files := s.j.Files()
	for _, f := range files {
		size, wanted = size+f.Size, wanted+f.LiveBytes
	}
	oldestIsDead := len(files) > 0 && files[0].Live == 0
	// LiveBytes is the size of a file's live records.
	frees := oldestIsDead || wanted <= size/2
	return !frees && size <= s.o.Burst && s.space.free.Load()-s.space.alarm() >= burstRoom*size && s.inBurst()
}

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
