package mirror

import (
	"errors"
	"fmt"
	"slices"

	"warren/dataplane/backingqueue"
	"warren/dataplane/gm"
	"warren/dataplane/mirror/standing"
	"warren/dataplane/queue"
)

// Consumed implements queue.Backing. The mirrors hear of it as of any other removal, so they neither count the message as
// lost nor keep it.
func (b backing) Consumed(seq uint64) error {
	r := b.r
	position := []backingqueue.Range{{First: seq, Last: seq}}
	if r.role != Master || r.q.Has(seq) || !r.meta.lost.regain(position) {
		return nil
	}
	r.term.lossUntold = true
	if err := r.saveMeta(); err != nil {
		return err
	}
	return r.tell(encodeRemove(position, uint8(queue.ReasonAcked), 1))
}

// read is Get for a master. A message that its disk has lost ends this copy's term if another one is whole: that one takes over, and
// this one is repaired from there. If there is none the message is given up, and ok is false.
func (r *Replica) read(seq uint64) (e backingqueue.Entry, ok bool, err error) {
	e, ok, err = r.q.Get(seq)
	switch {
	case err == nil:
		return e, ok, nil
	case !errors.Is(err, backingqueue.ErrDamaged) || r.role == Expelled || r.backedUp():
		return e, false, r.failed("read a message", err)
	}
	return e, false, r.giveUp()
}

// backedUp tells whether another member of the view has all that this master holds.
func (r *Replica) backedUp() bool {
	return slices.ContainsFunc(r.a.View.Members, func(m gm.Member) bool { return m != r.self && r.recorded(m) })
}

// DiskDamaged says that the store may have lost messages of this copy (backingqueue.Options.OnDamage).
func (r *Replica) DiskDamaged() error {
	lost := r.q.Lost()
	if len(lost) == 0 {
		return nil
	}
	why := fmt.Sprintf("the disk has lost %d messages, from position %d on", positionsIn(lost), lost[0].First)
	switch r.role {
	case Master:
		if r.backedUp() {
			return r.failed("keep the queue", fmt.Errorf("%s: %w", why, backingqueue.ErrDamaged))
		}
		return r.giveUp()
	case Slave:
		// It follows the stream for as long as the record counts on it: it may be the last copy that does.
		r.standing.Damage()
		return r.settle()
	case Promoting, Ending, Idle:
		r.standing.Damage()
	}
	return nil
}

// AcceptDamage is for the last copy that the record of a queue which is down vouches for. If it knows exactly which messages its disk has
// lost, it gives them up, as a master without a synchronised mirror does, and is Synchronised again: waiting brings no better copy, and
// those that return are asked for the messages. Any other copy stays as it is.
func (r *Replica) AcceptDamage() error {
	if r.role != Idle || !r.KnowsItsDamage() {
		return nil
	}
	return r.acceptDamage()
}

// KnowsItsDamage tells whether this copy is synchronised but for messages that its disk has lost, and can name those.
func (r *Replica) KnowsItsDamage() bool {
	return r.standing.Content() == standing.Holed && !r.outdated() && !r.lacks().more && r.namesItsLosses()
}

// namesItsLosses tells whether this copy was synchronised, has seen every loss of its queue, and can name every message
// that its disk has lost since.
func (r *Replica) namesItsLosses() bool {
	return r.standing.NamesItsHoles() && !r.meta.unreconciled && !r.missedLoss()
}

// missedLoss tells whether a loss was counted in an epoch that this copy does not know.
func (r *Replica) missedLoss() bool { return r.meta.lastEpoch() < r.lastLoss }

func (r *Replica) acceptDamage() error {
	r.standing.WriteOff()
	r.markLoss() // a publish that is repeated must not be confirmed for a message that is gone
	return r.giveUp()
}

// giveUp counts what the disk has lost as lost for the queue, since no copy is known to have it.
func (r *Replica) giveUp() error {
	lost := r.q.Lost()
	n := positionsIn(lost)
	if n == 0 {
		return nil
	}
	r.meta.lost.add(shortfall{messages: r.meta.lost.uncounted(lost)}, lost)
	r.term.lossUntold = true
	if err := r.forsake(lost); err != nil {
		return err
	}
	r.env.Report(r.event(Lost, r.self, n, fmt.Sprintf("positions %s", describe(lost))))
	r.askAll(lost)
	return nil
}

// tellLoss passes the queue's losses on to the mirrors that have begun before them, in a position that names nobody.
// None of them counts as synchronised before it has that on disk, so the count survives this master.
func (r *Replica) tellLoss() error {
	if !r.term.lossUntold || r.role != Master || r.ring == nil {
		return nil
	}
	r.term.lossUntold = false
	if len(r.a.View.Members) == 1 {
		return nil // a mirror that joins is told with its Position
	}
	p := &op{epoch: r.term.Epoch, seq: r.next, ref: r.meta.nextRef, epochs: r.meta.epochs, floor: r.meta.floor, lost: r.meta.lost}
	if err := r.cast(gm.Barrier, encodePosition(p), needNow); err != nil {
		return err
	}
	for m, j := range r.joiners {
		j.number = r.newest()
		r.joiners[m] = j
	}
	return nil
}

// forsake stores the account, which has the lost positions, and only then has the store forget them. In the other order,
// a crash could leave a copy that knows of no loss.
func (r *Replica) forsake(lost []backingqueue.Range) error {
	if err := r.saveMeta(); err != nil || len(lost) == 0 {
		return err
	}
	if _, err := r.q.Remove(lost); err != nil {
		return r.failed("give up lost messages", err)
	}
	return nil
}

// describe names positions, but not too many.
func describe(rs []backingqueue.Range) string {
	s := ""
	for i, r := range rs {
		switch {
		case i == 20:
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

// Wants reports whether the queue has lost a message between two positions, the second excluded, that another copy may
// still have.
func (r *Replica) Wants(from, to uint64) bool { return r.meta.lost.wantsBetween(from, to) }

// Wanted is how many such messages there are.
func (r *Replica) Wanted() int { return positionsIn(r.meta.lost.wanted) }

// Retrieving reports whether this master is fetching lost messages from a mirror.
func (r *Replica) Retrieving() bool { return len(r.retrievals) > 0 }
