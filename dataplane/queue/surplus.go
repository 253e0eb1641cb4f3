package queue

import (
	"warren/dataplane/backingqueue"
	"warren/dataplane/queue/protocol"
)

// Limits do not count what consumers hold. A switch of sites and a restore make all that ready at once, and a queue
// that drops its head would lose it. So the messages that it has then are its surplus, which its limits do not count (standby.md,
// Full queues). That ends when the queue is within its limits, when later messages alone exceed them, or when they are lowered.

// surplusOrigin keeps the surplus on all copies, as two counts of a restore that does not exist. Older versions pass over those.
var surplusOrigin = RestoreOrigin(0, 0)

const (
	surplusMessages = protocol.DroppedMark
	surplusBytes    = protocol.ConsumedMark
)

type surplus struct {
	messages int
	bytes    int64
	// limits are those of the last look, in this term.
	limits limits
}

func surplusOf(counts map[backingqueue.OriginID]uint64) surplus {
	return surplus{messages: int(counts[counterOf(surplusOrigin, surplusMessages)]), bytes: int64(counts[counterOf(surplusOrigin, surplusBytes)])}
}

// Exempt makes what a restore appends in this event a part of the surplus.
func (re Restore) Exempt() { re.p.restores.exempt = true }

// keepsSurplus brings the surplus up to date, and reports whether the queue is to stay above its limits.
func (p *Process) keepsSurplus() bool {
	s := &p.restores.surplus
	grows := p.set.Held == HeldBySeal || p.restores.exempt
	p.restores.exempt = false
	if !grows && s.messages == 0 || !p.active() {
		return false
	}
	over, lowered := p.set.Overflow == DropHead && p.exceeded(0, 0), s.limits != limits{} && p.limits().below(s.limits)
	s.limits = p.limits()
	switch {
	case over && grows:
		p.growSurplus()
	case over && !lowered && !p.exceeded(-s.messages, -s.bytes):
	case s.messages > 0:
		p.fail("end a surplus", p.b.CloseOrigin(counterOf(surplusOrigin, surplusBytes)))
		p.fail("end a surplus", p.b.CloseOrigin(counterOf(surplusOrigin, surplusMessages)))
		*s = surplus{}
	}
	return s.messages > 0
}

func (p *Process) growSurplus() {
	s := &p.restores.surplus
	if p.length() <= s.messages && p.readyBytes() <= s.bytes {
		return
	}
	s.messages, s.bytes = max(s.messages, p.length()), max(s.bytes, p.readyBytes())
	p.restores.storeCount(surplusOrigin, surplusBytes, uint64(s.bytes))
	p.restores.storeCount(surplusOrigin, surplusMessages, uint64(s.messages))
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
