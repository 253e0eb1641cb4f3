package mirror

import (
	"cmp"

	"warren/dataplane/storage/backingqueue"
)

// This file keeps a mirror's list of the messages that it lacks correct at every moment, since the master may fail at any time. If the
// mirror is promoted, the listed positions are added to the queue's account of lost messages. They are then "wanted", and the other copies
// are asked for them (retrieve.go).

// lacking has the positions at which the master holds a message and the mirror does not. All are below the mirror's baseline.
type lacking struct {
	positions []backingqueue.Range
	// surplus is how many of the positions may stand for no message. For example, a master that holds 1-10 and 21-30 may name them as 1-30,
	// which gives a surplus of 10. It is 0 unless the list was too long to be sent or stored exactly.
	surplus int
}

// remove takes positions off the list, because their messages have arrived or have left the queue.
func (l *lacking) remove(rs ...backingqueue.Range) {
	for _, g := range rs {
		l.positions = cut(l.positions, g)
	}
}

// count returns how many messages the list stands for.
func (l *lacking) count() shortfall {
	n := positionsIn(l.positions)
	return shortfall{messages: uint64(max(0, n-l.surplus)), more: n > 0 && l.surplus > 0}
}

// addPossiblyLacking adds positions to the list at which this copy may lack a message. It leaves out those that the copy holds or has recorded as
// lost.
func (r *Replica) addPossiblyLacking(positions []backingqueue.Range) {
	l := &r.lacking
	unknown := subtract(positions, backingqueue.Union(r.allHeld(), r.meta.lost.wanted.ranges(), l.positions))
	l.positions, l.surplus = backingqueue.Union(l.positions, unknown), l.surplus+positionsIn(unknown)
}

// loadLacking restores the list when a copy is opened that has not been synchronised since it joined (unreconciled). If no list is stored,
// the copy may lack any message below its baseline.
func (r *Replica) loadLacking() {
	m := &r.meta
	if !m.unreconciled {
		return
	}
	stored := m.lacking
	if stored == nil {
		stored = span(1, cmp.Or(m.baseline, r.next))
	}
	r.addPossiblyLacking(intersect(stored, span(1, r.next)))
	// addPossiblyLacking has counted all positions as surplus, but the stored count says how many of them stand for messages.
	r.lacking.surplus = max(0, r.lacking.surplus-int(m.lacks.messages))
}

// missingCount returns how many messages the master holds and this copy does not, except those recorded as lost. The number is exact or too high,
// unless it is marked as unknown. While the copy does not apply the master's operations (IsFollowing), the missing messages whose positions are
// unknown (lackingUnlisted) count too.
func (r *Replica) missingCount() shortfall {
	lacks := r.lacking.count()
	if !r.copyState.IsFollowing() {
		lacks.messages += r.lackingUnlisted.messages
		lacks.more = lacks.more || r.lackingUnlisted.more
	}
	return lacks
}

// lacksIncludingDamage returns missingCount plus the damaged positions that neither the list nor the account has yet.
func (r *Replica) lacksIncludingDamage(damaged []backingqueue.Range) shortfall {
	lacks := r.missingCount()
	lacks.messages += r.meta.lost.countNotYetLost(subtract(damaged, r.lacking.positions))
	return lacks
}

// MissingCount returns how many of the master's messages this copy does not have, for operators. more says that it may lack others.
func (r *Replica) MissingCount() (messages int, more bool) {
	lacks := r.lacksIncludingDamage(r.q.Lost())
	return int(lacks.messages) + positionsIn(r.owed), lacks.more
}

// applyLoss adopts the master's account of lost messages. When a master gets a lost message back (retrieve.go), its mirrors lack the message
// until they are synchronised again. The message is then "owed" to the mirror, which keeps it as lost in its own account, also on disk.
func (r *Replica) applyLoss(of lostMessages) {
	wanted := of.wanted.ranges()
	found := subtract(r.meta.lost.wanted.ranges(), wanted)
	r.owed = subtract(found, r.held(found))
	r.meta.lost.adopt(of, r.owed)
	r.lacking.positions = subtract(r.lacking.positions, wanted) // the master no longer holds these messages, and has counted them as lost
}

// clearOwed is called when a synchronisation has ended, so that nothing is owed any more. It reports whether the account has
// changed.
func (r *Replica) clearOwed() bool {
	owed := r.owed
	r.owed = nil
	return r.meta.lost.regain(owed)
}

// unmarkLostIfRemoved takes the positions of a Remove off the list of lost messages, before the Remove is applied, and reports whether the
// account has changed. A message that leaves the queue in the ordinary way was not lost, because the master had got it back or this copy
// holds it.
func (r *Replica) unmarkLostIfRemoved(p *op) (changed bool) {
	removed := r.meta.lost.wanted.intersect(p.ranges)
	if len(removed) == 0 {
		return false
	}
	// If the master removed fewer messages than the ranges cover, some positions may still stand for lost messages. Only the messages that
	// this copy holds or is owed are then known not to be lost.
	if masterHeldAll := p.count == positionsIn(p.ranges); !masterHeldAll {
		removed = backingqueue.Union(r.held(removed), intersect(r.owed, removed))
	}
	for _, g := range removed {
		r.owed = cut(r.owed, g)
	}
	return r.meta.lost.regain(removed)
}
