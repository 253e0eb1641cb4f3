package queuehost

import (
	"slices"
	"sync/atomic"
	"time"

	"warren/metadata/state"
)

// searchPatience is how long the readers of a stream wait at a lost message while other copies are searched for it.
const searchPatience = 30 * time.Second

// damage is what a copy knows of messages that its disk has lost (docs/design/storage.md, Damage).
type damage struct {
	reported atomic.Bool // by the store, and not yet told to the replica
	lostAt   time.Time   // when this copy, as master, last gave messages up
}

// onDamage is called by the store, on the goroutine of whoever has met the damage.
func (c *queueCopy) onDamage() {
	if !c.damage.reported.Swap(true) {
		c.post(evFlush{})
	}
}

// heedDamage tells the replica of damage. It comes before anything is delivered or synchronised, which would pass over
// the lost messages as if they had been removed.
func (c *queueCopy) heedDamage() error {
	if !c.damage.reported.Load() {
		return nil
	}
	c.damage.reported.Store(false)
	return c.replica.DiskDamaged()
}

// mayPass reports whether a reader of a stream may pass over positions that this copy does not hold. Only the master
// lets it pass a lost message, and only when the copies on the running nodes do not have it either.
func (c *queueCopy) mayPass(from, to uint64) bool {
	switch {
	case !c.replica.Wants(from, to):
		return true
	case !c.acting():
		return false
	case time.Since(c.damage.lostAt) > searchPatience:
		return true
	}
	unsearched := func(m state.Member) bool { return m.State != state.MemberAway && !m.Synchronised }
	return !c.replica.Retrieving() && !slices.ContainsFunc(c.q.Members, unsearched)
}
