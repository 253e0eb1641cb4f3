package mirror

import (
	"fmt"

	"warren/dataplane/gm"
	"warren/metadata/state"
)

// This file has the master's part in two changes of membership. A new mirror gets its baseline (sendPosition), and is proposed to the
// metadata as synchronised once it has the older messages (proposeSynchronised). A planned move passes the master's role to such a mirror
// without a failover (HandOver). MirrorSynchronised, TransferMaster and KeepMaster are commands of the metadata's Raft log; KeepMaster
// withdraws a move.

// sendPosition lets new mirrors join. Each unsynchronised mirror that has no baseline yet gets one: the position from which it applies the
// master's operations. It becomes a joiner, and needs a synchronisation for the older messages. sendPosition broadcasts the table of
// origins, a Position operation, and the delivery counts and arrival times. It does nothing if there is no such mirror.
func (r *Replica) sendPosition() error {
	if r.ring == nil {
		return nil
	}
	var to []gm.Member
	for _, m := range r.assignment.View.Members {
		if _, ok := r.joiners[m]; !ok && m != r.self && !r.recordedAsSynchronised(m) {
			to = append(to, m)
		}
	}
	if len(to) == 0 {
		return nil
	}
	// held lists the positions of the master's messages, merged into at most Limits.HeldRanges ranges.
	held := r.allHeld()
	r.limits.NoteReached("HeldRanges", len(held) > r.limits.HeldRanges)
	held = mergeRuns(held, r.limits.HeldRanges)
	st := r.q.Stats()
	// A damaged message that the store has just dropped is missing from st, so the Position must list it as lost.
	if err := r.DiskDamaged(); err != nil {
		return err
	}
	empty, err := r.removedAllBelow(r.next) // if the master is empty, a mirror drops all messages except the lost ones
	if err != nil {
		return err
	}
	lines := r.originLines()
	// The table of origins goes in parts. The first part is sent even if the table is empty.
	for first := true; first || len(lines) > 0; first = false {
		n := len(lines)
		if r.limits.NoteReached("OriginsPerMessage", n > r.limits.OriginsPerMessage) {
			n = r.limits.OriginsPerMessage
		}
		if err := r.broadcastApplied(gm.Control, encodeOrigins(first, lines[:n]), needNothing); err != nil {
			return err
		}
		lines = lines[n:]
	}
	p := &op{
		epoch: r.term.Epoch, seq: r.next, oldest: st.FirstSeq, count: st.Messages, ref: r.meta.nextRef, members: to,
		epochs: r.meta.epochs, floor: r.meta.floor, lost: r.meta.lost, held: held,
	}
	if err := r.broadcastApplied(gm.Barrier, encodePosition(p), needNow); err != nil {
		return err
	}
	r.returns.resend()
	r.consumerStats.resend()
	if err := r.broadcastUrgentCounts(); err != nil {
		return err
	}
	if err := r.broadcastArrivals(); err != nil {
		return err
	}
	// The new mirrors have yet to be told how far a stream may be read.
	r.safety.told = 0
	for _, m := range to {
		// The joiner of an empty master lacks nothing, and is complete (whole) at once.
		r.joiners[m] = joiner{baseline: r.next, number: r.lastBroadcastNumber(), whole: empty && st.Messages == 0}
	}
	return nil
}

// resetJoiner forgets a joiner and its synchronisation, so that the next sendPosition gives it a new baseline.
func (r *Replica) resetJoiner(m gm.Member) {
	delete(r.joiners, m)
	r.dropRun(m)
}

// proposeSynchronised proposes MirrorSynchronised for each joiner that has all of the master's messages below its baseline, once all disks
// have stored that fact. So a mirror that the metadata count as synchronised also knows that it is complete after a power failure. A joiner
// from which lost messages are being fetched has to wait, because the cluster may delete a copy that counts as synchronised, and the lost
// messages with it.
func (r *Replica) proposeSynchronised() error {
	if err := r.resolveUnknownLoss(); err != nil {
		return err
	}
	if err := r.broadcastLoss(); err != nil {
		return err
	}
	if len(r.joiners) == 0 {
		return nil
	}
	if err := r.completeDrainedJoiners(); err != nil {
		return err
	}
	for _, m := range r.assignment.View.Members {
		j, ok := r.joiners[m]
		if ok && j.whole && !j.proposed && j.number <= r.term.persisted && r.retrievals[m] == nil {
			j.proposed = true
			r.joiners[m] = j
			r.env.Propose(&state.MirrorSynchronised{
				Queue: uint64(r.cfg.Queue), Node: m.Node, Incarnation: m.Incarnation, JoinIndex: m.JoinIndex, View: r.assignment.View.Version,
			})
		}
	}
	return nil
}

// completeDrainedJoiners declares those joiners complete that need nothing copied, because consumers have emptied the queue below their
// baselines.
func (r *Replica) completeDrainedJoiners() error {
	if r.hasUnannouncedRecoveries() {
		return nil
	}
	var done []gm.Member
	for _, m := range r.assignment.View.Members {
		j, ok := r.joiners[m]
		if !ok || j.whole {
			continue
		}
		removed, err := r.removedAllBelow(j.baseline)
		if err != nil {
			return err
		}
		// While lost messages are wanted, removedAllBelow is false, because the joiner may have them. But a declined mirror has already
		// said that it holds no old messages, so it is enough that the master holds none either.
		holdsNothing := j.declined && r.retrievals[m] == nil && drained(r.q.Stats(), j.baseline)
		if removed || holdsNothing {
			done = append(done, m)
		}
	}
	if len(done) == 0 {
		return nil
	}
	return r.declareComplete(done, flagDrained)
}

// move is the state of a planned move in the old master, from its MasterEnds on (mirroring.md, Planned moves).
type move struct {
	to       gm.Member
	number   uint64 // the ring's number of the MasterEnds
	proposed bool   // TransferMaster has been proposed, or must not be proposed any more
	keeping  bool   // a KeepMaster has been proposed, and has not failed
}

// HandOver starts a planned move of the master to a synchronised mirror. This copy accepts no more operations, and proposes TransferMaster
// once all members have received its broadcasts. The move ends with Resigned(Deposed) or, after HandOverTimeout, with BecameMaster under a
// new epoch. HandOver fails without changing anything with ErrNoTarget if to is not fit, and with ErrNotActing if this copy is not an
// acting master.
func (r *Replica) HandOver(to gm.Member) error {
	if r.role != Master || r.ring == nil {
		return fmt.Errorf("hand over queue %q, epoch %d: %w", r.cfg.Name, r.assignment.Epoch, ErrNotActing)
	}
	// A stale mirror counts as synchronised, but lacks lost messages that this master has got back.
	if to == r.self || !r.recordedAsSynchronised(to) || r.term.staleMirrors[to] {
		return fmt.Errorf("hand over queue %q to %s: %w", r.cfg.Name, to.Node, ErrNoTarget)
	}
	if err := r.broadcastCounts(true); err != nil { // true: even if the ring is full
		return err
	}
	if err := r.broadcastUnsentDeliveredMarks(); err != nil {
		return err
	}
	r.role, r.retrievals = Ending, nil
	r.dropRuns()
	r.stream.ended = true
	r.env.Resigned(Suspended)
	if err := r.broadcastControl(encodeMasterEnds(r.term.Epoch)); err != nil {
		return err
	}
	r.term.move = move{to: to, number: r.lastBroadcastNumber()}
	r.tryTransfer()
	return nil
}

// tryTransfer proposes the transfer once all members have received MasterEnds, and all before it.
func (r *Replica) tryTransfer() {
	m := &r.term.move
	if m.proposed || r.term.received < m.number {
		return
	}
	m.proposed = true
	r.env.Propose(&state.TransferMaster{Queue: uint64(r.cfg.Queue), Epoch: r.term.Epoch, To: m.to.Node})
}

// HandOverTimeout says that the move was not committed in time. The old master proposes KeepMaster; whichever of the two proposals commits
// first makes the other stale. The caller repeats the call until Role is no longer Ending. Only one KeepMaster is under way at a time, so
// that a stalled Raft log does not collect an entry for each call.
func (r *Replica) HandOverTimeout() {
	if r.role != Ending || r.term.move.keeping {
		return
	}
	r.term.move.proposed, r.term.move.keeping = true, true
	r.env.Propose(&state.KeepMaster{Queue: uint64(r.cfg.Queue), Epoch: r.term.Epoch + 1, Node: r.self.Node})
}
