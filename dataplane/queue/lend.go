package queue

import (
	"errors"
	"slices"

	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
)

// This file lets operators inspect, move and delete single messages (see package messageadmin). A message that is being moved is "lent" to
// the goroutine that owns the process, and is withheld from consumers. Its record is kept among the pending dead letters, which are
// withheld in the same way, until the message is removed, or is put back as if nothing had happened.

// ErrIdle means that the process does not belong to an acting master.
var ErrIdle = errors.New("the queue has no acting master here")

// IsActingMaster reports whether this is the process of an acting master.
func (p *Process) IsActingMaster() bool { return p.active() }

// CanLend reports whether Lend may be called: the master knows who holds which message, and may hand messages out.
func (p *Process) CanLend() bool {
	return p.mayDeliver()
}

// StateOf returns the state of the message at a position, and how often it was given back. It may be called only if
// IsActingMaster is true.
func (p *Process) StateOf(seq uint64) (_ selection.State, returns int) {
	if !p.holds(seq) {
		return selection.Gone, 0
	}
	_, held := p.unacked[seq]
	returns = p.returns(seq)
	// A queue that counts no attempts still knows the returns of one message: the oldest that keeps coming back (progress.go).
	if seq == p.progress.poisonSeq && p.counter() == nil {
		returns = int(p.progress.poison.Times)
	}
	switch d := p.letters.pending[seq]; {
	case held:
		return selection.Held, returns
	case d != nil && d.lent:
		return selection.Moving, returns
	// A count above DeathMark means that the message waits to be dead-lettered.
	case p.letters.has(seq) || p.b.Returns(seq) > DeathMark:
		return selection.Leaving, returns
	case p.retries.has(seq):
		return selection.Delayed, returns
	default:
		return selection.Ready, returns
	}
}

// Lend withholds a ready or delayed message from consumers until Discard, PutBack or the end of the term. size is that
// of its body. It may be called only if CanLend is true.
func (p *Process) Lend(seq uint64, size int64) {
	p.noteUse()
	p.letters.pending[seq] = &pendingLetter{lent: true, delayed: p.retries.has(seq), size: size}
	p.retries.drop(seq)
	p.letters.bytes += size
	p.letters.lent++
}

// endLoan removes the record of a lent message, and returns that record.
func (p *Process) endLoan(seq uint64) *pendingLetter {
	d := p.letters.pending[seq]
	p.letters.lent--
	p.letters.forget(seq, d)
	return d
}

// PutBack returns a lent message to its place, with the redelivered flag and the time of retry that it had. A message that was ready, and
// that the ready list has not skipped meanwhile (see notReadyCheck), is still in its place.
func (p *Process) PutBack(seq uint64) {
	d := p.endLoan(seq)
	if due := p.b.RetryTime(seq); d.delayed && due != 0 {
		p.retries.add(seq, due)
		return
	}
	if !d.passed && !d.delayed {
		return
	}
	// A message without the mark of a delivery is noted as unseen, so that it is not flagged as redelivered.
	if !p.b.IsMarkedDelivered(seq) {
		if p.ready.unseen == nil {
			p.ready.unseen = map[uint64]struct{}{}
		}
		p.ready.unseen[seq] = struct{}{}
	}
	p.order.giveBack(seq)
}

// Discard removes lent messages, as a consumer would, and returns the barrier that makes the removal stable. They count
// as purged unless they have moved to another queue.
func (p *Process) Discard(seqs []uint64, moved bool) Barrier {
	var rs []backingqueue.Range
	for _, seq := range slices.Sorted(slices.Values(seqs)) {
		p.endLoan(seq)
		delete(p.ready.redelivered, seq)
		delete(p.ready.unseen, seq)
		rs = addRange(rs, seq)
	}
	if moved {
		p.removeAs(rs, ReasonTaken, 0)
	} else {
		p.countPurged(len(seqs))
		p.remove(rs, ReasonTaken)
	}
	return p.Barrier()
}

// Stored reports whether the present copies have on disk all changes before b. It differs from Passed only in a classic queue that has a
// reserve and too few synchronised copies: Passed then waits until there are enough copies again, and Stored does not.
func (p *Process) Stored(b Barrier) (bool, error) {
	passed, err := p.Passed(b)
	// stableWithheld is the latest removal that the Backing has reported as stable, but whose release the process holds back.
	return passed || (err == nil && !p.set.Majority && b.op <= p.stableWithheld), err
}

// notReadyCheck tells the ready list which messages to skip. The list forgets each skipped message, so notReadyCheck notes for a lent message
// that PutBack has to insert it again.
type notReadyCheck struct{ p *Process }

// taken is Process.taken, and notes on a lent message that ready has passed over it.
func (a notReadyCheck) taken(seq uint64) bool {
	if a.p.letters.lent > 0 {
		if d := a.p.letters.pending[seq]; d != nil {
			d.passed = true
		}
	}
	return a.p.taken(seq)
}

// Reorders reports whether DeliveryOrder may differ from the order of the positions. That is so in a priority queue, and while messages
// are requeued at the tail.
func (p *Process) Reorders() bool { return p.order != nil && p.order.reorders() }

// DeliveryOrder returns the positions of ready messages below end in the order of their delivery: at most count of them, after
// the first skip. known is false while the new master of a priority queue sorts its messages.
func (p *Process) DeliveryOrder(end uint64, skip, count int) (seqs []uint64, known bool) {
	all := p.order.inTurn()
	if all == nil {
		return nil, false
	}
	for seq := range all {
		if len(seqs) == count {
			break
		}
		if state, _ := p.StateOf(seq); state == selection.Ready && seq < end {
			skip--
			if skip < 0 {
				seqs = append(seqs, seq)
			}
		}
	}
	return seqs, true
}
