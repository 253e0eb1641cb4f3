package queue

import (
	"warren/dataplane/base/deque"
	"warren/dataplane/base/info"
	"warren/dataplane/base/info/traffic"
	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// This file sends dead letters. A message dies when it is rejected, expires, or exceeds a limit. If the queue has a dead letter exchange,
// the message stays stored, neither ready nor outstanding, until its Letter is stable (on disk) in all target queues. Then it is removed,
// and once the removal is stable too, the targets may forget the letter's origin. After a failover of either side, the letter or the death
// is repeated. The targets recognise a repeat by its origin, so nothing is lost or duplicated (mirroring.md, Origins).
//
// Only a limited window of letters is in flight. A sent letter that has to wait for its target is parked: it leaves the window, so that
// letters for other targets can be sent. Further dead messages wait apart from the ready ones, so that a target that is down delays no
// consumer. When very many wait, further ones get no record in memory (letters_overflow.go), and publishers that would push messages out
// have to wait. A letter that waits for long gets a death mark, which stores its reason on all copies (letters_marks.go).

// Letter is a dead letter on its way from its source queue to its target queues: a message that died and is to be published to the dead
// letter exchange. Each letter is an origin of its own.
type Letter struct {
	Position        protocol.Position
	MaybeSentBefore bool // an earlier master may have sent it
	Reason          Reason
	Message         message.Message
	// Restored is set if the message came from a restore that has not ended. The targets must then keep it on disk, even if it is
	// transient.
	Restored bool
	// Arrived is the earliest time at which the message may have come to the queue, or 0 if that is unknown. The owner sets it.
	Arrived clock.Even
}

// ID is the origin under which a letter of the queue is published. The fields of an OriginID are reused for the queue, the epoch and the
// position, and its Node stays empty, by which IsLetter recognises it.
func (l *Letter) ID(queue backingqueue.ID) backingqueue.OriginID {
	return backingqueue.OriginID{Incarnation: uint64(queue), Connection: l.Position.Epoch, Channel: l.Position.Seq}
}

// IsLetter reports whether an origin is the source of a dead letter.
func IsLetter(id backingqueue.OriginID) bool { return id.Node == "" }

// pendingLetter is the dead letter of a message that the queue still holds, until all targets have it.
type pendingLetter struct {
	reason Reason
	size   int64 // size of the body
	weight int64 // size of the whole message, once it is sent
	// sent is set once the letter was handed to the owner.
	sent   bool
	parked bool // sent, but waiting for a target and no longer counted in the window
	lost   bool // no queue has accepted the letter
	lent   bool // not a letter, but a message that an operator is moving (lend.go)
	// passed is set if the message is lent and the ready list has skipped it, so that PutBack has to insert it again.
	passed  bool
	delayed bool // lent while it waited for a retry
	// rejection is the Ack that rejected the message, if any. That Ack becomes stable only when the message is removed or has a death mark.
	rejection ackRef
}

// removedLetter is a batch of letters that all their targets have. op is the removal of their messages, which is not
// stable yet.
type removedLetter struct {
	op        Op
	positions []protocol.Position
}

// letters keeps the messages that have died until their targets have them.
type letters struct {
	*term
	stats *statistics
	// left, if not nil, is called for each message whose letter is finished.
	left func(seq uint64)
	// waits, if not nil, is called for each message whose letter has to wait for a target.
	waits func(seq uint64)

	pending map[uint64]*pendingLetter
	bytes   int64               // total size of the bodies in pending
	unsent  deque.Deque[uint64] // positions in pending that have not been sent
	held    []uint64            // positions that a restore keeps from being sent, in their order
	// behindBarrier is how many letters at the front of unsent died before the latest barrier, an empty removal that becomes stable after
	// all earlier changes. They may be sent once the barrier is stable.
	behindBarrier int
	barrier       Op
	// out and outBytes are the number and the size of the letters in the window: those that are sent and not parked.
	out      int
	outBytes int64
	removed  deque.Deque[removedLetter]
	awaited  bool // see LettersAwaited
	failing  bool // see LettersFailing
	// lent is how many records in pending belong to messages that an operator is moving.
	lent     int
	overflow overflow
}

// count returns how many messages wait to be dead-lettered, or are lent.
func (l *letters) count() int { return len(l.pending) + l.overflow.count }

// size returns the total size of the bodies of the messages that wait to be dead-lettered, or are lent.
func (l *letters) size() int64 { return l.bytes + l.overflow.bytes }

// canDiscard reports whether this Flush may drop another message from the head. Only dead letters are limited per
// Flush.
func (l *letters) canDiscard() bool { return !l.set.DeadLetter || l.mayDiscardNow() }

// canForward implements forwarder.
func (l *letters) canForward() bool {
	return !l.set.DeadLetter || (l.hasRecordRoom() && l.mayDiscardNow())
}

// add makes a dead letter of a message, or takes the repeated rejection of one that is a letter already. Normally the
// rejection, if there is one, stays unstable until the letter has left. add returns true if it has given the message a
// death mark instead; the caller must then issue a barrier.
func (l *letters) add(seq uint64, d pendingLetter) (marked bool) {
	// Returns is the stored delivery count, or DeathMark plus the reason if the message has a death mark.
	unmarked := l.b.Returns(seq) <= DeathMark // otherwise a master has already marked the message and counted its death
	if l.has(seq) {
		// A node repeats its rejections in a new session, and the repeated Ack must stay unstable just as the original did.
		old := l.pending[seq]
		if old == nil || old.reason != ReasonRejected || old.rejection.current() || !unmarked {
			return false
		}
		old.rejection = d.rejection
		return l.holdRejection(seq, old)
	}
	if unmarked {
		l.countDeaths(d.reason, true, 1)
	}
	if !l.hasRecordRoom() {
		l.addOverflow(seq, d.size)
		return l.mark(seq, d.reason)
	}
	l.enqueue(seq, &d)
	return l.holdRejection(seq, &d)
}

// forward implements forwarder.
func (l *letters) forward(seq uint64, size int64) {
	if !l.has(seq) {
		l.enqueue(seq, &pendingLetter{reason: ReasonExpired, size: size})
	}
}

// has reports whether the message at seq waits for its letter, or is lent.
func (l *letters) has(seq uint64) bool {
	return (len(l.pending) > 0 && l.pending[seq] != nil) || l.overflow.has(seq)
}

// enqueue gives a message its record as a pending letter, and puts it in line to be sent.
func (l *letters) enqueue(seq uint64, d *pendingLetter) {
	l.cancelRetry(seq)
	l.pending[seq] = d
	l.bytes += d.size
	l.unsent.Push(seq)
}

// countDeaths adds n dead messages to the statistics. lettered says whether they become dead letters.
func (l *letters) countDeaths(reason Reason, lettered bool, n uint64) {
	cause := [...]info.Cause{
		ReasonExpired: info.Expired, ReasonDropped: info.OverLength, ReasonRejected: info.Rejected,
		ReasonDeliveryLimit: info.OverDeliveryLimit,
	}[reason]
	fate := traffic.DeadLettered
	if !lettered {
		fate = traffic.Dropped
	} else if l.set.KeepLetters {
		fate = traffic.DeadLetteredAtLeastOnce
	}
	l.opt.Deaths.Count(cause, l.opt.Attempts != nil, fate, n) // Attempts is set if the queue counts deliveries
	l.stats.discards.Count(cause, lettered, n)
}

// reject handles the messages that an Ack has rejected. They become dead letters, or are removed if the queue has no dead letter exchange.
func (l *letters) reject(rs []backingqueue.Range, by ackRef) {
	if !l.set.DeadLetter {
		for _, r := range rs {
			l.countDeaths(ReasonRejected, false, r.Last-r.First+1)
		}
		l.remove(rs, ReasonRejected)
		return
	}
	anyMarked := false
	for _, r := range rs {
		for seq := r.First; seq <= r.Last; seq++ {
			if l.add(seq, pendingLetter{reason: ReasonRejected, size: l.b.BodySize(seq), rejection: by}) {
				anyMarked = true
			}
		}
	}
	if anyMarked {
		l.remove(barrierRanges(), ReasonDropped)
	}
}

// send outputs the waiting letters as far as the window allows. A letter is sent only when everything that was broadcast before its death
// is stable. Otherwise the target could get the letter of a message that no mirror has yet. After a failover, the publisher's node would
// repeat the publish, the message would die again at another position, and the target would not recognise the second letter as a repeat.
// Letters that a restore holds back are put aside.
func (l *letters) send() {
	if l.behindBarrier == 0 && l.unsent.Len() > 0 {
		l.behindBarrier = l.unsent.Len()
		l.remove(barrierRanges(), ReasonDropped)
		l.barrier = l.lastOp
	}
	for l.active() && l.due() {
		seq := l.unsent.Pop()
		l.behindBarrier--
		d := l.pending[seq]
		if d == nil || d.sent || d.lent {
			continue
		}
		restore := l.restores.of(seq)
		if restore != nil && restore.holds && !d.rejectedByConsumer() {
			l.held = append(l.held, seq)
			continue
		}
		e, ok, err := l.b.Get(seq)
		if err != nil {
			l.fail("read a message", err)
			return
		}
		if !ok { // another client has acknowledged the message
			l.forget(seq, d)
			continue
		}
		d.sent, d.weight = true, int64(message.Size(&e.Message))
		l.outBytes += d.weight
		l.out++
		epoch := l.b.EpochOf(seq)
		l.outs = append(l.outs, Output{Kind: DeadLetter, Letter: Letter{
			Position: protocol.Position{Epoch: epoch, Seq: seq}, MaybeSentBefore: epoch != l.epoch, Reason: d.reason,
			Message: l.notes.apply(&e, l.opt.Attempts), Restored: restore != nil,
		}})
	}
}

// due reports whether a letter may be sent now: its barrier is stored, and the window has room.
func (l *letters) due() bool {
	return l.behindBarrier > 0 && l.isStored(l.barrier) &&
		!l.opt.checkReached("Letters", l.out >= l.opt.Letters) && !l.opt.checkReached("LetterBytes", l.outBytes >= int64(l.opt.LetterBytes))
}

// forget drops the record of a finished letter or loan, which makes room for a letter from the overflow. The rejection that waited for the
// letter becomes stable together with everything removed so far.
func (l *letters) forget(seq uint64, d *pendingLetter) {
	delete(l.pending, seq)
	l.bytes -= d.size
	l.leaveWindow(d)
	d.rejection.unblock()
	if l.left != nil {
		l.left(seq)
	}
	l.refill()
}

// leaveWindow gives back the room that a sent letter takes in the window. A second call does nothing.
func (l *letters) leaveWindow(d *pendingLetter) {
	if d.sent && !d.parked {
		d.parked = true
		l.outBytes -= d.weight
		l.out--
	}
}

// LettersParked says that letters of this term wait for their targets. The owner has released their messages from memory, and reads them
// again with LetterAt.
func (p *Process) LettersParked(positions []protocol.Position) { p.letters.park(positions) }

// park takes letters that wait for their targets out of the window, so that others can be sent. Since they may wait for
// long, they get death marks unless they are lent.
func (l *letters) park(positions []protocol.Position) {
	var toMark []uint64
	for _, at := range positions {
		d := l.pending[at.Seq]
		if d == nil || !d.sent || !l.active() {
			continue
		}
		l.leaveWindow(d)
		if l.waits != nil {
			l.waits(at.Seq)
		}
		if !d.lent {
			toMark = append(toMark, at.Seq)
		}
	}
	l.markPending(toMark)
}

// LetterAt reads a letter that was sent in this term; ok is false if the queue does not hold its message any more.
func (p *Process) LetterAt(at protocol.Position) (l Letter, ok bool) { return p.letters.reread(at) }

// reread reads a sent letter from the store for another attempt. If its message is gone, the letter is forgotten.
func (l *letters) reread(at protocol.Position) (Letter, bool) {
	d := l.pending[at.Seq]
	if d == nil || !l.active() {
		return Letter{}, false
	}
	e, ok := l.read(at.Seq)
	if !ok {
		l.forget(at.Seq, d)
		return Letter{}, false
	}
	restored := l.restores.of(at.Seq) != nil
	annotated := l.notes.apply(&e, l.opt.Attempts)
	return Letter{Position: at, MaybeSentBefore: true, Reason: d.reason, Message: annotated, Restored: restored}, true
}

// LettersDone says that letters of this term are stable in all their targets, or have none. LettersConfirmed follows
// for each.
func (p *Process) LettersDone(positions []protocol.Position) error {
	if !p.active() {
		return p.err
	}
	for _, at := range positions {
		if d := p.letters.pending[at.Seq]; d != nil && d.sent {
			p.extendExpiryWait(at.Seq)
		}
	}
	p.letters.finish(positions)
	return p.err
}

// finish removes the messages of letters that all targets have. LettersConfirmed is output once that removal is stable.
func (l *letters) finish(positions []protocol.Position) {
	l.countRestored(positions)
	type removal struct {
		reason Reason
		cause  backingqueue.Cause // set only for letters that no queue has taken
	}
	removals := map[removal][]backingqueue.Range{}
	var order []removal
	for _, at := range positions {
		if d := l.pending[at.Seq]; d != nil && d.sent {
			reason := d.reason
			// A restore counts removals with ReasonRejected as consumed (restore_counts.go). A message that was already dead in the backup
			// has had no consumer since the restore, so it is removed as dropped.
			rejectedBeforeBackup := reason == ReasonRejected && !d.rejectedByConsumer() && l.restores.of(at.Seq) != nil
			if reason == ReasonDeliveryLimit || rejectedBeforeBackup {
				reason = ReasonDropped
			}
			r := removal{reason: reason}
			if d.lost {
				r.cause = d.reason.cause()
			}
			if removals[r] == nil {
				order = append(order, r)
			}
			removals[r] = addRange(removals[r], at.Seq)
		}
	}
	for _, r := range order {
		l.removeAs(removals[r], r.reason, r.cause)
	}
	for _, at := range positions {
		if d := l.pending[at.Seq]; d != nil && d.sent {
			l.forget(at.Seq, d)
		}
	}
	if l.lastOp > l.stable {
		l.removed.Push(removedLetter{l.lastOp, positions})
	} else {
		l.outs = append(l.outs, Output{Kind: LettersConfirmed, Positions: positions})
	}
}

// confirm outputs LettersConfirmed for the letters whose removal has become stable, so that no master will send them
// again.
func (l *letters) confirm() {
	for l.removed.Len() > 0 && l.removed.At(0).op <= l.stable {
		l.outs = append(l.outs, Output{Kind: LettersConfirmed, Positions: l.removed.At(0).positions})
		l.removed.Pop()
	}
}

// CompletedLetters tells a target which letters it may forget. A target keeps the origin of each letter to recognise repeats, and asks
// about those that it still has, since the notice to forget them can be lost in a failover. It returns the positions whose messages this
// queue no longer holds, and so never sends again. ok is false while the master does not serve, or has removals that are not stable.
func (p *Process) CompletedLetters(positions []protocol.Position) (gone []protocol.Position, ok bool) {
	if p.state != serving || p.err != nil || p.stable < p.lastOp {
		return nil, false
	}
	for _, at := range positions {
		seq, held := p.b.Next(at.Seq)
		if held = held && seq == at.Seq || p.isLate(at.Seq); !held || p.b.EpochOf(at.Seq) != at.Epoch {
			gone = append(gone, at)
		}
	}
	return gone, true
}

// underWay reports whether there are letters or loans for which a deletion of the queue should wait. Parked letters count only if their
// target has merely not answered yet, or with Settings.KeepLetters.
func (l *letters) underWay() bool {
	return l.unsent.Len() > 0 || l.out > 0 || l.lent > 0 || l.awaited || (l.set.KeepLetters && l.count() > 0)
}

// LettersAwaited tells the process whether parked letters are on their way to a target that has merely not answered yet. It reports whether
// that has changed, in which case the owner flushes again.
func (p *Process) LettersAwaited(awaited bool) (changed bool) {
	changed, p.letters.awaited = p.letters.awaited != awaited, awaited
	return changed
}

// LettersFailing says whether parked letters wait for a target that has refused one of them or was down.
func (p *Process) LettersFailing(failing bool) { p.letters.failing = failing }

// fails implements forwarder.
func (l *letters) fails() bool { return l.failing }

// LetterLost says, before LettersDone, that no queue has taken a letter.
func (p *Process) LetterLost(at protocol.Position) {
	if d := p.letters.pending[at.Seq]; d != nil {
		d.lost = true
	}
}
