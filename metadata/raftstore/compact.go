package raftstore

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// Raft takes a snapshot after a fixed number of entries. But one entry may change every queue, and a node that starts must apply all
// entries since the snapshot. So a snapshot is also taken after heavyChanges changes of objects once the burst has ended, and after ten
// times as many in any case. compactPause is the interval between the checks.
const (
	heavyChanges = 50_000
	compactPause = 5 * time.Second
)

// compactLoop takes a snapshot when many objects have changed since the last one, as described at heavyChanges. It runs until the Store is closed.
func (s *Store) compactLoop() {
	tick := time.NewTicker(compactPause)
	defer tick.Stop()
	for before := int64(0); ; {
		select {
		case <-tick.C:
		case <-s.ctx.Done():
			return
		}
		changes := s.fsm.changed.Load()
		calm := changes-before < heavyChanges/50 // few changes since the last check: the burst has ended
		before = changes
		canWaitForCalm := !calm && changes < 10*heavyChanges
		if changes < heavyChanges || canWaitForCalm {
			continue
		}
		err := s.awaitFuture(s.ctx, func() raft.Future { return s.raft.Snapshot() })
		if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) && s.ctx.Err() == nil {
			s.log.Warn("could not take a snapshot of the metadata", "error", err)
		}
	}
}
