package queue

import (
	"warren/dataplane/base/info"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// Length limits do not count unacknowledged messages. A switch of sites or a restore makes all of those ready at once, and a queue that
// drops its head would lose them. So the queue's limits are raised by the messages that it has at that time, its surplus (standby.md, Full
// queues). For example, a queue with a limit of 100 may have 100 ready and 30 unacknowledged messages when its consumers are disconnected.
// Its surplus is then 130, and its raised limit 230.
//
// The surplus ends when a limit is lowered. Once the surplus messages have left, it also ends when the queue overflows the raised limits,
// or fits its normal limits with the unacknowledged messages included.

// surplusOrigin stores the surplus on all copies, so that it survives failovers and restarts. A restore's counters are stored and
// replicated in the table of origins (restore_counts.go), and the surplus reuses that mechanism as a restore that does not exist. The
// constants below only choose a counter for each of the three fields; the counters' names mean nothing here.
var surplusOrigin = RestoreOrigin(0, 0)

const (
	surplusMessages = protocol.DroppedMark
	surplusBytes    = protocol.ConsumedMark
	surplusLast     = protocol.PassedOnMark
)

// surplus is by how many messages and bytes the length limits are raised.
type surplus struct {
	messages int
	bytes    int64
	// last is the position of the newest message of the surplus.
	last uint64
	// limits are the queue's limits at the last review in this term, so that lowering them is noticed.
	limits limits
}

// surplusOf reads the surplus from the numbers of the origins of restores.
func surplusOf(counts map[backingqueue.OriginID]uint64) surplus {
	count := func(mark uint64) uint64 { return counts[counterOrigin(surplusOrigin, mark)] }
	return surplus{messages: int(count(surplusMessages)), bytes: int64(count(surplusBytes)), last: count(surplusLast)}
}

// LimitIncrease is by how much the limits are raised.
func (p *Process) LimitIncrease() (by info.LimitIncrease) {
	if p.set.MaxLength.Set {
		by.Messages = int64(p.restores.surplus.messages)
	}
	if p.set.MaxBytes.Set {
		by.Bytes = p.restores.surplus.bytes
	}
	return by
}

// Exempt adds the messages that a restore appends before the next Flush to the surplus.
func (re Restore) Exempt() { re.p.restores.exempt = true }

// reviewSurplus raises, keeps or ends the surplus before each trim. It raises the surplus to all stored messages after a restore (Exempt)
// or a sheltered dead letter (shelter.go) has been allowed beyond the limits, and during a switch of sites (a seal) if the queue would
// overflow with its unacknowledged messages. The rules for its end are at the top of this file.
func (p *Process) reviewSurplus() {
	s := &p.restores.surplus
	sealed, exempt := p.set.Held == HeldBySeal, p.restores.exempt
	p.restores.exempt = false
	unconcerned := !sealed && !exempt && *s == (surplus{})
	if unconcerned || !p.active() {
		return
	}
	drops := p.hasLengthLimit() && p.set.Overflow == DropHead
	over := p.exceedsLimits(len(p.unacked)+p.lateWaiting(), p.unackedBytes)
	lowered := s.limits != limits{} && p.limits().below(s.limits)
	switch stats := p.statsWithLate(); {
	// The first case raises the surplus. The second keeps it while surplus messages are still stored, or while the queue with its
	// unacknowledged messages is beyond its normal limits and without them within the raised ones. The third ends it.
	case drops && (exempt || (sealed && over)):
		p.storeSurplus(surplus{max(s.messages, stats.Messages), max(s.bytes, stats.Bytes), max(s.last, stats.LastSeq), p.limits()})
	case drops && !lowered && ((stats.Messages > 0 && stats.FirstSeq <= s.last) || (over && !p.exceedsRaisedLimits(0, 0))):
		s.limits = p.limits()
	case *s != (surplus{}):
		*s = surplus{}
		for _, mark := range []uint64{surplusLast, surplusBytes, surplusMessages} {
			p.fail("end a surplus", p.b.CloseOrigin(counterOrigin(surplusOrigin, mark)))
		}
	}
}

// storeSurplus sets the surplus, and stores it on all copies if it has changed. No part of s may be smaller than
// before, since the parts are stored as the numbers of origins, which only grow.
func (p *Process) storeSurplus(s surplus) {
	if s == p.restores.surplus {
		return
	}
	p.restores.surplus = s
	p.restores.storeCount(surplusOrigin, surplusMessages, uint64(s.messages))
	p.restores.storeCount(surplusOrigin, surplusBytes, uint64(s.bytes))
	p.restores.storeCount(surplusOrigin, surplusLast, s.last)
}

// exceedsRaisedLimits reports whether the queue would be beyond its limits, as raised by the surplus, with so many more messages
// and bytes.
func (p *Process) exceedsRaisedLimits(messages int, bytes int64) bool {
	return p.exceedsLimits(messages-p.restores.surplus.messages, bytes-p.restores.surplus.bytes)
}

// below reports whether any of the limits is new, or lower than it was.
func (now limits) below(was limits) bool {
	for i, l := range now {
		if l.Set && (!was[i].Set || l.Value < was[i].Value) {
			return true
		}
	}
	return false
}
