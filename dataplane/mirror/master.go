package mirror

import (
	"errors"
	"fmt"

	"warren/dataplane/gm"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// This file implements queue.Backing, through which the queue process changes the master's copy. Each change is applied to the local store
// and broadcast to the mirrors. Publishes and removals then wait in order until they are stable, that is, until all members have received
// them and, if they are persistent, have them on disk. Only then is the queue process told that it may confirm them (emitStableEvents).
// consumed.go has the one exception, for messages that a consumer has already acknowledged.

// term is a master's state during one epoch, its period in office. The fields received, persisted and last describe this node's ring
// member, so they are carried over to the next term.
type term struct {
	Term
	events  queue.Events
	pending []waiting        // publishes and repeats that await their confirm, in order of arrival
	early   earlyConfirms    // how many of pending are confirmed ahead of the disks; see consumed.go
	removes []waiting        // removals that are not stable yet, in order
	ops     queue.Op         // the number of the last removal
	stored  func(end uint64) // callback for streams; see queue.LogBacking

	received, persisted uint64     // up to which own ring message every member has received, and persisted
	last                uint64     // the newest own message on the ring, or 0
	outbox              []deferred // broadcasts that wait for room in the ring
	gathered            []byte     // small operations that are collected for one broadcast

	move   move // the state of a planned move of this master
	untold unsentDeliveredMarks
	second secondCopies // the state of publishes that possibly no mirror has; see backfill.go
	// lossUnsent is set if the queue's losses have changed since they were last broadcast.
	lossUnsent bool
	// complete is the member of the Predecessor, once that has said that its copy is complete (unknown_loss.go).
	complete gm.Member
	// syncSteps counts the answers of mirrors that have advanced a synchronisation or a retrieval.
	syncSteps uint64
	// purgedMissing has only the fields Missing and MissingAt. It is nil until a purge of this term has removed missing positions.
	purgedMissing *state.Purge
	// staleMirrors are the mirrors that the metadata count as synchronised, although they lack lost messages that this master has got back.
	staleMirrors map[gm.Member]bool
}

// waiting is a publish or a removal that is not stable yet. It becomes stable when all members have received it or, with persist,
// have it on disk. number is the ring's number of the broadcast to wait for, and 0 means that only the local disk counts, up to
// lsn. unsent says that the broadcast is still in the outbox.
type waiting struct {
	origin   *originState // the publisher; nil for a removal
	n        uint64       // publish number, or queue.Op
	end      uint64       // the position after a new message, or after all messages that a stream's master began with
	number   uint64
	lsn      backingqueue.LSN
	size     int // the bytes of a new message's body
	persist  bool
	unsent   bool
	single   bool // possibly no mirror has the message; see backfill.go
	consumed bool // a consumer has acknowledged the message; see consumed.go
}

// waitForLocalDiskOnly is called when the queue stops being mirrored. Pending operations then wait only for the local disk. It returns the
// change up to which that disk must be synced for them.
func (t *term) waitForLocalDiskOnly() (lsn backingqueue.LSN) {
	for _, ws := range [][]waiting{t.pending, t.removes} {
		for i := range ws {
			ws[i].number, ws[i].unsent = 0, false
			if ws[i].persist {
				lsn = max(lsn, ws[i].lsn)
			}
		}
	}
	t.received, t.persisted, t.last, t.outbox, t.gathered = 0, 0, 0, nil, nil
	return lsn
}

// sent is called when the outbox has become empty. The operations that waited for an unsent broadcast wait for the newest
// broadcast instead.
func (t *term) sent() {
	for _, ws := range [][]waiting{t.pending, t.removes} {
		for i := len(ws) - 1; i >= 0 && ws[i].unsent; i-- {
			ws[i].number, ws[i].unsent = t.last, false
		}
	}
	if t.move.number == unsentNumber {
		t.move.number = t.last
	}
}

// replaced is called when an empty store has replaced one that was set aside. The old store was synced, so no pending operation
// waits for its changes.
func (t *term) replaced() {
	for _, ws := range [][]waiting{t.pending, t.removes} {
		for i := range ws {
			ws[i].lsn = 0
		}
	}
}

// stable reports whether every member has received w or, if w must be persisted, has it on disk.
func (r *Replica) stable(w *waiting) bool {
	switch {
	case w.unsent, r.term.second.delaysConfirm(w):
		return false
	case w.number == 0:
		return !w.persist || w.lsn <= r.q.Durable()
	case w.persist:
		return w.number <= r.term.persisted
	}
	return w.number <= r.term.received
}

// emitStableEvents tells the queue process which publishes can be confirmed and which removals are stable. Both lists are taken in order, up
// to the first entry that is not stable. Each origin gets one event, with its highest number.
func (r *Replica) emitStableEvents() {
	t := &r.term
	var end uint64
	n := 0
	for ; n < len(t.pending) && r.stable(&t.pending[n]); n++ {
		end = max(end, t.pending[n].end)
	}
	touched := noteDue(nil, t.pending[:n])
	t.early.drop(t.pending[:n])
	t.pending = dropFirst(t.pending, n)
	touched = noteDue(touched, r.advanceEarlyConfirms())
	if end > 0 && t.stored != nil {
		t.stored(end)
	}
	for _, o := range touched {
		due := o.due
		o.due = 0
		if o.attached && due > o.confirmed {
			o.confirmed = due
			t.events.Confirmable(o.ID, due)
		}
	}
	n = 0
	for ; n < len(t.removes) && r.stable(&t.removes[n]); n++ {
	}
	for n > 0 && n < len(t.removes) && t.removes[n].n == t.removes[n-1].n { // a removal of several broadcasts is stable with the last
		n--
	}
	if n > 0 {
		op := queue.Op(t.removes[n-1].n)
		t.removes = dropFirst(t.removes, n)
		t.events.OpStable(op)
	}
}

// noteDue raises each origin's due to its highest number among the publishes, and appends the origins that had none due to touched.
func noteDue(touched []*originState, publishes []waiting) []*originState {
	for i := range publishes {
		o := publishes[i].origin
		if o == nil {
			continue
		}
		if o.due == 0 {
			touched = append(touched, o)
		}
		o.due = max(o.due, publishes[i].n)
	}
	return touched
}

// dropFirst drops the first n elements of s, and clears them so that their memory can be freed.
func dropFirst(s []waiting, n int) []waiting {
	if n == len(s) {
		clear(s)
		return s[:0]
	}
	if n == 0 {
		return s
	}
	if n < len(s)/2 {
		clear(s[:n])
		return s[n:]
	}
	m := copy(s, s[n:])
	clear(s[m:])
	return s[:m]
}

// backing is the Replica as its queue process sees it. Errors other than ErrNotActing and ErrUnknownOrigin mean that the copy
// has failed.
type backing struct{ r *Replica }

var (
	_ queue.Backing     = backing{}
	_ queue.OriginTable = backing{}
)

// attached returns the state of an origin that may publish. It fails unless this copy is the acting master and the origin was
// attached in this term.
func (b backing) attached(id backingqueue.OriginID) (*originState, error) {
	if b.r.role != Master {
		return nil, fmt.Errorf("queue %q, epoch %d: %w", b.r.cfg.Name, b.r.assignment.Epoch, ErrNotActing)
	}
	s := b.r.origin.find(id)
	if s == nil || !s.attached {
		return nil, fmt.Errorf("origin %v of queue %q: %w", id, b.r.cfg.Name, ErrUnknownOrigin)
	}
	return s, nil
}

// Publish implements queue.Backing. The position of a repeat is given only if the copy had to look it up (0: not looked up).
func (b backing) Publish(id backingqueue.OriginID, e backingqueue.Entry) (queue.PublishResult, uint64, error) {
	r := b.r
	s, err := b.attached(id)
	if err != nil {
		return 0, 0, err
	}
	if taken, seq := r.known(s, e.Number); taken != queue.PublishStored {
		return taken, seq, nil
	}
	e.Message.Persistent = e.Message.Persistent || r.assignment.StoreAll
	e.Seq, e.Ref = r.next, s.Ref
	switch err := r.q.Admit(e); {
	case errors.Is(err, backingqueue.ErrFull):
		r.diskFull = true
		return queue.PublishWindowFull, 0, nil
	case errors.Is(err, backingqueue.ErrTooLarge):
		taken, err := b.Refuse(id, e.Number)
		if taken == queue.PublishStored {
			taken = queue.PublishRefused
		}
		return taken, 0, err
	case err != nil:
		return 0, 0, r.failed("find room for a publish", err)
	}
	w := waiting{origin: s, n: e.Number, end: e.Seq + 1, size: len(e.Message.Body), persist: e.Message.Persistent && r.cfg.Durable}
	if r.ring != nil {
		if r.ring.Full() { // checked first, to save the encoding
			return queue.PublishWindowFull, 0, nil
		}
		if w.number, err = r.broadcastBulk(publishParts(&e)); err != nil {
			if errors.Is(err, gm.ErrWindowFull) {
				return queue.PublishWindowFull, 0, nil
			}
			return 0, 0, err
		}
	}
	if err := r.noteArrival(&e); err != nil {
		return 0, 0, err
	}
	if w.lsn, err = r.q.Append(e); err != nil {
		return 0, 0, r.failed("store a publish", err)
	}
	r.next++
	s.Number = e.Number
	r.trackDurability(w)
	w.single = r.term.second.isSingle(&w)
	r.term.pending = append(r.term.pending, w)
	return queue.PublishStored, e.Seq, nil
}

// IsWaitingForDisk reports whether publishes wait because this master's disk has no room for them. If so, the owner calls Retry from time to time.
func (r *Replica) IsWaitingForDisk() bool { return r.diskFull && r.role == Master }

// Retry lets the queue process try the publishes again that found no room on the disk.
func (r *Replica) Retry() {
	if r.IsWaitingForDisk() {
		r.diskFull = false
		r.term.events.WindowOpen()
	}
}

// known classifies a publish by its number and the table of origins, which has each publisher's latest number. It returns PublishStored for the
// origin's next number, PublishGap beyond that, and for a repeat PublishRefused, PublishLost or PublishDuplicate. For PublishDuplicate it also schedules
// the confirm. seq is the repeated message's position if that had to be looked up.
func (r *Replica) known(s *originState, number uint64) (taken queue.PublishResult, seq uint64) {
	switch {
	case number == s.Number+1:
		return queue.PublishStored, 0
	case number > s.Number:
		return queue.PublishGap, 0
	case r.meta.isRefused(s.Ref, number):
		return queue.PublishRefused, 0
	case number <= r.meta.losses[s.Ref]: // the publish may have been lost, so the store is searched for it
		held, ok := r.q.Find(0, s.Ref, number)
		if !ok {
			return queue.PublishLost, 0
		}
		seq = held
	}
	// The repeat is confirmed when all members have persisted every earlier broadcast, including NewMaster.
	w := r.wait(waiting{origin: s, n: number, persist: r.cfg.Durable}, needNow)
	w.single = r.term.second.isSingle(&w)
	r.term.pending = append(r.term.pending, w)
	return queue.PublishDuplicate, seq
}

// wait returns w set to wait for everything that was stored and broadcast so far. Without a broadcast to wait for, it asks for a
// sync of the local disk with the urgency n.
func (r *Replica) wait(w waiting, n durabilityNeed) waiting {
	w.lsn, w.number, w.unsent = r.q.Last(), r.term.last, len(r.term.outbox) > 0
	if w.number == 0 && w.persist {
		r.persist.want(w.lsn, n)
	}
	return w
}

// broadcastBulk broadcasts an operation that uses the ring's credit, and returns its number. It returns gm.ErrWindowFull while the outbox
// holds operations, which must not be overtaken.
func (r *Replica) broadcastBulk(head, tail []byte) (uint64, error) {
	if err := r.broadcastGathered(); err != nil {
		return 0, err
	}
	if len(r.term.outbox) > 0 {
		return 0, gm.ErrWindowFull
	}
	n, err := r.ring.BroadcastParts(gm.Bulk, head, tail)
	if err == nil {
		r.term.last = n
		return n, nil
	}
	if errors.Is(err, gm.ErrWindowFull) {
		return 0, err
	}
	return 0, r.failed("broadcast a publish", err)
}

// trackDurability notes what the local disk must sync for a publish or a refusal of this master.
func (r *Replica) trackDurability(w waiting) {
	if r.ring != nil {
		r.persist.push(r.self, w.number, w.lsn, needFor(w.persist, needNow))
	} else if w.persist {
		r.persist.want(w.lsn, needNow)
	}
}

// Refuse implements queue.Backing.
func (b backing) Refuse(id backingqueue.OriginID, number uint64) (queue.PublishResult, error) {
	r := b.r
	s, err := b.attached(id)
	if err != nil {
		return 0, err
	}
	if taken, _ := r.known(s, number); taken != queue.PublishStored {
		return taken, nil
	}
	// A channel's refusal is recorded, because the confirm of a later number would otherwise cover the refused one after a failover. A dead
	// letter is the only publish of its origin, so its repeat can simply be judged anew. Thousands of such refusals would not fit into the
	// meta either.
	if queue.IsLetter(id) && !queue.IsRestore(id) {
		return queue.PublishStored, nil
	}
	w := waiting{}
	if r.ring != nil {
		if w.number, err = r.broadcastBulk(encodeRefused(s.Ref, number), nil); err != nil {
			if errors.Is(err, gm.ErrWindowFull) {
				return queue.PublishWindowFull, nil
			}
			return 0, err
		}
	}
	if err := r.refuse(s, number); err != nil {
		return 0, err
	}
	w.lsn = r.q.Last()
	r.trackDurability(w)
	return queue.PublishStored, nil
}

// AttachOrigin implements queue.Backing. It comes before the first Publish of the origin in each term. lowest is the lowest publish number
// that the origin's node may still send, so all lower numbers count as answered.
func (b backing) AttachOrigin(id backingqueue.OriginID, lowest uint64) error {
	r := b.r
	if r.role != Master {
		return fmt.Errorf("attach to queue %q, epoch %d: %w", r.cfg.Name, r.assignment.Epoch, ErrNotActing)
	}
	number := max(lowest, 1) - 1
	s := r.origin.find(id)
	ref := r.meta.nextRef
	if s != nil {
		ref = s.Ref
	}
	ref = max(ref, 1)
	// The origin is opened, here and on the mirrors, if it is new or if its entry is out of date. ref is the origin's short number.
	if s == nil || number > s.Number || r.hasStaleLossOrRefusal(ref, number) {
		if err := r.open(ref, number, id); err != nil {
			return err
		}
		if err := r.broadcastOrigin(id, encodeOriginOpened(ref, number, id), openedNeed(id, number)); err != nil {
			return err
		}
		s = r.origin.byRef[ref]
	}
	s.attached, s.confirmed = true, number
	return nil
}

// broadcastOrigin broadcasts that an origin was opened or closed here. n says whether, and how urgently, that must be durable. Each dead
// letter has an origin of its own, so those operations are gathered into shared broadcasts.
func (r *Replica) broadcastOrigin(id backingqueue.OriginID, payload []byte, n durabilityNeed) error {
	switch {
	case r.ring == nil:
		return nil
	case n != needNothing:
		return r.broadcastApplied(gm.Barrier, payload, n)
	case queue.IsLetter(id):
		return r.gatherSmallOp(payload)
	}
	return r.broadcastControl(payload)
}

// openedNeed says whether an OriginOpened must be durable. A channel repeats its numbers to each master, so its origin need not be. But a
// restore keeps its whole state in origins. And if a consumer has acknowledged a dead letter that only the old master had, the letter's
// origin is opened with the number 1, which is all that keeps the letter's repeat from being stored.
func openedNeed(id backingqueue.OriginID, number uint64) durabilityNeed {
	takenLetter := queue.IsLetter(id) && number > 0
	return needFor(takenLetter || queue.IsRestore(id), needSoon)
}

// closedNeed says whether an OriginClosed must be durable. That is so for a restore, whose origins hold its state. Any other
// origin that comes back after a crash is simply closed again.
func closedNeed(id backingqueue.OriginID) durabilityNeed {
	return needFor(queue.IsRestore(id), needSoon)
}

// hasStaleLossOrRefusal reports whether the meta still has a loss or a refusal of the origin's publishes up to number. The origin will not
// repeat those publishes, so such entries can be dropped.
func (r *Replica) hasStaleLossOrRefusal(ref, number uint64) bool {
	l, ok := r.meta.losses[ref]
	rs := r.meta.refused[ref]
	oldLoss := ok && l <= number
	oldRefusal := len(rs) > 0 && rs[0].Last <= number
	return oldLoss || oldRefusal
}

// CloseOrigin implements queue.Backing. An unknown origin is ignored.
func (b backing) CloseOrigin(id backingqueue.OriginID) error {
	r := b.r
	if r.role != Master {
		return fmt.Errorf("close an origin of queue %q, epoch %d: %w", r.cfg.Name, r.assignment.Epoch, ErrNotActing)
	}
	if s := r.origin.find(id); s != nil {
		return r.closeOrigin(s)
	}
	return nil
}

// closeOrigin removes an origin from the master's table, and tells the mirrors.
func (r *Replica) closeOrigin(s *originState) error {
	s.attached = false
	if err := r.close(s); err != nil {
		return err
	}
	return r.broadcastOrigin(s.ID, encodeOriginClosed(s.Ref), closedNeed(s.ID))
}

// broadcastControl broadcasts a control operation that this copy has applied and that need not be durable. It does nothing for an unmirrored
// queue.
func (r *Replica) broadcastControl(payload []byte) error {
	if r.ring == nil {
		return nil
	}
	return r.broadcastApplied(gm.Control, payload, needNothing)
}

// Remove implements queue.Backing.
func (b backing) Remove(rs []backingqueue.Range, reason queue.Reason, cause backingqueue.Cause) (queue.Op, error) {
	r := b.r
	if r.role != Master {
		return 0, fmt.Errorf("remove from queue %q, epoch %d: %w", r.cfg.Name, r.assignment.Epoch, ErrNotActing)
	}
	t := &r.term
	t.ops++
	op := t.ops
	r.returns.forget(rs)
	// New urgent delivery counts go first, so that they are durable on all copies with the removal.
	if err := r.broadcastUrgentCounts(); err != nil {
		return 0, err
	}
	k := r.decideKeeping(cause)
	r.datePurge(cause, k)
	if err := r.removeMissing(op, rs, reason, k); err != nil {
		return 0, err
	}
	for len(rs) > 0 {
		part := r.limits.rangesInMessage(rs)
		rs = rs[len(part):]
		n, persistent, err := r.dropAndKeep(part, k)
		if err != nil {
			return 0, err
		}
		need := persistent > 0 && r.cfg.Durable
		if err := r.removed(op, part, reason, k, n, need); err != nil {
			return 0, err
		}
	}
	return op, nil
}

// removed broadcasts that n messages were removed in the ranges, and notes when op will be stable. need says that the removal must
// be durable. If n is 0, the messages had been removed before, so op only waits for all earlier broadcasts.
func (r *Replica) removed(op queue.Op, rs []backingqueue.Range, reason queue.Reason, k kept, n int, need bool) error {
	urgency := r.assignment.removalNeed(reason)
	if n == 0 {
		need = r.cfg.Durable
	} else if r.ring != nil {
		class := gm.Control
		if need {
			class = gm.Barrier
		}
		d := deferred{
			class: class, payload: encodeKeptRemove(rs, uint8(reason), n, k), lsn: r.q.Last(),
			need: needFor(need, urgency), lazy: urgency != needNow,
		}
		if err := r.castDeferred(d); err != nil {
			return err
		}
	}
	r.term.removes = append(r.term.removes, r.wait(waiting{n: uint64(op), persist: need}, urgency))
	return nil
}

// Delivered implements queue.Backing: it marks messages as delivered, and tells the mirrors. The successor of a failed master
// marks every message anyway. So a mark that counts no attempt may be sent a little later, and while the ring is full, marks are
// only remembered for a planned move.
func (b backing) Delivered(rs []backingqueue.Range, counted bool) error {
	r := b.r
	if r.role != Master {
		return fmt.Errorf("mark as delivered in queue %q, epoch %d: %w", r.cfg.Name, r.assignment.Epoch, ErrNotActing)
	}
	if err := r.broadcastUrgentCounts(); err != nil {
		return err
	}
	if _, err := r.q.SetDelivered(rs); err != nil {
		return r.failed("mark as delivered", err)
	}
	if r.ring == nil {
		return nil
	}
	if len(r.term.outbox) > 0 {
		r.term.untold.include(rs)
		return nil
	}
	return r.castDeferred(deferred{class: gm.Control, payload: encodeDelivered(rs), lsn: r.q.Last(), lazy: !counted})
}

// Find implements queue.Backing: it returns the position of an origin's publish. A message can have moved to another position only
// if a failover lost it and its node published it again, so only the positions after the first epoch are searched. A caller need
// not ask if EpochOf(position) is the epoch of the delivery.
func (b backing) Find(id backingqueue.OriginID, number uint64) (seq uint64, ok bool) {
	s := b.r.origin.find(id)
	from, again := b.r.meta.republishedFrom()
	if s == nil || number > s.Number || !again {
		return 0, false
	}
	return b.r.q.Find(from, s.Ref, number)
}

func (b backing) Get(seq uint64) (backingqueue.Entry, bool, error) { return b.r.read(seq) }
func (b backing) Next(from uint64) (uint64, bool)                  { return b.r.q.Next(from) }
func (b backing) EpochOf(seq uint64) uint64                        { return b.r.meta.epochOf(seq) }
func (b backing) Stats() backingqueue.Stats                        { return b.r.q.Stats() }

// Priority implements queue.Backing.
func (b backing) Priority(seq uint64) (priority uint8, known bool) { return b.r.q.Priority(seq) }

// OriginOf implements queue.OriginTable.
func (b backing) OriginOf(ref uint64) (id backingqueue.OriginID, ok bool) {
	if s := b.r.origin.byRef[ref]; s != nil {
		return s.ID, true
	}
	return backingqueue.OriginID{}, false
}

// Origins implements queue.OriginTable.
func (b backing) Origins() []backingqueue.Origin {
	refs := b.r.origin.refs()
	os := make([]backingqueue.Origin, len(refs))
	for i, ref := range refs {
		os[i] = b.r.origin.byRef[ref].Origin
	}
	return os
}
