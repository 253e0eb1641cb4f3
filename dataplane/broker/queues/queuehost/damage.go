package queuehost

import (
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"warren/dataplane/broker/declare"
	"warren/dataplane/stream"
	"warren/metadata/state"
)

// searchWait is how long the readers of a stream wait at a lost message while other copies are searched for it.
const searchWait = 30 * time.Second

// damage is a copy's state concerning messages that its disk has lost (docs/design/storage.md, Damage). The master searches the other
// copies of the queue for such messages, and retrieves them from there.
type damage struct {
	reported atomic.Bool // the store has reported damage that the replica does not know of yet
	lostAt   time.Time   // when this copy, as master, last declared messages lost
	warnedAt time.Time   // when it last logged that a reader waits for other copies
}

// onDamage is called by the store, on whichever goroutine has found the damage.
func (c *queueCopy) onDamage() {
	if !c.damage.reported.Swap(true) {
		c.post(evFlush{}) // wakes the copy's actor
	}
}

// handleDamage tells the replica of damage that the store has reported. It must come before anything is delivered or synchronised,
// since both would pass over the lost messages as if they had been removed.
func (c *queueCopy) handleDamage() error {
	if !c.damage.reported.Load() {
		return nil
	}
	c.damage.reported.Store(false)
	return c.replica.DiskDamaged()
}

// readerMaySkip reports whether a reader of a stream may skip the positions [from, to), which this copy does not hold. A reader that skips
// a lost message never gets it, even if another copy supplies it a moment later. So only the master lets a reader pass such a message: when
// no other copy can have it, or after searchWait. A reader with awaitCopies prefers to wait without a time limit. The limit still applies
// to that reader if retention has removed the messages that follow the lost one.
func (c *queueCopy) readerMaySkip(from, to uint64, awaitCopies bool) bool {
	switch {
	case !c.replica.MayRecoverRange(from, to): // no lost message in the range may still be on another copy
		return true
	case !c.isActingMaster():
		return false
	case awaitCopies && c.replica.MayRecoverRange(to-1, to): // the lost message directly precedes to, so nothing after it was removed
		return c.allSearched(to - 1)
	}
	return !c.MayRegain() || time.Since(c.damage.lostAt) > searchWait
}

// allSearched reports whether no copy is left that may have the lost message at a position: all members are synchronised, and no
// retrieval is under way. While it waits for a node that is down, it logs a warning once a minute.
func (c *queueCopy) allSearched(position uint64) bool {
	i := slices.IndexFunc(c.q.Members, func(m state.Member) bool { return !m.Synchronised })
	if i < 0 {
		return !c.replica.Retrieving()
	}
	if m := c.q.Members[i]; m.State == state.MemberAway && time.Since(c.damage.warnedAt) > time.Minute {
		c.damage.warnedAt = time.Now()
		c.log.Warn("reader of a stream waits at a lost message for a copy whose node is down", "peer", m.Node,
			"detail", fmt.Sprintf("offset %d; start that node, or give its copy up with delete_replica", stream.Offset(position)))
	}
	return false
}

// MayRegain implements queue.Copies. It reports whether a lost message may still come back, from a retrieval that is under way or
// from a member that is not synchronised. Only the holders can have what a promotion has lost, so unless this disk has lost messages too,
// an ordered queue does not wait for other mirrors.
func (c *queueCopy) MayRegain() bool {
	holdersSuffice := c.q.KeepsHolders() && c.q.LastLossEpoch > 0 && c.damage.lostAt.IsZero() && declare.OrdersGroups(c.q)
	unsearched := func(m state.Member) bool { return m.Holder || (!m.Synchronised && !holdersSuffice) }
	mayBeElsewhere := c.replica.MayRecoverRange(0, math.MaxUint64) && slices.ContainsFunc(c.q.Members, unsearched)
	return c.replica.Retrieving() || mayBeElsewhere
}

// RecoverableCount returns how many lost messages may still return to the queue.
func (c *queueCopy) RecoverableCount() int {
	if !c.MayRegain() {
		return 0
	}
	return c.replica.RecoverableCount()
}
