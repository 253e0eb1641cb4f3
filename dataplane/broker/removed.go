package broker

import (
	"math"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/removed"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// shelfSettings returns what the store's shelf of removed messages needs of this node.
func (n *Node) shelfSettings() removed.Settings {
	return removed.Settings{
		Time: n.cfg.KeepDeleted, Bytes: int64(min(n.cfg.KeepRemovedBytes, math.MaxInt64/4)),
		Now: func() (clock.Even, bool) {
			inc := n.current.Load()
			return n.Time(), inc != nil && inc.ctx.Err() == nil
		},
		Forgets: func(uint64) []removed.Forget { return nil },
		Exists: func(id backingqueue.ID) (exists bool) {
			n.meta.View(func(s *state.State) {
				_, live := s.QueueByID(uint64(id))
				_, kept := s.TombstoneOf(uint64(id))
				exists = live || kept
			})
			return exists
		},
	}
}
