package broker

import (
	"context"
	"math"

	"warren/dataplane/broker/queues/messageadmin/shelves"
	"warren/dataplane/door/outgoing"
	"warren/dataplane/queue/selection"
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
		Forgets: func(after uint64) []removed.Forget {
			var erasures []state.Erasure
			n.meta.View(func(s *state.State) { erasures = s.Erasures(after) })
			return shelves.Orders(erasures, n.Time())
		},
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

// newShelves returns the access to the removed messages of all nodes.
func newShelves(n *Node) *shelves.Cluster {
	return shelves.New(shelves.Config{
		Self: n.cfg.Node, Log: n.log, View: n.meta.View, Clock: n, Peers: n.links, Propose: n.Propose, KeepingTime: n.cfg.KeepDeleted,
		Shelf:       func(use func(*removed.View) error) error { return n.storage.Store().Removed().View(use) },
		IsNearAlarm: func() bool { return n.storage.Store().IsNearAlarm() },
		Reserve: func(ctx context.Context) (func(), error) {
			return n.Alarms.Pools.Forwarded.Lease(ctx, selection.StepBytes, "peeks", outgoing.ReservationTimeout)
		},
	})
}
