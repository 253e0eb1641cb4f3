package storage

import (
	"sync"
	"time"
)

// afterSuspension is how long a write has to return once a suspended process runs again.
const afterSuspension = 250 * time.Millisecond

// suspension keeps a write that was under way when the process was suspended from being blamed on the disk. The node looks at its
// disk with every heartbeat, so a long time without a look means that nothing ran.
type suspension struct {
	mu           sync.Mutex
	looked, woke time.Time
}

// explains notes a look at a disk that seems to have been stalled for so long.
func (s *suspension) explains(stalled time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if unseen := now.Sub(s.looked); !s.looked.IsZero() && unseen > Timeout/2 && stalled < unseen+time.Second {
		s.woke = now
	}
	s.looked = now
	return now.Sub(s.woke) < afterSuspension
}
