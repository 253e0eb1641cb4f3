package mirror

import (
	"errors"
	"maps"

	"warren/dataplane/base/fastmsgpack"
	"warren/dataplane/gm"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// A master may lack messages that are not known to have been removed, because it was promoted without them or a disk lost them
// (lostMessages.wanted). It fetches such messages from the holders, and from any other mirror that may have them:
//
//	Want    the master names the next wanted positions
//	Found   the mirror sends the messages that it has there, as many as fit, and says up to which position it has answered
//
// The master's other mirrors then lack the recovered messages, and are synchronised again.

// runsPerIdleTick sets how long a paused retrieval waits before it announces what it has fetched: one tick, and another for every so many
// runs of wanted positions. An announcement carries all those runs, so it must not follow each batch of a backlog that drains slowly.
const runsPerIdleTick = 4096

// retrieval is the fetching of lost messages from one mirror. It lasts until the mirror has answered for all wanted positions, or has left
// the view.
type retrieval struct {
	from      uint64  // the mirror has answered for the wanted positions below
	after     uint64  // the ring message that the mirror must have persisted before it is asked
	asked     bool    // a Want is under way
	rewound   bool    // from was lowered after that Want was sent
	paused    bool    // paused until the next tick, because the mirror cannot answer or this disk has no room
	lacksRoom bool    // this disk has refused the last batch
	verdict   Verdict // the Gate's answer for the next Want
	idleTicks int     // ticks since the last message was stored

	intake      intake
	batch       []backingqueue.Range // positions stored from the Found that is being read
	unannounced int                  // recovered messages that the other mirrors do not know of yet
	fetched     uint64               // bytes received
}

// retrieve asks a mirror for the wanted messages from a position on.
func (r *Replica) retrieve(m gm.Member, from uint64) {
	if _, any := r.meta.lost.wanted.next(from); !any {
		return
	}
	v := r.retrievals[m]
	if v == nil {
		if r.retrievals == nil {
			r.retrievals = map[gm.Member]*retrieval{}
		}
		v = &retrieval{from: from, intake: intake{r: r}}
		if !r.joiners[m].offered { // without an offer, only the mirror's progress on the ring shows that it knows this master
			v.after = r.term.last + uint64(len(r.term.outbox)) // the newest broadcast, sent or still waiting
		}
		r.retrievals[m] = v
	}
	if from < v.from {
		v.from, v.rewound = from, v.asked
	}
	r.sendWant(m, v)
}

// askMirrorsForLost asks the mirrors for the lost messages in [from, to), which no offer will name. A mirror that can answer Want is asked
// directly. Any other joining mirror whose offer would not cover the positions is made to join anew, so that it offers all that it holds.
func (r *Replica) askMirrorsForLost(from, to uint64) {
	if from >= to || r.role != Master {
		return
	}
	for _, m := range r.assignment.View.Members {
		j, joins := r.joiners[m]
		switch {
		case m == r.self:
		case j.offered, j.asked, r.recordedAsSynchronised(m):
			r.retrieve(m, from)
		// The mirror has made no offer yet. A complete (whole) mirror will make none, and any other offers only positions below its
		// baseline.
		case joins && (j.whole || to > j.baseline):
			r.resetJoiner(m)
		}
	}
}

// resumeRetrievals asks the mirrors that could not be asked before.
func (r *Replica) resumeRetrievals() {
	if len(r.retrievals) == 0 {
		return
	}
	for _, m := range r.assignment.View.Members {
		if v := r.retrievals[m]; v != nil {
			r.sendWant(m, v)
		}
	}
}

// sendWant sends a mirror the next Want, unless one is under way, the retrieval is paused, the mirror may not know this master yet, this
// disk has yet to store what has come or has no room, or the Gate holds the retrieval back.
func (r *Replica) sendWant(m gm.Member, v *retrieval) {
	v.intake.takeStored()
	if v.asked || v.paused || v.after > r.term.persisted || r.limits.NoteReached("UnstoredBytes", v.intake.unstoredBytes >= r.limits.UnstoredBytes) {
		return
	}
	v.lacksRoom = v.lacksRoom && !r.hasRoomAgain()
	if v.lacksRoom {
		v.paused = true
		return
	}
	v.verdict = r.gate.Admit(r.transferFrom(m, v), r.limits.BatchBytes)
	if v.verdict != Proceed {
		return
	}
	wanted := r.meta.lost.wanted.firstRuns(v.from, r.limits.RangesPerMessage+1)
	if len(wanted) == 0 { // consumers or another mirror have settled the rest; endRetrievals notices that
		return
	}
	// In a Want, the field gone holds the positions that the master asks for.
	w := syncMessage{kind: syncWant, epoch: r.term.Epoch, gone: r.limits.rangesInMessage(wanted)}
	v.asked = r.env.SendSync(m, w.encode(), nil)
	v.paused = !v.asked
}

// endRetrievals ends the retrievals that have no wanted position left to ask for.
func (r *Replica) endRetrievals() error {
	if len(r.retrievals) == 0 {
		return nil
	}
	for _, m := range r.assignment.View.Members {
		v := r.retrievals[m]
		if v == nil || v.asked {
			continue
		}
		if _, more := r.meta.lost.wanted.next(v.from); !more {
			delete(r.retrievals, m)
			if err := r.announceRecovered(m, v); err != nil {
				return err
			}
		}
	}
	return nil
}

// tickRetrievals ends the pauses of retrievals. One that has made no progress for a while announces what it has fetched so far, so that
// the other mirrors get those messages meanwhile.
func (r *Replica) tickRetrievals() error {
	for _, m := range r.assignment.View.Members {
		v := r.retrievals[m]
		if v == nil {
			continue
		}
		v.idleTicks++
		if v.paused && v.idleTicks > r.meta.lost.wanted.runs/runsPerIdleTick {
			if err := r.announceRecovered(m, v); err != nil {
				return err
			}
		}
		v.paused = false
	}
	return nil
}

// pauseRetrievals is called when the link to a node has ended. The messages that have come from its mirror are announced, and the
// rest is asked for again after the next tick.
func (r *Replica) pauseRetrievals(node string, incarnation uint64) error {
	for m, v := range r.retrievals {
		if m.Node == node && m.Incarnation == incarnation {
			v.asked, v.rewound, v.paused = false, false, true
			return r.announceRecovered(m, v)
		}
	}
	return nil
}

// reviewRetrievals is called for each new Assignment. It ends the retrievals from mirrors that have left the view, and removes mirrors from
// term.staleMirrors once the metadata count them as unsynchronised.
func (r *Replica) reviewRetrievals() error {
	maps.DeleteFunc(r.term.staleMirrors, func(m gm.Member, _ bool) bool { return !r.recordedAsSynchronised(m) })
	for m, v := range r.retrievals {
		if holds(r.assignment.View, m) {
			continue
		}
		delete(r.retrievals, m)
		if err := r.announceRecovered(m, v); err != nil {
			return err
		}
	}
	return nil
}

// answerWant answers a Want, as a mirror. A copy that does not follow the master's operations answers for no position, and is asked again.
func (r *Replica) answerWant(node string, incarnation uint64, m *syncMessage) {
	master := r.stream.master
	if r.role != Mirror || master.Node != node || master.Incarnation != incarnation || m.epoch != r.stream.epoch || len(m.gone) == 0 {
		return
	}
	// m.gone holds the wanted positions. The Found answers for all of them up to its field to.
	f := syncMessage{kind: syncFound, epoch: m.epoch, to: m.gone[len(m.gone)-1].Last}
	var entries []byte
	for e, err := range r.entries(m.gone) {
		if err != nil || !r.copyState.IsFollowing() { // an error means that the store is closed
			f.to, f.count, entries = 0, 0, nil
			break
		}
		if f.count > 0 && r.limits.NoteReached("BatchBytes", len(entries) >= r.limits.BatchBytes) {
			f.to = e.Seq - 1
			break
		}
		entries = appendEntry(entries, &e)
		f.count++
	}
	r.env.SendSync(master, f.encode(), entries)
}

// giver returns the mirror that has sent a Found, and its retrieval. The retrieval is nil unless this master awaits that answer.
func (r *Replica) giver(node string, incarnation uint64, m *syncMessage) (gm.Member, *retrieval) {
	for g, v := range r.retrievals {
		if g.Node == node && g.Incarnation == incarnation && v.asked && m.epoch == r.term.Epoch && r.role == Master {
			return g, v
		}
	}
	return gm.Member{}, nil
}

// beginFound asks for room for a Found of so many bytes. Without room, the retrieval pauses, and asks for the same positions later.
func (r *Replica) beginFound(from gm.Member, v *retrieval, m *syncMessage, bytes int) {
	v.fetched += uint64(bytes)
	r.gate.Received(r.transferFrom(from, v), bytes)
	if m.count > 0 && v.intake.begin(bytes) != nil {
		v.paused, v.lacksRoom = true, true
	}
}

// storeFound stores a message of a Found at its old position, if it is still wanted.
func (r *Replica) storeFound(v *retrieval, e *backingqueue.Entry) error {
	if v.paused || !r.meta.lost.wants(e.Seq) {
		return nil
	}
	stored, err := v.intake.put(e)
	if errors.Is(err, errNoRoom) {
		v.paused, v.lacksRoom = true, true
		return nil
	}
	if stored {
		v.batch = extend(v.batch, e.Seq)
	}
	return err
}

// endFound is called after the last message of a Found, which answers for all positions up to to. It hands the stored messages to the
// queue process. settle then asks for the rest.
func (r *Replica) endFound(v *retrieval, to uint64, bytes int) error {
	v.paused = v.paused || to < v.from
	if !v.paused {
		r.term.syncSteps++
		if !v.rewound {
			v.from = to + 1
		}
	}
	v.asked, v.rewound = false, false
	batch := v.batch
	v.batch = nil
	if !r.meta.lost.regain(batch) {
		return nil
	}
	v.unannounced, v.idleTicks = v.unannounced+positionsIn(batch), 0
	if err := r.saveMeta(); err != nil {
		return err
	}
	v.intake.end(bytes)
	r.term.events.Restored(batch) // consumers are served while the rest of a large backlog is on its way
	return nil
}

// hasUnannouncedRecoveries reports whether this master holds recovered messages that its mirrors do not know of. No mirror may be declared complete
// meanwhile.
func (r *Replica) hasUnannouncedRecoveries() bool {
	for _, v := range r.retrievals {
		if v.unannounced > 0 {
			return true
		}
	}
	return false
}

// announceRecovered announces the lost messages that have come back from one mirror. It has all other mirrors synchronised again, since
// they lack those messages.
func (r *Replica) announceRecovered(from gm.Member, v *retrieval) error {
	recovered := v.unannounced
	v.unannounced = 0
	if recovered == 0 || r.role != Master {
		return nil
	}
	r.term.lossUnsent = true
	if err := r.broadcastLoss(); err != nil { // at once, so that the sending mirror counts as synchronised only when this disk has the messages
		return err
	}
	r.env.Report(r.event(LostMessagesRecovered, from, recovered, ""))
	for _, m := range r.assignment.View.Members {
		switch {
		case m == r.self || m == from:
		case r.recordedAsSynchronised(m):
			r.proposeStaleMirror(m)
		default:
			r.resetJoiner(m)
		}
	}
	return nil
}

// proposeStaleMirror proposes MirrorUnsynchronised for a mirror that lacks messages which this master has got back. Until the record
// has changed, no planned move goes to that mirror, and a proposal that fails is repeated.
func (r *Replica) proposeStaleMirror(m gm.Member) {
	if r.term.staleMirrors == nil {
		r.term.staleMirrors = map[gm.Member]bool{}
	}
	r.term.staleMirrors[m] = true
	r.env.Propose(&state.MirrorUnsynchronised{
		Queue: uint64(r.cfg.Queue), Node: m.Node, Incarnation: m.Incarnation, JoinIndex: m.JoinIndex,
		Reason: "the master has recovered lost messages",
	})
}

// encodeRetrieval adds the fields of Want and Found.
func (m *syncMessage) encodeRetrieval(b []byte) []byte {
	if m.kind == syncWant {
		return appendRanges(b, m.gone)
	}
	return fastmsgpack.AppendUint(b, m.to)
}
