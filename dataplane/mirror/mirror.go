package mirror

import (
	"fmt"
	"sync"

	"warren/dataplane/gm"
	"warren/dataplane/mirror/internal/standing"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
)

// This file is a mirror's side of replication: it applies the master's operations from the ring to the local copy. It also handles joining,
// in which the mirror gets its baseline (adoptBaseline). A mirror that misses an operation, or gets one that does not fit its state, stops
// following and asks for a new baseline (stopFollowing).

// scratchOps pools decoded operations. That saves an allocation for each message, without every idle copy holding an op of its own.
var scratchOps = sync.Pool{New: func() any { return new(op) }}

// deliver applies the operations in a ring message of another member, and notes what must be durable here before the message counts as
// persisted.
//
// A mirror joins at a baseline, the position that the master names in a Position operation. From there on it "follows the stream": it
// applies every operation of the master. It is "unreconciled" until a synchronisation has brought it the older messages.
func (r *Replica) deliver(o gm.Output) error {
	need := needNothing
	decoded := scratchOps.Get().(*op)
	err := decodeOps(o.Payload, decoded, func(p *op) error {
		if p.code == opMasterEnds {
			r.ring.MarkAwaited(o.Sender, o.Number) // a planned move waits only for the receipt, not for a disk
		}
		n, err := r.apply(o.Sender, p)
		need = max(need, n)
		return err
	})
	*decoded = op{} // so that the pool keeps no frame in memory
	scratchOps.Put(decoded)
	if err != nil {
		if r.role == Expelled {
			return err
		}
		return r.failed(fmt.Sprintf("apply message %d of %s", o.Number, o.Sender.Node), err)
	}
	if r.role != Expelled {
		r.persist.push(o.Sender, o.Number, r.q.Last(), r.durable(need))
	}
	return nil
}

// apply applies one operation, and returns how urgently its effect must be made durable.
func (r *Replica) apply(sender gm.Member, p *op) (durabilityNeed, error) {
	switch p.code {
	case opNewMaster:
		return needNow, r.applyNewMaster(sender, p)
	case opMasterEnds:
		if r.stream.master == sender || !r.copyState.IsFollowing() {
			r.stream = stream{p.epoch, sender, true} // true: the master's term has ended
		}
		r.incoming = nil // a synchronisation in progress ends with its master
		return needNothing, nil
	case opOrigins:
		// The master's table of origins comes in chunks before a Position. r.lines collects the chunks, and r.table says that the first was
		// among them.
		if p.first {
			r.lines, r.table = nil, true
		}
		r.lines = append(r.lines, p.lines...)
		return needNothing, nil
	case opPosition:
		return needNow, r.applyPosition(sender, p)
	case opNeedPosition:
		r.resetJoiner(sender)
		return needNothing, nil
	}
	if !r.copyState.IsFollowing() {
		return needNothing, nil // the operation precedes this copy's baseline
	}
	if sender != r.stream.master || r.stream.ended {
		return needNothing, r.defect(fmt.Sprintf("operation %d of %s, which is not the master of epoch %d", p.code, sender.Node, r.stream.epoch))
	}
	switch p.code {
	case opPublish:
		return needFor(p.msg.Persistent, needNow), r.applyPublish(p)
	case opBackfill:
		return needNow, r.applyBackfill(p)
	case opRemove:
		return r.applyRemove(p)
	case opDelivered:
		if r.incoming != nil {
			r.addBelowBaseline(r.incoming.delivered, p.ranges)
		}
		if _, err := r.q.SetDelivered(p.ranges); err != nil {
			return needNothing, r.failed("mark as delivered", err)
		}
		return r.applyCounts(p.returns)
	case opOriginOpened:
		return openedNeed(p.id, p.number), r.open(p.ref, p.number, p.id)
	case opSafe:
		r.setSafe(p.seq)
		return needNothing, nil
	case opSkip:
		return needNothing, r.skipTo(p.seq)
	case opArrivals:
		return needNothing, r.applyArrivals(p.arrivals)
	case opConsumerStats:
		return needNothing, r.storeConsumerStats(p.consumerStats)
	case opSyncStart:
		r.applySyncStart(sender, p)
		return needNothing, nil
	case opSyncEnd:
		return r.applySyncEnd(p)
	}
	// The remaining operations concern one origin: a publish was refused, or the origin has closed.
	s := r.origin.byRef[p.ref]
	switch {
	case s == nil:
		return needNothing, r.defect(fmt.Sprintf("operation %d of an unknown origin %d", p.code, p.ref))
	case p.code == opRefused && p.number != s.Number+1:
		return needNothing, r.defect(fmt.Sprintf("number %d of origin %d was refused after %d", p.number, p.ref, s.Number))
	case p.code == opRefused:
		return needNothing, r.refuse(s, p.number)
	}
	return closedNeed(s.ID), r.close(s)
}

// applyNewMaster begins the sender's epoch. A mirror that follows the stream adopts the epoch and the master's account of losses.
// If its next position is not the master's, it stops following and asks for a new baseline.
func (r *Replica) applyNewMaster(sender gm.Member, p *op) error {
	r.stream = stream{epoch: p.epoch, master: sender}
	r.incoming, r.from = nil, 0 // the new master has compared nothing of this copy yet
	if !r.copyState.IsFollowing() {
		return nil
	}
	if p.seq != r.next {
		why := fmt.Sprintf("epoch %d begins at %d, this copy is at %d", p.epoch, p.seq, r.next)
		if r.recordedAsSynchronised(r.self) {
			return r.defect(why)
		}
		return r.requestNewBaseline(why)
	}
	r.meta.begin(p.epoch, p.seq, r.limits)
	r.applyLoss(p.lost)
	if p.flags&flagLossy != 0 {
		r.markLoss()
	}
	return r.saveMeta()
}

// applyPublish appends a message at the next position. Any other position, or an unknown origin, is a defect.
func (r *Replica) applyPublish(p *op) error {
	s := r.origin.byRef[p.ref]
	unknownOrigin := s == nil && p.ref != 0
	if p.seq != r.next || unknownOrigin {
		return r.defect(fmt.Sprintf("publish at %d by origin %d, this copy is at %d", p.seq, p.ref, r.next))
	}
	e := backingqueue.Entry{Seq: p.seq, Ref: p.ref, Number: p.number, Message: p.msg}
	e.Message.Persistent = e.Message.Persistent || r.assignment.StoreAll // the master may have sent it before it knew of StoreAll
	if err := r.noteArrival(&e); err != nil {
		return err
	}
	if _, err := r.q.Append(e); err != nil {
		return r.failed("store a publish", err)
	}
	r.next++
	if s != nil {
		s.Number = max(s.Number, p.number)
	}
	return nil
}

// applyRemove removes messages with their counts. During a synchronisation it remembers the positions, so that a batch that is
// under way does not bring the messages back.
func (r *Replica) applyRemove(p *op) (durabilityNeed, error) {
	// unwanted says that the removal covers messages that were recorded as lost, so the account of losses has changed.
	unwanted := r.unmarkLostIfRemoved(p)
	if unwanted {
		if err := r.saveMeta(); err != nil {
			return needNothing, err
		}
	}
	_, persistent, err := r.dropAndKeep(p.ranges, p.kept)
	if err != nil {
		return needNothing, err
	}
	r.datePurge(p.kept.cause, p.kept)
	r.returns.forget(p.ranges)
	if r.incoming != nil {
		r.addBelowBaseline(r.incoming.removed, p.ranges)
	}
	if len(r.lacking.positions) > 0 {
		r.lacking.remove(p.ranges...)
	}
	return needFor(persistent > 0 || unwanted, r.assignment.removalNeed(queue.Reason(p.reason))), nil
}

// drop removes the ranges from the store. It returns how many messages it has removed, and how many of them were persistent.
func (r *Replica) drop(rs []backingqueue.Range) (n, persistent int, err error) {
	return r.dropAndKeep(rs, kept{})
}

// dropAndKeep is drop for one of the queue's removals, whose messages may be kept.
func (r *Replica) dropAndKeep(rs []backingqueue.Range, k kept) (n, persistent int, err error) {
	before := r.q.Stats()
	if _, err := r.removeFromStore(rs, k); err != nil {
		return 0, 0, r.failed("remove messages", err)
	}
	after := r.q.Stats()
	return before.Messages - after.Messages, before.Persistent - after.Persistent, nil
}

// applyPosition handles a Position. If the Position names this copy, the copy gets its baseline there. Other named mirrors are
// noted as joiners, in case this copy becomes master. A Position that names nobody carries a new account of losses.
func (r *Replica) applyPosition(sender gm.Member, p *op) error {
	lines, whole := r.lines, r.table
	r.lines, r.table = nil, false
	named := false
	for _, m := range p.members {
		named = named || m == r.self
		if m != r.self && holds(r.view, m) {
			r.joiners[m] = joiner{baseline: p.seq}
		}
	}
	if named && !whole {
		return r.requestNewBaseline("a position came without its table of origins")
	}
	if named {
		return r.adoptBaseline(sender, p, lines)
	}
	if r.copyState.IsFollowing() && p.seq != r.next {
		return r.defect(fmt.Sprintf("the master is at %d, this copy is at %d", p.seq, r.next))
	}
	if r.copyState.IsFollowing() && len(p.members) == 0 { // a new account of losses; see broadcastLoss
		r.applyLoss(p.lost)
		return r.saveMeta()
	}
	return nil
}

// adoptBaseline gives this mirror the baseline of the Position p, and makes it follow the stream from there. The mirror keeps the old
// messages that belong to the history it shares with the master, and adopts the master's epoch table, losses and table of origins (lines).
// It stays unreconciled unless neither copy holds anything below the baseline.
func (r *Replica) adoptBaseline(sender gm.Member, p *op, lines []originLine) error {
	r.reportIfComplete(sender, p)
	kept, err := r.keepSharedHistory(p, lines)
	if err != nil {
		return err
	}
	// SkipTo below moves the store to the baseline, and the meta is written last. After a crash in between, the skipped positions would
	// look like consumed ones, so the copy first stores that it may lack their messages.
	if p.seq > r.next {
		r.meta.baseline = 0
		r.addPossiblyLacking(span(r.next, p.seq))
		if err := r.noteUnreconciled(); err != nil {
			return err
		}
	}
	// The store now ends exactly at the baseline, whether it was longer or shorter.
	if _, err := r.q.Truncate(p.seq); err != nil {
		return r.failed("discard an earlier content", err)
	}
	if _, err := r.q.SkipTo(p.seq); err != nil {
		return r.failed("set the position", err)
	}
	r.next = p.seq
	// theirs covers the positions of all p.count messages of the master. If the list is not exact, surplus counts the positions that may
	// stand for no message.
	theirs, _ := p.mayHold()
	r.lacking = lacking{
		positions: subtract(theirs, r.allHeld()),
		surplus:   max(0, positionsIn(theirs)-p.count),
	}
	r.setSafe(0) // a stream may not be read until the master names a safe position
	r.incoming, r.from, r.owed = nil, 0, nil
	r.returns.forgetIf(func(uint64) bool { return true }) // the master sends the delivery counts again
	r.meta.epochs, r.meta.floor, r.meta.nextRef = p.epochs, p.floor, p.ref
	r.meta.lost.adopt(p.lost, nil)
	r.meta.unreconciled, r.meta.baseline, r.meta.baselineKnown = p.count > 0 || kept > 0, p.seq, true
	if err := r.replaceOrigins(lines); err != nil {
		return err
	}
	if err := r.awaitArrivals(); err != nil {
		return err
	}
	r.copyState.Follow()
	r.noteDamagedPositions()
	if !r.meta.unreconciled {
		if err := r.dropUnrepairedPositions(); err != nil {
			return err
		}
	}
	// Counts of positions outside the master's range belong to messages that were removed meanwhile.
	r.returns.forgetIf(func(seq uint64) bool { return p.count == 0 || seq < p.oldest || seq >= p.seq })
	r.stream = stream{epoch: p.epoch, master: sender}
	r.reportKeeping()
	missing, _ := r.MissingCount()
	r.env.Report(r.event(BaselineKnown, sender, missing, fmt.Sprintf("from position %d on", p.seq)))
	return r.saveMeta()
}

// setAside quarantines all n messages of this copy, and continues with an empty store at the same position.
func (r *Replica) setAside(n int, label Quarantine) error {
	label.Messages = n
	q, err := r.env.SetAside(label)
	if err != nil {
		return r.failed("set content aside", err)
	}
	r.q = q
	r.persist.replaced()
	r.term.replaced()
	r.returns.disk = storedReturns{}
	r.arrivals, r.storedWanted, r.backlog = arrivals{}, wantedRecords{}, unwrittenBacklog{}
	r.env.Report(r.event(SetAside, r.self, n, label.Why))
	if _, err := r.q.SkipTo(r.next); err != nil {
		return r.failed("set the position", err)
	}
	return r.writeOrigins()
}

// defect reports an operation that breaks the protocol. The copy then distrusts its whole content, and asks for a new baseline.
func (r *Replica) defect(why string) error {
	r.env.Report(r.event(Defect, r.self, 0, why))
	return r.stopFollowing((*standing.State).MarkForeign, why)
}

// requestNewBaseline is called when the copy has missed a part of the stream. It stops following, and asks the master for a new baseline.
func (r *Replica) requestNewBaseline(why string) error {
	return r.stopFollowing((*standing.State).AwaitBaseline, why)
}

// stopFollowing applies a transition that ends the state "following", and asks the master for a new baseline.
func (r *Replica) stopFollowing(transition func(*standing.State), why string) error {
	r.lackingUnlisted = shortfall{}
	transition(&r.copyState)
	r.incoming = nil
	r.setSafe(0)
	if err := r.awaitBaseline(); err != nil {
		return err
	}
	r.persist.want(r.q.Last(), r.durable(needNow)) // operations that it skips from now on count as persisted only once that note is on disk
	if r.recordedAsSynchronised(r.self) {
		r.proposeSelfUnsynchronised(why)
	}
	return r.broadcastControl(encodeNeedPosition())
}

// awaitBaseline notes on disk that this copy does not follow the stream. Until it gets a new baseline, meta.baseline says from which
// position on it had every message: the old baseline if it was still unreconciled, wholeHistory if it was synchronised, and 0 if its disk
// has lost messages at unknown positions.
func (r *Replica) awaitBaseline() error {
	switch {
	case !r.copyState.KnowsAllGaps():
		r.meta.baseline = 0
		r.addPossiblyLacking(span(1, r.next))
	case !r.meta.unreconciled:
		r.meta.baseline = wholeHistory
	}
	return r.noteUnreconciled()
}

// noteUnreconciled stores that this copy is not up to date, has no baseline, and lacks an unknown number of messages.
func (r *Replica) noteUnreconciled() error {
	r.meta.unreconciled, r.meta.baselineKnown, r.lackingUnlisted.more = true, false, true
	return r.saveMeta()
}

// wholeHistory is the first position of every queue. As the baseline of a copy that awaits a new one, it says that the copy had
// the whole history.
const wholeHistory = 1
