package queue

import (
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// An adoption moves a queue's messages here from another cluster. The backlog may exceed the queue's length limits, for example because
// messages that were unacknowledged there are all ready here. This file keeps a queue that drops its head from destroying the excess on
// arrival.

// adoptionExemption records that messages which were adopted from another cluster may exceed the queue's length limits, until those limits
// change or anybody else publishes. Until then, the origin of those messages is pinned in the replicated table of origins, so that each new
// master finds it there and continues the exemption.
type adoptionExemption struct {
	origin *backingqueue.OriginID // the pinned origin, or nil if no message is exempt
	limits limits
}

// exemptAdopted suspends the trimming of the queue for an adopted message, and pins its origin so that later masters do the
// same.
func (p *Process) exemptAdopted(id backingqueue.OriginID) {
	if p.adoptionExemption.origin == nil {
		p.adoptionExemption.origin = p.pin(id)
	}
	p.adoptionExemption.limits = p.limits()
}

// endAdoptedExemption lets the length limits apply to adopted messages again, and lets their origin be closed.
func (p *Process) endAdoptedExemption() {
	if origin := p.adoptionExemption.origin; origin != nil {
		p.adoptionExemption = adoptionExemption{}
		p.unpin(origin)
		p.closeUnpinned()
	}
}

// loadAdoptedExemption continues an exemption that an earlier master has begun.
func (p *Process) loadAdoptedExemption() {
	if p.originTable == nil || !p.hasLengthLimit() {
		return
	}
	for _, line := range p.originTable.Origins() {
		if !IsLetter(line.ID) && line.ID.Channel&protocol.AdoptMark != 0 { // AdoptMark flags the origin of adopted messages
			p.exemptAdopted(line.ID)
		}
	}
}
