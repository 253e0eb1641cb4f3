package mirror

import (
	"errors"
	"maps"

	"warren/dataplane/base/fastmsgpack"
	"warren/dataplane/gm"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// A master may lack messages that are not known to have been removed: it was promoted without them, or a disk lost them (lostMessages.wanted).
// If a mirror offers one of them it is not told to drop it, but asked for it:
//
//	Want    the master names positions
//	Found   the mirror sends what it has of them, as much as fits; the master asks for the rest
//
// Then the master's other mirrors lack what it got, and are synchronised again.

// retrieval is what a master gets from one mirror. It lasts until the mirror has answered all, or has left the view.
type retrieval struct {
	rest   []backingqueue.Range // what was not answered yet, ascending
	later  []backingqueue.Range // what is asked for after rest, in any order
	after  uint64               // the ring message that the mirror must have persisted before it is asked
	asked  bool                 // a Want is under way
	paused bool                 // until the next tick, because the link is down or this disk is full
	queued bool                 // the next Want awaits its turn
	batch  []backingqueue.Range // what was stored of the Found that is being read
	got    []backingqueue.Range // what has come, and the other mirrors do not know of yet

	fetched uint64 // bytes that have come
	// unstored is how many bytes have come since the last sync was asked for. That sync reaches up to the change storing.
	unstored int
	storing  backingqueue.LSN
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
		v = &retrieval{}
		r.retrievals[m] = v
		if r.recorded(m) { // it has made no offer, so nothing else shows that it knows this master
			v.after = r.term.last + uint64(len(r.term.outbox))
		}
	}
	v.later = append(v.later, wanted...)
	r.askBack(m, v)
}

// askAll asks the mirrors for lost messages that no offer will name. A mirror that can answer Want is asked directly. Any other
// joiner whose offer would not cover the positions gets a new baseline, so that it offers all that it holds.
func (r *Replica) askAll(lost []backingqueue.Range) {
	if len(lost) == 0 || r.role != Master {
		return
	}
	for _, m := range r.a.View.Members {
		j, joins := r.joiners[m]
		switch {
		case m == r.self:
		case j.offered, r.recorded(m):
			r.retrieve(m, lost)
		case joins && (j.whole || lost[len(lost)-1].Last >= j.baseline):
			r.beginAnew(m) // then it offers all that it holds
		}
	}
}

// resumeRetrievals asks the mirrors that could not be asked before.
func (r *Replica) resumeRetrievals() {
	if len(r.retrievals) == 0 {
		return
	}
	for _, m := range r.a.View.Members {
		if v := r.retrievals[m]; v != nil {
			r.askBack(m, v)
		}
	}
}

// askBack sends a mirror the next Want, unless one is under way, the retrieval is paused, the mirror may not know this master
// yet, this disk has yet to store what has come, or other transfers come first.
func (r *Replica) askBack(m gm.Member, v *retrieval) {
	if v.asked || v.paused || v.after > r.term.persisted || v.storing > r.q.Durable() {
		return
	}
	v.queued = r.gate.Admit(r.transferFrom(m, v), 0) != Proceed
	if v.queued {
		return
	}
	if len(v.rest) == 0 {
		// A position is noted when its loss is found, and again when the mirror offers it.
		v.rest, v.later = backingqueue.Union(v.later), nil
	}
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
			return r.tellFinds(m, v)
		}
	}
	return nil
}

// reviewRetrievals is called for each new record. It ends the retrievals from mirrors that have left the view, and forgets the
// mirrors that were behind once the record has them as unsynchronised.
func (r *Replica) reviewRetrievals() error {
	maps.DeleteFunc(r.term.behind, func(m gm.Member, _ bool) bool { return !r.recorded(m) })
	for m, v := range r.retrievals {
		if holds(r.a.View, m) {
			continue
		}
		delete(r.retrievals, m)
		if err := r.tellFinds(m, v); err != nil {
			return err
		}
	}
	return nil
}

// giveFound answers a Want, as a mirror. A copy that does not follow the stream gives nothing now, and offers what it
// holds after its next baseline.
func (r *Replica) giveFound(node string, incarnation uint64, m *syncMessage) {
	master := r.stream.master
	if r.role != Slave || master.Node != node || master.Incarnation != incarnation || m.epoch != r.stream.epoch || len(m.gone) == 0 {
		return
	}
	f := syncMessage{kind: syncFound, epoch: m.epoch, to: m.gone[len(m.gone)-1].Last}
	var entries []byte
	for e, err := range r.entries(m.gone) {
		if err != nil || !r.standing.Follows() {
			break // with an error, the store is closed
		}
		if f.count > 0 && r.limits.Hit("BatchBytes", len(entries) >= r.limits.BatchBytes) {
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

// takeFound stores a message of a Found at its old position, if it is still wanted. A full disk pauses the retrieval.
func (r *Replica) takeFound(v *retrieval, e *backingqueue.Entry) error {
	if v.paused || !r.meta.lost.wants(e.Seq) {
		return nil
	}
	_, err := r.q.Insert(r.stored(*e))
	switch {
	case errors.Is(err, backingqueue.ErrExists):
	case errors.Is(err, backingqueue.ErrFull):
		v.paused = true
	case err != nil:
		return r.failed("store a message that was lost", err)
	default:
		v.batch = extend(v.batch, e.Seq)
		size := len(e.Message.Body) + len(e.Message.Properties)
		v.unstored, v.fetched = v.unstored+size, v.fetched+uint64(size)
	}
	return nil
}

// endFound is called after the last message of a Found, which answers all positions up to to. It hands the stored messages to the
// queue process, and asks for the rest. When the retrieval has ended or is paused, it tells the mirrors what was found.
func (r *Replica) endFound(from gm.Member, v *retrieval, to uint64) error {
	v.asked = false
	if err := r.regainBatch(v); err != nil || r.role != Master {
		return err
	}
	if v.paused {
		return r.tellFinds(from, v)
	}
	r.term.syncSteps++
	v.rest = cut(v.rest, backingqueue.Range{Last: to})
	if len(v.rest)+len(v.later) == 0 {
		delete(r.retrievals, from)
		return r.tellFinds(from, v)
	}
	r.askBack(from, v)
	if v.paused {
		return r.tellFinds(from, v)
	}
	return nil
}

// regainBatch takes the messages of one Found off the account, and makes them ready. A large backlog thus serves its consumers
// while the rest is on its way, and no more of it waits in memory than the disk takes in one sync.
func (r *Replica) regainBatch(v *retrieval) error {
	batch := v.batch
	v.batch = nil
	if !r.meta.lost.regain(batch) {
		return nil
	}
	v.got = backingqueue.Union(v.got, batch)
	if err := r.saveMeta(); err != nil {
		return err
	}
	if r.limits.Hit("UnstoredBytes", v.unstored >= r.limits.UnstoredBytes) {
		v.unstored, v.storing = 0, r.q.Last()
		r.q.Sync()
	} else {
		r.q.SyncSoon()
	}
	r.term.events.Restored(batch)
	return nil
}

// findsUntold tells whether this master holds found messages of which its mirrors know nothing. No mirror may be told
// meanwhile that it is like the master.
func (r *Replica) findsUntold() bool {
	for _, v := range r.retrievals {
		if len(v.got) > 0 {
			return true
		}
	}
	return false
}

// tellFinds announces the lost messages that have come back from one mirror. It has all other mirrors synchronised again, since
// they lack those messages.
func (r *Replica) tellFinds(from gm.Member, v *retrieval) error {
	got := v.got
	v.got = nil
	if len(got) == 0 || r.role != Master {
		return nil
	}
	r.term.lossUntold = true
	if err := r.tellLoss(); err != nil { // at once, so that the giver counts as synchronised only when this disk has the messages
		return err
	}
	r.env.Report(r.event(Found, from, positionsIn(got), ""))
	for _, m := range r.a.View.Members {
		switch {
		case m == r.self || m == from:
		case r.recorded(m):
			r.proposeBehind(m)
		default:
			r.beginAnew(m)
		}
	}
	return nil
}

// proposeBehind proposes MirrorUnsynchronised for a mirror that lacks messages which this master has got back. Until the record
// has changed, no planned move goes to that mirror, and a proposal that fails is repeated.
func (r *Replica) proposeBehind(m gm.Member) {
	if r.term.behind == nil {
		r.term.behind = map[gm.Member]bool{}
	}
	r.term.behind[m] = true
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
