package queue

import (
	"warren/dataplane/backingqueue"
	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
)

// Dead letters. A message that dies while there is a dead letter exchange stays where it is, neither ready nor outstanding,
// until its Letter is stable in all targets; its Remove follows, and when that is stable as well the targets may forget
// where the letter came from. So a failover of either side repeats the letter, which the targets recognise by its source,
// or the death, and nothing is lost or doubled (mirroring.md, Origins).
//
// At most a window of letters is under way. Beyond it messages wait for their letters as positions, out of the way of what is ready, so
// that a target that is down delays nobody. Only when very many wait do the others stay at the head, and the publishers wait in the end
// (field report B56).

// Letter is a message that died and is to be published to the dead letter exchange.
type Letter struct {
	Position protocol.Position
	Again    bool // an earlier master may have sent it
	Reason   Reason
	Message  message.Message
	// Restored: the message is of a restore that has not ended. Its targets are to keep it on disk, also if it is transient.
	Restored bool
}

// ID is the origin under which a letter of the queue is published.
func (l *Letter) ID(queue backingqueue.ID) backingqueue.OriginID {
	return backingqueue.OriginID{Incarnation: uint64(queue), Connection: l.Position.Epoch, Channel: l.Position.Seq}
}

// IsLetter tells whether an origin is the source of a dead letter.
func IsLetter(id backingqueue.OriginID) bool { return id.Node == "" }

// pendingLetter is the dead letter of a message that the queue still holds, until all targets have it.
type pendingLetter struct {
	reason Reason
	size   int64 // body
	weight int64 // of the whole message, once it is sent
	sent   bool
	parked bool // sent, and takes no room in the window
	lost   bool // no queue has taken it
	// The Ack that rejected it, if any: it is stable only when the message is removed.
	node    *node
	session uint64
	ack     uint64
}

// removedLetter are letters that all targets have; op removes their messages.
type removedLetter struct {
	op        Op
	positions []protocol.Position
}

const (
	// letterCount and letterBytes are how much may be under way to the dead letter exchange.
	letterCount = 512
	letterBytes = 4 << 20
	// pendingLetters is how many messages may wait for their letters. Each costs some 200 bytes of memory; the message is in the store.
	pendingLetters = 1 << 20
	// discardBudget is how many messages become letters in one Flush.
	discardBudget = 4096
)

// canDiscard tells whether messages may be dropped from the head now: without a dead letter exchange always.
func (p *Process) canDiscard() bool {
	return !p.set.DeadLetter || len(p.deadLetters) < p.opt.PendingLetters && p.discarded < discardBudget
}

// discard ends a message that was taken off the head: it is added to what is to be removed, or becomes a dead letter.
func (p *Process) discard(rs []backingqueue.Range, e *backingqueue.Entry, reason Reason) []backingqueue.Range {
	if !p.set.DeadLetter {
		p.died(reason, false, 1)
		return addRange(rs, e.Seq)
	}
	p.addDeadLetter(e.Seq, pendingLetter{reason: reason, size: int64(len(e.Message.Body))})
	if reason == ReasonDropped && !e.Delivered {
		p.marks = addRange(p.marks, e.Seq) // the next master may have room for it, and deliver it besides its letter
	}
	p.discarded++
	return rs
}

// addDeadLetter makes a dead letter of a message.
func (p *Process) addDeadLetter(seq uint64, d pendingLetter) {
	if old, again := p.deadLetters[seq]; again {
		// A node repeats its rejections in a new session, and must keep them for as long as in the old one.
		if old.reason == ReasonRejected && !p.holdsRejection(old) && p.b.Returns(seq) <= DeathMark {
			old.node, old.session, old.ack = d.node, d.session, d.ack
			p.holdRejection(old)
		}
		return
	}
	p.holdRejection(&d)
	if p.b.Returns(seq) <= DeathMark { // else the master that parked its letter has counted it
		p.died(d.reason, true, 1)
	}
	p.deadLetters[seq] = &d
	p.deadLetterBytes += d.size
	p.unsentLetters.Push(seq)
}

// reject ends what n rejected with the Ack ack: it is removed, or becomes letters.
func (p *Process) reject(rs []backingqueue.Range, n *node, session, ack uint64) {
	if !p.set.DeadLetter {
		for _, r := range rs {
			p.died(ReasonRejected, false, r.Last-r.First+1)
		}
		p.remove(rs, ReasonRejected)
		return
	}
	for _, r := range rs {
		for seq := r.First; seq <= r.Last; seq++ {
			p.addDeadLetter(seq, pendingLetter{reason: ReasonRejected, size: p.sizeOf(seq), node: n, session: session, ack: ack})
		}
	}
}

// sizeOf is the size of a body where it matters.
func (p *Process) sizeOf(seq uint64) int64 {
	if !p.set.MaxBytes.Set {
		return 0
	}
	e, _, err := p.b.Get(seq)
	if err != nil {
		p.fail("read a message", err)
	}
	return int64(len(e.Message.Body))
}

// sendLetters gives letters to the owner as far as the window allows, once everything that was broadcast before they died is
// stable: else a failover might lose the message here alone, and its publisher's repeat would die again at another position.
func (p *Process) sendLetters() {
	if p.behindBarrier == 0 && p.unsentLetters.Len() > 0 {
		p.behindBarrier = p.unsentLetters.Len()
		p.remove(emptyRemoval(), ReasonDropped)
		p.barrier = p.lastOp
	}
	for p.active() && p.lettersDue() {
		seq := p.unsentLetters.Pop()
		p.behindBarrier--
		d := p.deadLetters[seq]
		if d == nil || d.sent {
			continue
		}
		restore := p.restoreOf(seq)
		if restore != nil && restore.holds && !d.byConsumer() {
			p.heldLetters = append(p.heldLetters, seq)
			continue
		}
		e, ok, err := p.b.Get(seq)
		if err != nil {
			p.fail("read a message", err)
			return
		}
		if !ok { // somebody else acknowledged it
			p.forgetDeadLetter(seq, d)
			continue
		}
		d.sent, d.weight = true, int64(message.Size(&e.Message))
		p.letterBytes += d.weight
		p.lettersOut++
		epoch := p.b.EpochOf(seq)
		p.outs = append(p.outs, Output{Kind: DeadLetter, Letter: Letter{
			Position: protocol.Position{Epoch: epoch, Seq: seq}, Again: epoch != p.epoch, Reason: d.reason, Message: e.Message,
			Restored: restore != nil,
		}})
	}
}

// lettersDue tells whether a letter may be sent now.
func (p *Process) lettersDue() bool {
	return p.behindBarrier > 0 && p.barrier <= p.stable && p.lettersOut < p.opt.Letters && p.letterBytes < letterBytes
}

// emptyRemoval is a barrier: once it is stable, so is everything that was broadcast before it.
func emptyRemoval() []backingqueue.Range { return []backingqueue.Range{{}} }

// forgetDeadLetter drops the letter of a message that is gone; the Ack that waits for it is stable with everything removed so far.
func (p *Process) forgetDeadLetter(seq uint64, d *pendingLetter) {
	delete(p.deadLetters, seq)
	p.deadLetterBytes -= d.size
	p.leaveWindow(d)
	p.releaseRejection(d)
	if p.keyed() {
		p.rowLeft(seq)
	}
}

func (p *Process) leaveWindow(d *pendingLetter) {
	if d.sent && !d.parked {
		d.parked = true
		p.letterBytes -= d.weight
		p.lettersOut--
	}
}

// holdRejection keeps the Ack that rejected a message from becoming stable, unless its session has ended: then the node sends
// it again.
func (p *Process) holdRejection(d *pendingLetter) {
	if p.holdsRejection(d) {
		d.node.acks.At(int(d.ack-d.node.firstAck)).missing++
	}
}

// holdsRejection tells whether an Ack of a present session waits for the letter.
func (p *Process) holdsRejection(d *pendingLetter) bool {
	return d.ack != 0 && d.session == d.node.session && p.nodes[d.node.id] == d.node
}

// releaseRejection lets the Ack that rejected a message become stable with everything removed so far.
func (p *Process) releaseRejection(d *pendingLetter) {
	defer func() { d.ack = 0 }()
	if p.holdsRejection(d) {
		b := d.node.acks.At(int(d.ack - d.node.firstAck))
		b.missing--
		b.op = p.lastOp
		p.releaseAcks(d.node)
	}
}

// LettersParked says that letters of this term wait for their targets: the owner has let go of their messages, and reads them with LetterAt.
func (p *Process) LettersParked(positions []protocol.Position) {
	var marked []*pendingLetter
	for _, at := range positions {
		d := p.deadLetters[at.Seq]
		if d == nil || !d.sent || !p.active() {
			continue
		}
		p.leaveWindow(d)
		if p.set.KeepLetters && p.set.Majority && d.reason != ReasonExpired {
			p.b.SetReturns(at.Seq, DeathMark+int(d.reason))
			marked = append(marked, d)
		}
	}
	if len(marked) > 0 {
		p.remove(emptyRemoval(), ReasonDropped) // a node may forget its rejection only when every copy has the mark
	}
	for _, d := range marked {
		if p.active() {
			p.releaseRejection(d)
		}
	}
}

// LetterAt reads a letter that was sent in this term; ok is false if the queue does not hold its message any more.
func (p *Process) LetterAt(at protocol.Position) (l Letter, ok bool) {
	d := p.deadLetters[at.Seq]
	if d == nil || !p.active() {
		return l, false
	}
	e, ok, err := p.b.Get(at.Seq)
	if p.fail("read a message", err); !ok {
		p.forgetDeadLetter(at.Seq, d)
		return l, false
	}
	return Letter{Position: at, Again: true, Reason: d.reason, Message: e.Message, Restored: p.restoreOf(at.Seq) != nil}, true
}

// LettersDone says that letters of this term are stable in all their targets, or have none. LettersBuried follows for each.
func (p *Process) LettersDone(positions []protocol.Position) error {
	if !p.active() {
		return p.err
	}
	p.countLetters(positions)
	byReason := map[Reason][]backingqueue.Range{}
	for _, at := range positions {
		if d := p.deadLetters[at.Seq]; d != nil && d.sent {
			reason := d.reason
			// A restored message that was rejected before its backup must not count as consumed since.
			if reason == ReasonDeliveryLimit || reason == ReasonRejected && !d.byConsumer() && p.restoreOf(at.Seq) != nil {
				reason = ReasonDropped
			}
			byReason[reason] = addRange(byReason[reason], at.Seq)
		}
	}
	for _, reason := range []Reason{ReasonRejected, ReasonExpired, ReasonDropped} {
		p.remove(byReason[reason], reason)
	}
	for _, at := range positions {
		if d := p.deadLetters[at.Seq]; d != nil && d.sent {
			p.forgetDeadLetter(at.Seq, d)
			p.letterArrived(at.Seq)
		}
	}
	if p.lastOp > p.stable {
		p.removedLetters.Push(removedLetter{p.lastOp, positions})
	} else {
		p.outs = append(p.outs, Output{Kind: LettersConfirmed, Positions: positions})
	}
	return p.err
}

// confirmLetters reports the letters that nobody will ever send again.
func (p *Process) confirmLetters() {
	for p.removedLetters.Len() > 0 && p.removedLetters.At(0).op <= p.stable {
		p.outs = append(p.outs, Output{Kind: LettersConfirmed, Positions: p.removedLetters.At(0).positions})
		p.removedLetters.Pop()
	}
}

// Forgotten tells, of positions of letters that a target remembers, which this master does not hold any more and so never
// sends again. ok is false if it cannot tell now.
func (p *Process) Forgotten(positions []protocol.Position) (gone []protocol.Position, ok bool) {
	if p.state != serving || p.err != nil || p.stable < p.lastOp {
		return nil, false
	}
	for _, at := range positions {
		seq, held := p.b.Next(at.Seq)
		if !held || seq != at.Seq || p.b.EpochOf(seq) != at.Epoch {
			gone = append(gone, at)
		}
	}
	return gone, true
}

// Sources are the letters that this queue, as their target, remembers.
func (p *Process) Sources() (ids []backingqueue.OriginID) {
	if p.table == nil || p.state != serving || !p.sources {
		return nil
	}
	p.sources = false
	for _, line := range p.table.Origins() {
		if IsLetter(line.ID) {
			p.sources = true
			ids = append(ids, line.ID)
		}
	}
	return ids
}

// ForgetSources drops letters' origins that will never send again.
func (p *Process) ForgetSources(ids []backingqueue.OriginID) error {
	for _, id := range ids {
		if p.state != serving || p.err != nil || !IsLetter(id) {
			continue
		}
		if o := p.origins[id]; o != nil {
			p.detachOrigin(o)
		} else if p.mayClose(id) {
			p.voidUpTo(id, 1)
			p.fail("close an origin", p.b.CloseOrigin(id))
		}
	}
	return p.err
}
