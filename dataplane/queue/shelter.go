package queue

import (
	"math"

	"warren/metadata/base/clock"
)

// Messages keep being dead-lettered during a switch of sites or a restore, when the consumers of the target queues cannot be connected. For
// example, a delay queue goes on expiring messages into a work queue, which would overflow and lose them. So a target queue accepts dead
// letters beyond its length limits until its consumers are back. This period is its shelter (standby.md, Full queues).

// shelterMillis is how long the shelter lasts after the seal or the restore (Settings.Held) has ended, so that the consumers can come back.
const shelterMillis = 60_000

// shelter is the time until which the queue takes dead letters beyond its length limits. Only the master knows it, so a
// failover after the hold ends the shelter. The letters that were taken stay.
type shelter struct{ until clock.Even }

// shelters reports whether this kind of hold has a queue take dead letters beyond its length limits.
func (h Held) shelters() bool { return h == HeldBySeal || h == HeldAsTarget }

// reviewShelter keeps the shelter open during a hold, and for shelterMillis afterwards. It ends earlier when consumers
// have emptied the queue.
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

// shelters reports whether the queue accepts a publish of this origin beyond its limits, which it does only for dead letters. A letter that
// its source queue keeps after a refusal (o.kept) needs no shelter, unless it would push another message out.
func (p *Process) shelters(o *originState) bool {
	return (p.set.Held.shelters() || p.now < p.restores.shelter.until) && IsLetter(o.id) && (!o.kept || p.set.Overflow == DropHead)
}
