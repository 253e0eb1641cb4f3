package mirror

import (
	"cmp"
	"math"

	"warren/dataplane/mirror/internal/standing"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// History says how far a copy has followed its queue (recovery.md, The longest history).
type History struct {
	Epoch uint64 `msgpack:"e"`
	Next  uint64 `msgpack:"n"` // the position after the highest
	// Partial: its synchronisation was cut short, so it lacks messages that nobody has removed (AcceptReserve).
	Partial bool `msgpack:"p,omitempty"`
	Held    int  `msgpack:"h"` // persistent messages
}

// History returns how far this copy has followed its queue.
func (r *Replica) History() History {
	partial := r.standing.Extent() == standing.Partial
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
func (r *Replica) outdated() bool { return r.standing.Extent() == standing.Outdated }

// MayHoldLostMessages reports whether this copy may have messages that its queue lacks, although the record does not know of that. The
// record's knowledge is of another store if this one is outdated. Once such a copy follows the master, it knows which messages are wanted.
func (r *Replica) MayHoldLostMessages() bool {
	holdsWanted := !r.Synchronised() && len(r.held(r.meta.lost.wanted)) > 0
	return r.outdated() || holdsWanted
}

// KeepEnd is called before a copy is deleted that has returned after its queue continued from a shorter copy. It sets aside the
// messages beyond the position from which the queue continued, since they may have been confirmed.
func (r *Replica) KeepEnd(late state.LateCopy) error {
	r.a.Late = late
	if !r.isLate(late.Next) {
		return nil
	}
	return r.keepLateEnd([]backingqueue.Range{{First: late.Next, Last: math.MaxUint64}}, late.Next, nil)
}

// isLate reports whether this copy may hold confirmed messages from the position on at which its history parts from the queue's. Even
// a copy that had left the queue epochs before a recovery may, since the disk that continued can have forgotten those epochs whole.
// The histories then part exactly where that disk ended.
func (r *Replica) isLate(parting uint64) bool {
	late, epoch := r.a.Late, r.meta.lastEpoch()
	return late.Concerns(epoch) || (epoch < late.Epoch && late.Next > 0 && parting == late.Next)
}

// keepLateEnd sets aside this copy's messages in the ranges, which lie beyond the master's history, if the queue has continued
// from a disk without comparing it with this copy. It skips the publishes that lines, the master's table of origins, show as
// settled. Messages that may have been confirmed are owed back to the queue.
func (r *Replica) keepLateEnd(end []backingqueue.Range, parting uint64, lines []originLine) error {
	late := r.isLate(parting)
	if !late && !r.outdated() {
		return nil
	}
	theirs := make(map[backingqueue.OriginID]*originLine, len(lines))
	for i := range lines {
		theirs[lines[i].origin.ID] = &lines[i] // by identity: a master that has forgotten a ref gives it out again
	}
	var unknown []backingqueue.Range
	for e, err := range r.entries(end) {
		if err != nil {
			return r.failed("read the end of this copy", err)
		}
		if s := r.origin.byRef[e.Ref]; s == nil || !theirs[s.ID].settles(e.Number, r.a.Late.Proven) {
			unknown = extend(unknown, e.Seq)
		}
	}
	n := positionsIn(unknown)
	if n == 0 {
		return nil
	}
	if comparedAndProven := late && r.a.Late.Proven && !r.a.Late.Alone; comparedAndProven {
		return r.setAsidePart(unknown, n, Quarantine{Why: WhyUnconfirmed})
	}
	return r.setAsidePart(unknown, n, r.owedBack(WhyLate))
}

// settles reports whether a line of the master's table of origins, which may be nil, shows a publish as taken or refused. A
// channel that attaches raises its number over all that was confirmed. So the number proves nothing unless proven says that the
// master's disk has forgotten nothing.
func (l *originLine) settles(number uint64, proven bool) bool {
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
