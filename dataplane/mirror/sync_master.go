package mirror

import (
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"warren/dataplane/gm"
	"warren/dataplane/storage/backingqueue"
)

// This file begins and ends a master's synchronisations. A joiner, an unsynchronised mirror, receives all messages from its baseline
// position on through the ring. For the older ones it sends offers, which list the positions that it holds, and the master sends the
// difference in batches. Each mirror has a run of its own, so that no mirror waits for another.

// syncRun is the synchronisation of one mirror, as the master sees it.
type syncRun struct {
	id       uint64
	mirror   gm.Member
	baseline uint64
	cursor   uint64 // positions below it have been compared, and sent if the mirror lacked them
	// reader reads ahead for this run alone, so that the run and the queue's consumers do not evict each other's data.
	reader backingqueue.Cursor

	offers     []offer // the offers that reach beyond the cursor, in order
	uncompared int     // how many messages the offers name beyond the cursor
	copying    bool    // the first offer has come, and the mirror is to be filled
	verdict    Verdict // the Gate's answer for the next batch
	finished   bool    // the last batch is sent
	progress   Progress

	// The numbers of the last batch that was sent, that the mirror has taken, and that the mirror has on disk.
	sent, acked, stored uint64
	sizes               []int   // sizes of the batches from stored+1 to sent
	unanswered          []batch // the batches from acked+1 to sent
	ahead, unstored     int     // bytes that the mirror has not taken, and bytes that are not on its disk
	ticks               int     // ticks since the mirror last answered
}

// batch holds encoded messages. large says that it is a single message above Limits.BatchBytes.
type batch struct {
	entries []byte
	large   bool
}

// offer has the positions that a mirror holds between the end of its previous offer and to.
type offer struct {
	to   uint64
	held *roaring64.Bitmap
}

// waits reports whether the master expects something of the mirror: its first or next offer, or word that a batch is on disk.
func (n *syncRun) waits() bool {
	offerDue := len(n.offers) == 0 && !n.finished && n.cursor < n.baseline
	return !n.copying || n.stored < n.sent || offerDue
}

// answered reports whether the mirror has taken the last batch.
func (n *syncRun) answered() bool { return n.finished && n.acked == n.sent }

// full reports whether the mirror must take or store earlier batches before it is sent another.
func (n *syncRun) full(l *Limits) bool {
	return l.NoteReached("AheadBatches", len(n.unanswered) >= l.AheadBatches) ||
		l.NoteReached("AheadBytes", n.ahead >= l.AheadBytes) ||
		l.NoteReached("UnstoredBytes", n.unstored >= l.UnstoredBytes)
}

// sending counts a batch as under way to the mirror.
func (n *syncRun) sending(b batch) {
	n.sent++
	n.sizes, n.unanswered = append(n.sizes, len(b.entries)), append(n.unanswered, b)
	n.ahead += len(b.entries)
	n.unstored += len(b.entries)
}

// took applies an Ack: the mirror has taken the batches up to number, and has those up to stored on disk. Their bytes stop
// counting against its limits, and their buffers return to the gate.
func (n *syncRun) took(number, stored uint64, gate Gate) {
	for ; n.acked < min(number, n.sent); n.acked++ {
		n.ahead -= len(n.unanswered[0].entries)
		gate.Recycle(n.unanswered[0].entries)
		n.unanswered = slices.Delete(n.unanswered, 0, 1)
	}
	for ; n.stored < min(stored, n.acked); n.stored++ {
		n.unstored -= n.sizes[0]
		n.sizes = n.sizes[1:]
	}
	n.ticks = 0
}

// needsRun reports whether a joiner is to be synchronised, now or after its pause. That is so unless it is complete, an operator has
// cancelled its synchronisation, or it is declined: it holds no old messages, and neither the policy nor an operator asks for the backlog
// to be copied. A cancelled mirror still takes part if it is only asked for lost messages.
func (r *Replica) needsRun(m gm.Member, j joiner) bool {
	wanted := !j.declined || r.copiesBacklogTo(m, j)
	repaired := wanted && !j.cancelled
	return !j.whole && (repaired || r.needsRunForLostOnly(j)) // whole: the mirror was declared complete
}

// copiesBacklogTo reports whether the backlog is copied to a mirror even if the mirror holds nothing. That is so if an operator has asked,
// if the policy synchronises automatically and the mirror is no temporary stand-in, or if the queue's assignment lists the mirror's node as
// one that is synchronised under any policy (AutoSyncNodes).
func (r *Replica) copiesBacklogTo(m gm.Member, j joiner) bool {
	automatic := r.assignment.Sync.Automatic && !slices.Contains(r.assignment.Temporary, m.Node)
	return j.requested || automatic || slices.Contains(r.assignment.AutoSyncNodes, m.Node)
}

// needsRunForLostOnly reports whether a joiner needs a run only so that its offer shows whether it has the master's lost messages. The master holds
// nothing below the joiner's baseline, so nothing is copied, and neither the policy nor a cancellation applies.
func (r *Replica) needsRunForLostOnly(j joiner) bool {
	return !j.declined && r.meta.lost.wantsBelow(j.baseline) && drained(r.q.Stats(), j.baseline)
}

// startRuns broadcasts SyncStart for each mirror that needs a synchronisation now, and has none.
func (r *Replica) startRuns() error {
	if r.ring == nil || len(r.joiners) == 0 {
		return nil
	}
	for _, m := range r.assignment.View.Members {
		j, ok := r.joiners[m]
		if !ok || r.runs[m] != nil || j.paused > 0 || !r.needsRun(m, j) {
			continue
		}
		if r.runs == nil {
			r.runs = map[gm.Member]*syncRun{}
		}
		r.lastRun++
		r.runs[m] = &syncRun{id: r.lastRun, mirror: m, baseline: j.baseline, reader: r.q.ReusingCursor()}
		// needNothing means that the broadcast needs no sync of a disk.
		if err := r.broadcastApplied(gm.Control, encodeSyncStart(r.lastRun, []gm.Member{m}), needNothing); err != nil {
			return err
		}
	}
	return nil
}

// dropRun forgets a mirror's run, if it has one, without telling the mirror.
func (r *Replica) dropRun(m gm.Member) {
	if run := r.runs[m]; run != nil {
		run.reader.Release()
		delete(r.runs, m)
	}
}

// dropRuns forgets all runs.
func (r *Replica) dropRuns() {
	for m := range r.runs {
		r.dropRun(m)
	}
}

// abandonRun ends a run whose mirror is not complete, and tells the mirror so.
func (r *Replica) abandonRun(run *syncRun) error {
	r.dropRun(run.mirror)
	return r.broadcastApplied(gm.Control, encodeSyncEnd(run.id, flagOver, nil), needNothing)
}

// declareComplete broadcasts a SyncEnd that names the mirrors as complete, and ends their runs.
func (r *Replica) declareComplete(mirrors []gm.Member, flags uint64) error {
	if err := r.broadcastLoss(); err != nil { // a complete mirror must know which messages are lost
		return err
	}
	// SyncEnd needs no sync of this disk. Earlier operations have already asked for the syncs that a synchronised mirror relies on, and
	// SyncEnd does not count as persisted before them.
	if err := r.broadcastApplied(gm.Barrier, encodeSyncEnd(0, flags, mirrors), needNothing); err != nil {
		return err
	}
	for _, m := range mirrors {
		r.dropRun(m)
		if j, ok := r.joiners[m]; ok {
			// The mirror is proposed as synchronised only when all members have persisted the broadcast j.number.
			j.whole, j.number = true, r.lastBroadcastNumber()
			r.joiners[m] = j
		}
	}
	return nil
}

// whyNoRoom is why a mirror with a full disk is left out.
const whyNoRoom = "its disk has no room"

// postponeRun ends a run, and has the mirror tried again after that many ticks. A disk that stays full is reported once.
func (r *Replica) postponeRun(run *syncRun, why string, ticks int) error {
	if j, ok := r.joiners[run.mirror]; ok {
		if why != whyNoRoom || j.interrupted != whyNoRoom {
			r.env.Report(r.event(SyncInterrupted, run.mirror, 0, why))
		}
		j.paused, j.interrupted = ticks, why
		r.joiners[run.mirror] = j
	}
	return r.abandonRun(run)
}

// runOf returns the run to which a mirror's message belongs, or nil if that run has ended.
func (r *Replica) runOf(node string, incarnation uint64, m *syncMessage) *syncRun {
	for g, run := range r.runs {
		if g.Node == node && g.Incarnation == incarnation && run.id == m.id && m.epoch == r.term.Epoch && r.role == Master {
			return run
		}
	}
	return nil
}

// handleOffer notes which messages a mirror holds. A mirror that holds nothing is synchronised only if the policy or an operator asks for it.
func (r *Replica) handleOffer(run *syncRun, m *syncMessage) error {
	j := r.joiners[run.mirror]
	j.offered = true
	// The mirror is left empty (declined) if this is its first offer, nobody has asked for a copy, and it brings nothing from an earlier
	// membership or run. Messages that this master has sent it in a Backfill are no reason to copy the backlog.
	declines := !run.copying && !r.copiesBacklogTo(run.mirror, j) && !m.isReturningCopy && m.from == 0 && r.onlyBackfilled(m.held)
	j.declined, j.interrupted = j.declined || declines, ""
	r.joiners[run.mirror] = j
	if declines {
		return r.abandonRun(run)
	}
	if !run.copying {
		run.copying, run.cursor = true, m.from // an earlier run has covered the positions below
		r.env.Report(r.event(SyncStarted, run.mirror, r.messagesBelow(run.baseline), ""))
	}
	run.ticks = 0
	run.offers = append(run.offers, offer{m.to, m.held})
	run.uncompared += int(m.held.GetCardinality())
	return nil
}

// handleBatchAck applies a mirror's answer to its batches, and counts it as progress if it says anything new.
func (r *Replica) handleBatchAck(run *syncRun, m *syncMessage) {
	if m.number > run.sent {
		return
	}
	if m.number > run.acked || m.stored > run.stored {
		r.term.syncSteps++
	}
	run.took(m.number, m.stored, r.gate)
}

// messagesBelow estimates how many messages this master holds below a baseline. It assumes that every position from the baseline up to
// r.next, the next position to be assigned, still holds a message.
func (r *Replica) messagesBelow(baseline uint64) int {
	st := r.q.Stats()
	return max(0, st.Messages-int(min(r.next-baseline, uint64(st.Messages))))
}

// endFinishedRuns ends the runs that are finished, and those whose mirrors have gone or have begun anew. It follows every input.
func (r *Replica) endFinishedRuns() error {
	for m, run := range r.runs {
		if j, ok := r.joiners[m]; !ok || j.whole || j.baseline != run.baseline || !holds(r.assignment.View, m) {
			r.dropRun(m)
		}
	}
	// No mirror may be declared complete while this master holds recovered messages that its mirrors do not know of (retrieve.go).
	if len(r.runs) == 0 || r.hasUnannouncedRecoveries() {
		return nil
	}
	for _, m := range r.assignment.View.Members {
		run := r.runs[m]
		if run == nil || !run.answered() {
			continue
		}
		// The comparison has skipped messages that the disk has lost, so the mirror must learn of the loss before its SyncEnd.
		if err := r.DiskDamaged(); err != nil {
			return err
		}
		if r.runs[m] == nil { // the loss has given the mirror a new baseline
			continue
		}
		r.env.Report(r.event(SyncDone, m, int(run.progress.Sent), fmt.Sprintf("%d bytes sent", run.progress.Bytes)))
		if err := r.declareComplete([]gm.Member{m}, 0); err != nil {
			return err
		}
	}
	return nil
}

// SyncQueue asks that all mirrors be synchronised, whatever the policy says. It returns how many are not synchronised. It fails with
// ErrNotActing if this copy is not an acting master.
func (r *Replica) SyncQueue() (mirrors int, err error) {
	if r.role != Master {
		return 0, fmt.Errorf("synchronise queue %q: %w", r.cfg.Name, ErrNotActing)
	}
	for m, j := range r.joiners {
		j.requested, j.cancelled, j.paused = true, false, 0
		r.joiners[m] = j
		mirrors++
	}
	return mirrors, r.settle()
}

// PendingSyncRequests returns how many of the mirrors that SyncQueue asked for are not synchronised yet.
func (r *Replica) PendingSyncRequests() (n int) {
	for _, j := range r.joiners {
		if j.requested {
			n++
		}
	}
	return n
}

// CancelSync ends the queue's synchronisations, including those that wait, and reports whether there were any. The mirrors keep the
// messages that were sent. Only SyncQueue, a change of the policy or a new master synchronises them again.
func (r *Replica) CancelSync() (bool, error) {
	p, copying := r.Syncing()
	if r.role != Master || (!copying && r.mirrorWithoutRoom() == "") {
		return false, nil
	}
	r.env.Report(r.event(SyncCancelled, gm.Member{}, int(p.Sent), ""))
	for _, m := range r.assignment.View.Members {
		run := r.runs[m]
		if j, ok := r.joiners[m]; ok && (run != nil || j.paused > 0) {
			j.cancelled, j.requested = true, false
			r.joiners[m] = j
		}
		if run != nil {
			if err := r.abandonRun(run); err != nil {
				return true, err
			}
		}
	}
	return true, nil
}

// Syncing is how far the mirror that is furthest behind has come; ok is false if no mirror is being filled.
func (r *Replica) Syncing() (p Progress, ok bool) {
	if r.role != Master || len(r.runs) == 0 {
		return Progress{}, false
	}
	for _, m := range r.assignment.View.Members {
		run := r.runs[m]
		if run == nil || !run.copying {
			continue
		}
		if toGo := uint64(max(0, r.messagesBelow(run.baseline)-int(run.progress.Done))); !ok || toGo > p.ToGo {
			p, ok = run.progress, true
			p.ToGo = toGo
		}
	}
	if st := r.q.Stats(); st.Messages > 0 {
		p.BytesAhead = p.ToGo * uint64(st.Bytes) / uint64(st.Messages)
	}
	return p, ok
}

// Blocked reports whether the queue must accept no operation now, because it synchronises and its policy says so. A queue whose
// synchronisation awaits its turn goes on serving.
func (r *Replica) Blocked() bool {
	if !r.assignment.Sync.Blocking || r.role != Master {
		return false
	}
	for _, run := range r.runs {
		if run.copying && run.verdict != AwaitTurn {
			return true
		}
	}
	return false
}
