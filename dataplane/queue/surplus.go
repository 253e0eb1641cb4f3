package queue

import (
	"warren/dataplane/backingqueue"
	"warren/dataplane/info"
	"warren/dataplane/queue/protocol"
)

// Limits do not count what consumers hold. A switch of sites and a restore make all that ready at once, and a queue
// that drops its head would lose it. So what it then has beyond its limits is its surplus, by which they are raised (standby.md,
// Full queues). That ends when the queue is within its limits with what consumers hold, when it overflows after the messages
// of that time have left, or when a limit is lowered.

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
func (p *Process) Surplus() info.Surplus {
	return info.Surplus{Messages: int64(p.restores.surplus.messages), Bytes: p.restores.surplus.bytes}
}

// Exempt makes what a restore appends in this event a part of the surplus.
func (re Restore) Exempt() { re.p.restores.exempt = true }

// reviewSurplus comes before each trim.
func (p *Process) reviewSurplus() {
	s := &p.restores.surplus
	grows := p.set.Held == HeldBySeal || p.restores.exempt
	p.restores.exempt = false
	if !grows && *s == (surplus{}) || !p.active() {
		return
	}
	messages, bytes := p.excess(len(p.unacked), p.unackedBytes)
	over, lowered := p.set.Overflow == DropHead && (messages > 0 || bytes > 0), s.limits != limits{} && p.limits().below(s.limits)
	switch stats := p.b.Stats(); {
	case over && grows:
		p.storeSurplus(surplus{max(s.messages, messages), max(s.bytes, bytes), max(s.last, stats.LastSeq), p.limits()})
	case over && !lowered && (stats.FirstSeq <= s.last || !p.overflows(0, 0)):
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
