package queue

import (
	"math"

	"warren/metadata/clock"
)

// Dead letters keep falling due during a switch of sites or a restore, when the workers of their targets cannot be there. So a target
// takes them beyond its length limits until its workers are back (standby.md, Full queues).

// shelterMillis is how long the workers have for that after the hold.
const shelterMillis = 60_000

// shelter is known only to the master, so a failover after the hold ends it. What it has taken stays.
type shelter struct{ until clock.Even }

func (h Held) shelters() bool { return h == HeldBySeal || h == HeldAsTarget }

func (p *Process) reviewShelter() {
	switch s := &p.restores.shelter; {
	case p.set.Held.shelters():
		s.until = math.MaxInt64
	case s.until <= p.now, p.consumers.count > 0 && p.length() == 0:
		s.until = 0
	default:
		s.until = min(s.until, p.now.Add(shelterMillis))
	}
}

// shelters reports whether the queue takes a publish beyond its limits. A source that keeps a refused letter needs no help.
func (p *Process) shelters(o *originState) bool {
	return (p.set.Held.shelters() || p.now < p.restores.shelter.until) && IsLetter(o.id) && (!o.kept || p.set.Overflow == DropHead)
}
