package mirror

import (
	"cmp"
	"math"

	"warren/dataplane/backingqueue"
	"warren/dataplane/mirror/standing"
	"warren/dataplane/queue"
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

// History is this copy's.
func (r *Replica) History() History {
	partial := r.standing.Extent() == standing.Partial
	return History{Epoch: r.meta.lastEpoch(), Next: r.next, Partial: partial, Held: r.q.Stats().Persistent}
}

// Compare is positive if h is the longer history. Copies apply the same operations in the same order, so of two that
// have taken the same publishes, the one with fewer messages has seen more removals.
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

// Reasons with which messages are set aside. They are stored, and salvaging acts on them, so their words must stay.
const (
	// WhyMissed: the messages are to go back to their queue.
	WhyMissed = "the queue continued without these messages while this node ran without its store"
	// WhyLate: the messages count as in doubt until they are salvaged.
	WhyLate = "the queue continued from a shorter copy after an outage; these messages may have been confirmed"
	// WhyUnconfirmed: other copies vouch for that.
	WhyUnconfirmed = "the queue continued from a shorter copy; these messages were not confirmed, unless a disk was set back"
)

func (r *Replica) outdated() bool { return r.standing.Extent() == standing.Outdated }

// missed tells whether the queue of a Position has continued without anything that this copy holds, for want of its
// store. common is where their common history ends.
func (r *Replica) missed(p *op, common uint64) bool {
	st := r.q.Stats()
	return r.outdated() && r.a.Missed && (st.FirstSeq >= common || p.lost.messages >= uint64(st.Messages))
}

// KeepEnd is for a late copy that has lost its place, and is about to be deleted. It sets aside what it holds beyond
// the end from which its queue has continued.
func (r *Replica) KeepEnd(late state.LateCopy) error {
	if !late.Concerns(r.meta.lastEpoch()) {
		return nil
	}
	r.a.Late = late
	return r.keepLateEnd([]backingqueue.Range{{First: late.Next, Last: math.MaxUint64}}, nil)
}

// keepLateEnd sets aside what this copy holds in the ranges, which its master never had there, if the queue has
// continued from disk without comparing it. lines are the master's table of origins.
func (r *Replica) keepLateEnd(end []backingqueue.Range, lines []originLine) error {
	late := r.a.Late.Concerns(r.meta.lastEpoch())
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
	if !late || r.a.Late.Proven && !r.a.Late.Alone {
		return r.setAsidePart(unknown, n, WhyUnconfirmed)
	}
	if err := r.setAsidePart(unknown, n, WhyLate); err != nil {
		return err
	}
	r.env.Report(Event{Kind: ReturnedLate, Epoch: r.a.Late.Epoch, Member: r.self, Messages: n})
	return nil
}

// settles tells whether a line of the master's table, which may be nil, shows a publish as taken or refused. A channel
// that attaches raises its number over all that was confirmed, so the number says nothing if the master's disk may have
// forgotten confirmed messages.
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

// WhyDeleted is the reason for setting aside the copy of a queue that was deleted while its node was away.
const WhyDeleted = "the queue does not exist any more"
