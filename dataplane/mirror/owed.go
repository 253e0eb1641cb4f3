package mirror

import "warren/dataplane/backingqueue"

// This file keeps a mirror's count of what it lacks true at every moment, since the master may fail at any of them.

// hasHistory tells whether this copy has been like its master and has missed no operation since, whatever the record says.
// Then it holds nothing that was removed, and can name all that it lacks.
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

// lacksWith is lacks together with the positions that the disk has lost.
func (r *Replica) lacksWith(damaged []backingqueue.Range) shortfall {
	lacks, named := r.lacks(), r.meta.lost.uncounted(damaged)
	if r.standing.Follows() {
		lacks.messages = max(lacks.messages, named) // a copy that follows counts what it holds, so it has seen them go
	} else {
		lacks.messages += named
	}
	return lacks
}

// Lacks is how many of the messages below its baseline, which the master holds, this copy does not have; more: it may lack others.
func (r *Replica) Lacks() (messages int, more bool) {
	lacks := r.lacksWith(r.q.Lost())
	messages = int(lacks.messages) + positionsIn(r.owed)
	comparing := r.standing.Follows() && messages == 0 // nothing is known to be missing, and the master is about to find out
	return messages, lacks.more && !comparing
}

// hearLoss takes the master's account of lost messages. A master that gets a lost message back (retrieve.go) is ahead of
// its mirrors until they are synchronised again. So a copy with history keeps such a message in its own account, also on
// disk, and the message is owed to it.
func (r *Replica) hearLoss(of lostMessages, history bool) {
	r.owed = nil
	if history {
		found := subtract(r.meta.lost.wanted, of.wanted)
		r.owed = subtract(found, r.held(found))
	}
	r.meta.lost.adopt(of, r.owed)
}

// settleOwed is for a copy that has become like its master. It says whether the account has changed.
func (r *Replica) settleOwed() bool {
	owed := r.owed
	r.owed = nil
	return r.meta.lost.regain(owed)
}

// unwantRemoved comes before a Remove is applied. A message that leaves the queue in the ordinary way was not lost: the
// master had it back, or this copy holds it.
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
