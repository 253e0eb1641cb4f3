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
// (lostMessages.wanted). If a mirror offers such a message during its synchronisation, the master fetches it instead of telling the mirror
// to drop it:
//
//	Want    the master names positions
//	Found   the mirror sends the messages that it has there, as many as fit; the master asks for the rest
//
// The master's other mirrors then lack the recovered messages, and are synchronised again.

// retrieval is the fetching of lost messages from one mirror. It lasts until the mirror has answered for all positions, or has left the
// view.
type retrieval struct {
	rest      []backingqueue.Range // positions that were not answered yet, ascending
	later     []backingqueue.Range // positions to ask for after rest, in any order
	after     uint64               // the ring message that the mirror must have persisted before it is asked
	asked     bool                 // a Want is under way
	paused    bool                 // paused until the next tick, because the link is down or this disk has no room
	lacksRoom bool                 // this disk has refused the last batch
	queued    bool                 // the next Want waits for other transfers
	batch     []backingqueue.Range // positions stored from the Found that is being read
	got       []backingqueue.Range // recovered positions that the other mirrors do not know of yet

	intake  intake
	fetched uint64 // bytes received
}

// retrieve asks a mirror for wanted messages that it may hold.
func (r *Replica) retrieve(m gm.Member, wanted []backingqueue.Range) {
	if len(wanted) == 0 {
		return
	}
	if r.retrievals == nil {
		r.retrievals = map[gm.Member]*retrieval{}
	}
	v := r.retrievals[m]
	if v == nil {
		v = &retrieval{intake: intake{r: r}}
		r.retrievals[m] = v
		if r.recordedAsSynchronised(m) { // it has made no offer, so only its progress on the ring shows that it knows this master
			v.after = r.term.last + uint64(len(r.term.outbox)) // the newest broadcast, sent or still waiting
		}
	}
	v.later = append(v.later, wanted...)
	r.sendWant(m, v)
}

// askMirrorsForLost asks the mirrors for lost messages that no offer will name. A mirror that can answer Want is asked directly. Any other joining
// mirror whose offer would not cover the positions is made to join anew, so that it offers all that it holds.
func (r *Replica) askMirrorsForLost(lost []backingqueue.Range) {
	if len(lost) == 0 || r.role != Master {
		return
	}
	for _, m := range r.assignment.View.Members {
		j, joins := r.joiners[m]
		switch {
		case m == r.self:
		case j.offered, r.recordedAsSynchronised(m):
			r.retrieve(m, lost)
		// The mirror has made no offer yet. A complete (whole) mirror will make none, and any other offers only positions below its
		// baseline.
		case joins && (j.whole || lost[len(lost)-1].Last >= j.baseline):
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
	if v.lacksRoom = v.lacksRoom && !r.hasRoomAgain(); v.lacksRoom {
		v.paused = true
		return
	}
	v.queued = r.gate.Admit(r.transferFrom(m, v), r.limits.BatchBytes) != Proceed
	if v.queued {
		return
	}
	if len(v.rest) == 0 {
		// A position is noted when its loss is found, and again when the mirror offers it.
		v.rest, v.later = backingqueue.Union(v.later), nil
	}
	// In a Want, the field gone holds the positions that the master asks for.
	w := syncMessage{kind: syncWant, epoch: r.term.Epoch, gone: r.limits.rangesInMessage(v.rest)}
	v.asked = r.env.SendSync(m, w.encode(), nil)
	v.paused = !v.asked
}

// pauseRetrievals is called when the link to a node has ended. The messages that have come from its mirror are announced, and the
// rest is asked for again after the next tick.
func (r *Replica) pauseRetrievals(node string, incarnation uint64) error {
	for m, v := range r.retrievals {
		if m.Node == node && m.Incarnation == incarnation {
			v.asked, v.paused = false, true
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

// answerWant answers a Want, as a mirror. A copy that does not follow the master's operations sends no message now, and offers its messages
// when it has joined again.
func (r *Replica) answerWant(node string, incarnation uint64, m *syncMessage) {
	master := r.stream.master
	if r.role != Mirror || master.Node != node || master.Incarnation != incarnation || m.epoch != r.stream.epoch || len(m.gone) == 0 {
		return
	}
	// m.gone holds the wanted positions. The Found answers for all of them up to its field to.
	f := syncMessage{kind: syncFound, epoch: m.epoch, to: m.gone[len(m.gone)-1].Last}
	var entries []byte
	for e, err := range r.entries(m.gone) {
		if err != nil || !r.copyState.IsFollowing() {
			break // an error means that the store is closed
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

// endFound is called after the last message of a Found, which answers all positions up to to. It hands the stored messages to the
// queue process, and asks for the rest. When the retrieval has ended or is paused, it tells the mirrors what was found.
func (r *Replica) endFound(from gm.Member, v *retrieval, to uint64, bytes int) error {
	v.asked = false
	if err := r.regainBatch(v, bytes); err != nil || r.role != Master {
		return err
	}
	if v.paused {
		return r.announceRecovered(from, v)
	}
	r.term.syncSteps++
	v.rest = cut(v.rest, backingqueue.Range{Last: to})
	if len(v.rest)+len(v.later) == 0 {
		delete(r.retrievals, from)
		return r.announceRecovered(from, v)
	}
	r.sendWant(from, v)
	if v.paused {
		return r.announceRecovered(from, v)
	}
	return nil
}

// regainBatch takes the messages of one Found off the account of lost messages, and makes them ready. Consumers are thus served while the
// rest of a large backlog is on its way, and no more of it waits in memory than the disk takes in one sync.
func (r *Replica) regainBatch(v *retrieval, bytes int) error {
	batch := v.batch
	v.batch = nil
	if !r.meta.lost.regain(batch) {
		return nil
	}
	v.got = backingqueue.Union(v.got, batch)
	if err := r.saveMeta(); err != nil {
		return err
	}
	v.intake.end(bytes)
	r.term.events.Restored(batch)
	return nil
}

// hasUnannouncedRecoveries reports whether this master holds recovered messages that its mirrors do not know of. No mirror may be declared complete
// meanwhile.
func (r *Replica) hasUnannouncedRecoveries() bool {
	for _, v := range r.retrievals {
		if len(v.got) > 0 {
			return true
		}
	}
	return false
}

// announceRecovered announces the lost messages that have come back from one mirror. It has all other mirrors synchronised again, since
// they lack those messages.
func (r *Replica) announceRecovered(from gm.Member, v *retrieval) error {
	got := v.got
	v.got = nil
	if len(got) == 0 || r.role != Master {
		return nil
	}
	r.term.lossUnsent = true
	if err := r.broadcastLoss(); err != nil { // at once, so that the sending mirror counts as synchronised only when this disk has the messages
		return err
	}
	r.env.Report(r.event(LostMessagesRecovered, from, positionsIn(got), ""))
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
