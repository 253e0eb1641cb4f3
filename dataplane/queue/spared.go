package queue

import (
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// spared says that adopted messages may exceed the queue's length limits, until those limits change or anybody else publishes. The
// origin of the messages stays in the table of origins for as long, so that each new master finds it there.
type spared struct {
	origin *backingqueue.OriginID // pinned; nil: no message is spared
	limits limits
}

// spare suspends the trimming of the queue for an adopted message, and pins its origin so that later masters do the
// same.
func (p *Process) spare(id backingqueue.OriginID) {
	if p.spared.origin == nil {
		p.spared.origin = p.pin(id)
	}
	p.spared.limits = p.limits()
}

// endSparing lets the length limits apply to adopted messages again, and lets their origin be closed.
func (p *Process) endSparing() {
	if origin := p.spared.origin; origin != nil {
		p.spared = spared{}
		p.unpin(origin)
		p.closeUnpinned()
	}
}

// loadSpared goes on sparing what an earlier master has spared.
func (p *Process) loadSpared() {
	if p.originTable == nil || !p.limited() {
		return
	}
	for _, line := range p.originTable.Origins() {
		if !IsLetter(line.ID) && line.ID.Channel&protocol.AdoptMark != 0 {
			p.spare(line.ID)
		}
	}
}
