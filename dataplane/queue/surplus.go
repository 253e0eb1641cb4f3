package queue

import (
	"warren/dataplane/backingqueue"
	"warren/dataplane/info"
	"warren/dataplane/queue/protocol"
)

// Limits do not count what consumers hold. A switch of sites and a restore make all that ready at once, and a queue
// that drops its head would lose it. So the messages that it has then are its surplus, by which its limits are raised (standby.md,
// Full queues). That ends when a limit is lowered. After those messages have left, it also ends when the queue overflows, or is within
// its limits with what consumers hold.

// surplusOrigin keeps the surplus on all copies, as three counts of a restore that does not exist. Older versions pass over those.
var surplusOrigin = RestoreOrigin(0, 0)

const (
	surplusMessages = protocol.DroppedMark
	surplusBytes    = protocol.ConsumedMark
	surplusLast     = protocol.PassedOnMark
)

type surplus struct {
	messages int
	bytes    int64
	last     uint64 // the position of the newest
	// limits are those of the last look, in this term.
	limits limits
}

func surplusOf(counts map[backingqueue.OriginID]uint64) surplus {
	count := func(mark uint64) uint64 { return counts[counterOf(surplusOrigin, mark)] }
	return surplus{messages: int(count(surplusMessages)), bytes: int64(count(surplusBytes)), last: count(surplusLast)}
}

// Surplus is by how much the limits are raised.
func (p *Process) Surplus() (by info.Surplus) {
	if p.set.MaxLength.Set {
		by.Messages = int64(p.restores.surplus.messages)
	}
	if p.set.MaxBytes.Set {
		by.Bytes = p.restores.surplus.bytes
	}
	return by
}

// Exempt makes what a restore appends in this event a part of the surplus.
func (re Restore) Exempt() { re.p.restores.exempt = true }

// reviewSurplus comes before each trim.
func (p *Process) reviewSurplus() {
	s := &p.restores.surplus
	sealed, exempt := p.set.Held == HeldBySeal, p.restores.exempt
	p.restores.exempt = false
	if !sealed && !exempt && *s == (surplus{}) || !p.active() {
		return
	}
	drops, over := p.limited() && p.set.Overflow == DropHead, p.exceeded(len(p.unacked), p.unackedBytes)
	lowered := s.limits != limits{} && p.limits().below(s.limits)
	switch stats := p.b.Stats(); {
	case drops && (exempt || sealed && over):
		p.storeSurplus(surplus{max(s.messages, stats.Messages), max(s.bytes, stats.Bytes), max(s.last, stats.LastSeq), p.limits()})
	case drops && !lowered && (stats.Messages > 0 && stats.FirstSeq <= s.last || over && !p.overflows(0, 0)):
		s.limits = p.limits()
	case *s != (surplus{}):
		*s = surplus{}
		for _, mark := range []uint64{surplusLast, surplusBytes, surplusMessages} {
			p.fail("end a surplus", p.b.CloseOrigin(counterOf(surplusOrigin, mark)))
		}
	}
}

// storeSurplus takes one that is no smaller than before.
func (p *Process) storeSurplus(s surplus) {
	if s == p.restores.surplus {
		return
	}
	p.restores.surplus = s
	p.restores.storeCount(surplusOrigin, surplusMessages, uint64(s.messages))
	p.restores.storeCount(surplusOrigin, surplusBytes, uint64(s.bytes))
	p.restores.storeCount(surplusOrigin, surplusLast, s.last)
}

// overflows is exceeded for the limits that the surplus has raised.
func (p *Process) overflows(messages int, bytes int64) bool {
	return p.exceeded(messages-p.restores.surplus.messages, bytes-p.restores.surplus.bytes)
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
