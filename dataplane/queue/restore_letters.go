package queue

import (
	"slices"

	"warren/dataplane/backingqueue"
	"warren/dataplane/queue/protocol"
)

// A restore can have the queue keep the dead letters of its messages, due delayed messages among them, until their
// targets are restored. The messages die as usual, so they reach no consumer and hold up no other message. The hold is
// an origin, and so outlives every crash (backup.md, Messages that move on).

// ReleaseLetters ends the holds of all restores but those of some runs, after RestoreState has succeeded. So it also
// ends the hold of a restore that was given up.
func (p *Process) ReleaseLetters(exceptRuns []uint64) error {
	for _, r := range p.restores {
		if r.holds && !slices.Contains(exceptRuns, r.id.Connection) {
			p.fail("release the dead letters of a restore", p.b.CloseOrigin(counterOf(r.id, holdMark)))
		}
	}
	p.findRestores()
	return p.err
}

// restoreOf returns the open restore that has brought a message, or nil.
func (p *Process) restoreOf(seq uint64) *openRestore {
	for i := range p.restores {
		if _, n := p.restoredIn(p.restores[i], backingqueue.Range{First: seq, Last: seq}); n > 0 {
			return &p.restores[i]
		}
	}
	return nil
}

// byConsumer reports whether a consumer has rejected the message in this term. Its node waits for the letter.
func (d *pendingLetter) byConsumer() bool { return d.node != nil }

// reviewHeldLetters has sendLetters look at the held letters again, ahead of younger ones.
func (p *Process) reviewHeldLetters() {
	if len(p.heldLetters) == 0 {
		return
	}
	for p.unsentLetters.Len() > 0 {
		p.heldLetters = append(p.heldLetters, p.unsentLetters.Pop())
	}
	for _, seq := range p.heldLetters {
		p.unsentLetters.Push(seq)
	}
	p.heldLetters, p.behindBarrier = nil, 0
}

// purgeHeldLetters removes the messages whose letters are under the holds that chosen accepts, and counts them.
func (p *Process) purgeHeldLetters(chosen func(*openRestore) bool) (count int) {
	if len(p.restores) == 0 {
		return 0
	}
	var held []uint64
	for seq, d := range p.deadLetters {
		if r := p.restoreOf(seq); r != nil && r.holds && chosen(r) && !d.sent && !d.byConsumer() {
			held = append(held, seq)
		}
	}
	slices.Sort(held)
	var rs []backingqueue.Range
	for _, seq := range held {
		rs = addRange(rs, seq)
	}
	p.remove(rs, ReasonPurged)
	for _, seq := range held {
		if d := p.deadLetters[seq]; d != nil { // the removal may have ended the term
			p.forgetDeadLetter(seq, d)
		}
	}
	return len(held)
}

// LetterLost says, before LettersDone, that no queue has taken a letter.
func (p *Process) LetterLost(at protocol.Position) {
	if d := p.deadLetters[at.Seq]; d != nil {
		d.lost = true
	}
}

// countLetters notes what has become of the letters of restored messages, before those are removed.
func (p *Process) countLetters(positions []protocol.Position) {
	before := slices.Clone(p.restores)
	for _, at := range positions {
		d, r := p.deadLetters[at.Seq], p.restoreOf(at.Seq)
		switch {
		case r == nil || d == nil || !d.sent || d.reason == ReasonRejected && d.byConsumer():
		case d.lost:
			r.unrouted++
		default:
			r.passedOn++
		}
	}
	for i, was := range before {
		if !p.active() {
			return
		}
		r := p.restores[i]
		if r.passedOn > was.passedOn {
			p.storeCount(r.id, passedOnMark, r.passedOn)
		}
		if r.unrouted > was.unrouted {
			p.storeCount(r.id, unroutedMark, r.unrouted)
		}
	}
}
