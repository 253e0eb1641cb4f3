package mirror

import "warren/dataplane/backingqueue"

// This file keeps a mirror's count of what it lacks true at every moment, since the master may fail at any of them.

// hasHistory reports whether this copy was once equal to its master and has missed no operation since, whatever the record says.
// Such a copy holds no removed message, and can name every message that it lacks.
func (r *Replica) hasHistory() bool {
	return r.standing.Follows() && (r.unbroken || !r.meta.unreconciled)
}

// lacks is how many messages the master holds and this copy does not, without those that its account has as lost. The
// number is exact or too high, unless it is marked as unknown.
func (r *Replica) lacks() shortfall {
	switch {
	case !r.standing.Follows():
		return r.lacked
	case !r.meta.unreconciled:
		return shortfall{}
	}
	lost := &r.meta.lost
	held := r.q.Stats().Messages - r.count(lost.wanted)
	missing := max(0, r.expected-int(lost.missing())-held)
	// A message that was not compared yet may have been removed in this copy's absence, and then hides a missing one.
	first, holdsAny := r.q.Next(r.verified)
	uncompared := holdsAny && first < r.meta.baseline && !r.unbroken
	return shortfall{messages: uint64(missing), more: uncompared}
}

// lacksWith returns lacks, including the damaged positions that the account does not have yet.
func (r *Replica) lacksWith(damaged []backingqueue.Range) shortfall {
	lacks, named := r.lacks(), r.meta.lost.uncounted(damaged)
	if r.standing.Follows() {
		lacks.messages = max(lacks.messages, named) // a copy that follows counts what it holds, so it has seen them go
	} else {
		lacks.messages += named
	}
	return lacks
}

// Lacks returns how many of the master's messages this copy does not have, for operators. more says that it may lack others.
func (r *Replica) Lacks() (messages int, more bool) {
	lacks := r.lacksWith(r.q.Lost())
	messages = int(lacks.messages) + positionsIn(r.owed)
	comparing := r.standing.Follows() && messages == 0 // nothing is known to be missing, and the master is about to find out
	return messages, lacks.more && !comparing
}

// hearLoss adopts the master's account of lost messages. A master that gets a lost message back (retrieve.go) is ahead of its
// mirrors until they are synchronised again. So a mirror with an unbroken history keeps such a message in its own account as owed,
// also on disk.
func (r *Replica) hearLoss(of lostMessages, history bool) {
	r.owed = nil
	if history {
		found := subtract(r.meta.lost.wanted, of.wanted)
		r.owed = subtract(found, r.held(found))
	}
	r.meta.lost.adopt(of, r.owed)
}

// settleOwed is called when a synchronisation has ended, so that nothing is owed any more. It reports whether the account has
// changed.
func (r *Replica) settleOwed() bool {
	owed := r.owed
	r.owed = nil
	return r.meta.lost.regain(owed)
}

// unwantRemoved takes the positions of a Remove off the list of lost messages, before the Remove is applied. A message that leaves
// the queue in the ordinary way was not lost: the master had it back, or this copy holds it.
func (r *Replica) unwantRemoved(p *op) error {
	removed := backingqueue.Union(intersect(r.meta.lost.wanted, p.ranges))
	if len(removed) == 0 {
		return nil
	}
	if masterHeldAll := p.count == positionsIn(p.ranges); !masterHeldAll {
		removed = backingqueue.Union(r.held(removed), intersect(r.owed, removed))
	}
	r.owed = subtract(r.owed, removed)
	if !r.meta.lost.regain(removed) {
		return nil
	}
	return r.saveMeta()
}
