package mirror

import (
	"errors"
	"fmt"
	"slices"

	"warren/dataplane/gm"
	"warren/dataplane/mirror/internal/standing"
	"warren/dataplane/storage/backingqueue"
)

// This file handles messages that a copy's disk has lost or damaged. If a synchronised mirror exists, a damaged master fails, so that the
// mirror takes over and nothing is lost. Otherwise the master writes the messages off: it adds them to the queue's account of lost
// messages, goes on serving the rest, and asks other copies for them (retrieve.go). A damaged mirror reports itself as unsynchronised, and
// is repaired by a synchronisation.

// read returns a message of the master's store. If the message is damaged and a synchronised mirror exists, this copy fails, so
// that the mirror takes over and repairs it. Without such a mirror the message is counted as lost, and ok is false.
func (r *Replica) read(seq uint64) (e backingqueue.Entry, ok bool, err error) {
	e, ok, err = r.q.Get(seq)
	if err != nil {
		return e, false, r.handleReadError(err)
	}
	return e, ok, nil
}

// handleReadError handles the error of a read. It returns nil if the message now counts as lost, and this copy goes on.
func (r *Replica) handleReadError(err error) error {
	if !errors.Is(err, backingqueue.ErrDamaged) || r.role == Expelled || r.hasSynchronisedMirror() {
		return r.failed("read a message", err)
	}
	return r.writeOffDamage()
}

// hasSynchronisedMirror reports whether the metadata count another member of the view as synchronised.
func (r *Replica) hasSynchronisedMirror() bool {
	return slices.ContainsFunc(r.assignment.View.Members, func(m gm.Member) bool { return m != r.self && r.recordedAsSynchronised(m) })
}

// DiskDamaged handles messages that the store has lost (backingqueue.Options.OnDamage). A master fails if a synchronised mirror
// can take over, and otherwise counts the messages as lost. Any other copy notes that it is damaged.
func (r *Replica) DiskDamaged() error {
	lost := r.q.Lost()
	if len(lost) == 0 {
		return nil
	}
	why := fmt.Sprintf("the disk has lost %d messages, from position %d on", positionsIn(lost), lost[0].First)
	switch r.role {
	case Master:
		if r.hasSynchronisedMirror() {
			return r.failed("keep the queue", fmt.Errorf("%s: %w", why, backingqueue.ErrDamaged))
		}
		return r.writeOffDamage()
	case Mirror:
		// The mirror keeps applying the master's operations while the metadata count it as synchronised, because the master may fail
		// meanwhile, and this copy may then be the best that is left.
		r.copyState.MarkDamaged()
		return r.settle()
	case Promoting, Ending, Idle:
		r.copyState.MarkDamaged()
	}
	return nil
}

// AcceptDamage is called, while a queue is down, for the last copy that is known to have had all confirmed messages. If the copy can name
// the messages that its disk has lost, it counts them as lost and is Synchronised again, since waiting would bring no better copy. Copies
// that return later are asked for those messages. Any other copy stays as it is.
func (r *Replica) AcceptDamage() error {
	if r.role != Idle || !r.HasOnlyKnownLosses() {
		return nil
	}
	return r.acceptDamage()
}

// HasOnlyKnownLosses reports whether this copy is synchronised except for messages that its disk has lost, and knows their positions.
func (r *Replica) HasOnlyKnownLosses() bool {
	// KnownGaps means that the disk has lost messages, and the store knows the position of each. The node must not have run on another store
	// since (outdated), and the copy must not lack an unknown number of further messages (more).
	return r.copyState.Content() == standing.KnownGaps && !r.outdated() && !r.missingCount().more && r.knowsLostPositions()
}

// knowsLostPositions reports whether this copy was synchronised, has seen every loss of its queue, and knows the position of every message that
// its disk has lost since.
func (r *Replica) knowsLostPositions() bool {
	return r.copyState.KnowsAllGaps() && !r.meta.unreconciled && !r.missedLoss() // unreconciled: joined a view, and not synchronised since
}

// missedLoss reports whether a loss was counted in an epoch that this copy does not know.
func (r *Replica) missedLoss() bool { return r.meta.lastEpoch() < r.lastLoss }

// acceptDamage counts the damaged messages as lost for the queue, and makes this copy trusted again without them.
func (r *Replica) acceptDamage() error {
	r.copyState.WriteOff()
	r.markLoss() // a publish that is repeated must not be confirmed for a message that is gone
	return r.writeOffDamage()
}

// writeOffDamage adds the messages that the disk has lost to the queue's account, reports the loss, and asks the mirrors for them. It is
// called when no copy is known to have them.
func (r *Replica) writeOffDamage() error {
	lost := r.q.Lost()
	n := positionsIn(lost)
	if n == 0 {
		return nil
	}
	r.meta.lost.add(shortfall{messages: r.meta.lost.countNotYetLost(lost)}, lost)
	r.term.lossUnsent = true
	if err := r.forgetLost(lost); err != nil {
		return err
	}
	r.env.Report(r.event(Lost, r.self, n, fmt.Sprintf("positions %s", describe(lost))))
	r.askMirrorsForLost(lost[0].First, lost[len(lost)-1].Last+1)
	if r.role == Master && r.term.events != nil { // a process that has not begun yet finds the missing positions by itself
		r.term.events.MissingChanged()
	}
	return nil
}

// broadcastLoss broadcasts the account of losses if it has changed, in a Position operation that names no mirror. No joining mirror is proposed
// as synchronised before it has that operation on disk, so the count survives this master.
func (r *Replica) broadcastLoss() error {
	if !r.term.lossUnsent || r.role != Master || r.ring == nil {
		return nil
	}
	r.term.lossUnsent = false
	if len(r.assignment.View.Members) == 1 {
		return nil // a mirror that joins later gets the account with its own Position
	}
	p := &op{epoch: r.term.Epoch, seq: r.next, ref: r.meta.nextRef, epochs: r.meta.epochs, floor: r.meta.floor, lost: r.meta.lost}
	if err := r.broadcastApplied(gm.Barrier, encodePosition(p), needNow); err != nil {
		return err
	}
	// The joining mirrors now have to wait for this broadcast.
	for m, j := range r.joiners {
		j.number = r.lastBroadcastNumber()
		r.joiners[m] = j
	}
	return nil
}

// forgetLost stores the account, which already has the lost positions, and only then has the store forget them. In the other order, a
// crash could leave a copy that knows of no loss.
func (r *Replica) forgetLost(lost []backingqueue.Range) error {
	if err := r.saveMeta(); err != nil || len(lost) == 0 {
		return err
	}
	if _, err := r.q.Remove(lost); err != nil {
		return r.failed("give up lost messages", err)
	}
	return nil
}

// describedRuns is how many runs of positions describe shows.
const describedRuns = 20

// describe formats the first runs of positions for operators, such as "13-20, 33".
func describe(rs []backingqueue.Range) string {
	s := ""
	for i, r := range rs {
		switch {
		case i == describedRuns:
			return s + " and others"
		case i > 0:
			s += ", "
		}
		s += fmt.Sprint(r.First)
		if r.Last > r.First {
			s += fmt.Sprintf("-%d", r.Last)
		}
	}
	return s
}

// MayRecoverRange reports whether the queue has lost a message in [from, to) that another copy may still have.
func (r *Replica) MayRecoverRange(from, to uint64) bool { return r.meta.lost.wantsBetween(from, to) }

// RecoverableCount returns how many lost messages another copy may still have.
func (r *Replica) RecoverableCount() int { return r.meta.lost.wanted.count }

// Retrieving reports whether this master is fetching lost messages from a mirror.
func (r *Replica) Retrieving() bool { return len(r.retrievals) > 0 }
