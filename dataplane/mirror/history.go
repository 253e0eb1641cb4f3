package mirror

import (
	"cmp"
	"math"

	"warren/dataplane/mirror/internal/standing"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// This file has what a copy does around a recovery, in which a queue that was down continues from one copy's disk. Beforehand, the copies
// compare their histories, and the longest wins. A copy whose node was still down then is late. Its history may be longer than the one that
// continued, so when it returns, it quarantines the extra messages instead of deleting them.

// History says how far a copy has followed its queue, so that the best copy can be chosen after an outage (recovery.md, The longest
// history). Epoch is the newest epoch that the copy knows.
type History struct {
	Epoch uint64 `msgpack:"e"`
	Next  uint64 `msgpack:"n"` // the position after the highest that the copy has seen
	// Partial is set if the copy's synchronisation was cut short, so it lacks messages that nobody has removed (AcceptReserve).
	Partial bool `msgpack:"p,omitempty"`
	Held    int  `msgpack:"h"` // number of persistent messages
}

// History returns how far this copy has followed its queue.
func (r *Replica) History() History {
	// Partial is the state of a reserve copy whose synchronisation was cut short; see AcceptReserve.
	partial := r.copyState.Extent() == standing.Partial
	return History{Epoch: r.meta.lastEpoch(), Next: r.next, Partial: partial, Held: r.q.Stats().Persistent}
}

// Compare is positive if h is the longer history. Copies apply the same operations in the same order, so of two that have taken
// the same publishes, the one with fewer messages has seen more removals. A partial copy ranks behind a whole one.
func (h History) Compare(other History) int {
	if order := cmp.Or(cmp.Compare(h.Epoch, other.Epoch), cmp.Compare(h.Next, other.Next)); order != 0 {
		return order
	}
	switch {
	case h.Partial == other.Partial:
		return cmp.Compare(other.Held, h.Held)
	case h.Partial:
		return -1
	}
	return 1
}

// outdated reports whether the node has run on another store since this copy was written.
func (r *Replica) outdated() bool { return r.copyState.Extent() == standing.Outdated }

// MayHoldLostMessages reports whether this copy may have messages that its queue lacks, although the metadata do not know that. The owner
// asks before it deletes the copy. An outdated copy may have any such message, since the metadata describe another store. A copy that has
// joined the master is no longer outdated, and knows the queue's lost positions, so it checks whether it holds one of those.
func (r *Replica) MayHoldLostMessages() bool {
	// wanted are the positions of the messages that the queue has lost.
	holdsWanted := !r.Synchronised() && len(r.held(r.meta.lost.wanted.ranges())) > 0
	return r.outdated() || holdsWanted
}

// QuarantineLateEnd is called before a late copy is deleted, that is, a copy which has returned after its queue continued from a shorter one. It
// quarantines the messages beyond the position from which the queue continued, since they may have been confirmed.
func (r *Replica) QuarantineLateEnd(late state.LateCopy) error {
	r.assignment.Late = late // isLate and quarantineDivergedTail read it from there
	if !r.isLate(late.Next) {
		return nil
	}
	return r.quarantineDivergedTail([]backingqueue.Range{{First: late.Next, Last: math.MaxUint64}}, late.Next, nil)
}

// isLate reports whether this copy may hold confirmed messages from parting on, the position at which its history diverges from the
// queue's. Usually the record says so (Late.Concerns). But the record rules out an unsynchronised copy that left several epochs before the
// recovery, and the disk that continued may have lost those epochs entirely. That case shows in the histories diverging exactly where that
// disk ended (Late.Next).
func (r *Replica) isLate(parting uint64) bool {
	late, epoch := r.assignment.Late, r.meta.lastEpoch()
	return late.Concerns(epoch) || (epoch < late.Epoch && late.Next > 0 && parting == late.Next)
}

// quarantineDivergedTail quarantines this copy's messages in the ranges, which lie beyond the master's history, if the queue has continued
// from a disk without comparing it with this copy. It skips the publishes that the master has already accepted or refused, according to
// lines, its table of origins. Messages that may have been confirmed are labelled to be given back to the queue.
func (r *Replica) quarantineDivergedTail(end []backingqueue.Range, parting uint64, lines []originLine) error {
	late := r.isLate(parting)
	if !late && !r.outdated() {
		return nil
	}
	theirs := make(map[backingqueue.OriginID]*originLine, len(lines))
	for i := range lines {
		theirs[lines[i].origin.ID] = &lines[i] // by ID, because a master that has forgotten a ref assigns it again
	}
	var unknown []backingqueue.Range
	for e, err := range r.entries(end) {
		if err != nil {
			return r.failed("read the end of this copy", err)
		}
		if s := r.origin.byRef[e.Ref]; s == nil || !theirs[s.ID].showsAnswered(e.Number, r.assignment.Late.NoPowerLoss) {
			unknown = extend(unknown, e.Seq)
		}
	}
	n := positionsIn(unknown)
	if n == 0 {
		return nil
	}
	// If the recovery compared several copies (not Alone), and one of them had had no power failure (NoPowerLoss), these messages were
	// never confirmed, or were consumed already (confirm-when). Any other confirmed message would be on that copy's disk, and so in the
	// history that continued. They are quarantined without being given back.
	if comparedAndProven := late && r.assignment.Late.NoPowerLoss && !r.assignment.Late.Alone; comparedAndProven {
		return r.setAsidePart(unknown, n, Quarantine{Why: WhyUnconfirmed})
	}
	return r.setAsidePart(unknown, n, r.giveBackLabel(WhyLate))
}

// showsAnswered reports whether an entry of the master's table of origins, which may be nil, shows a publish as accepted or refused. A
// number at or below the entry's does not always show that. After a power failure, the master's disk may have forgotten a confirmed
// publish, and the channel raises the entry beyond that publish when it attaches. So unless the publish is listed as refused, the number of
// a channel counts only if proven says that the master's disk has lost nothing. A dead letter's number always counts.
func (l *originLine) showsAnswered(number uint64, proven bool) bool {
	if l == nil || number > l.origin.Number {
		return false
	}
	for _, g := range l.refused {
		if g.First <= number && number <= g.Last {
			return true
		}
	}
	return proven || queue.IsLetter(l.origin.ID)
}
