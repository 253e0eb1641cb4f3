package mirror

import (
	"errors"
	"maps"
	"math"

	"warren/dataplane/backingqueue"
	"warren/dataplane/gm"
	"warren/dataplane/message/wire"
	"warren/metadata/state"
)

// A master may lack messages that are not known to have been removed: a disk lost them when no other copy was there (lostMessages.wanted).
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
	batch  []backingqueue.Range // what was stored of the Found that is being read
	got    []backingqueue.Range // what has come, and the queue and the other mirrors do not know of yet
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

// askAll asks every mirror for messages that this master lacks, as far as no offer will name them.
func (r *Replica) askAll(lost []backingqueue.Range) {
	if len(lost) == 0 || r.role != Master {
		return
	}
	allGive := r.cfg.Pages != nil && r.cfg.Pages() // no node is of a version that does not know Want
	for _, m := range r.a.View.Members {
		j, joins := r.joiners[m]
		switch {
		case m == r.self:
		case j.gives, allGive && r.recorded(m):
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

// askBack sends the next Want, if the mirror can be asked now.
func (r *Replica) askBack(m gm.Member, v *retrieval) {
	if v.asked || v.paused || v.after > r.term.persisted {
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

// pauseRetrievals is for a link that has ended. What has come over it is passed on, and the rest is asked for again.
func (r *Replica) pauseRetrievals(node string, incarnation uint64) error {
	for m, v := range r.retrievals {
		if m.Node == node && m.Incarnation == incarnation {
			v.asked, v.paused = false, true
			return r.tellFinds(m, v)
		}
	}
	return nil
}

// reviewRetrievals follows a change of the queue's record.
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

// giver is the mirror that a Found comes from, if it was asked.
func (r *Replica) giver(node string, incarnation uint64, m *syncMessage) (gm.Member, *retrieval) {
	for g, v := range r.retrievals {
		if g.Node == node && g.Incarnation == incarnation && v.asked && m.epoch == r.term.Epoch && r.role == Master {
			return g, v
		}
	}
	return gm.Member{}, nil
}

// takeFound puts one message back in its place.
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
	}
	return nil
}

// endFound notes that the mirror has answered up to a position, and asks for the rest, if there is any.
func (r *Replica) endFound(from gm.Member, v *retrieval, to uint64) error {
	v.asked = false
	r.meta.lost.regain(v.batch)
	v.got, v.batch = backingqueue.Union(v.got, v.batch), nil
	if v.paused {
		return r.tellFinds(from, v)
	}
	r.term.syncSteps++
	v.rest = intersect(v.rest, []backingqueue.Range{{First: to + 1, Last: math.MaxUint64}})
	if len(v.rest)+len(v.later) == 0 {
		delete(r.retrievals, from)
	} else {
		r.askBack(from, v)
	}
	if v.asked {
		return nil
	}
	return r.tellFinds(from, v)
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

// tellFinds tells the other mirrors and the queue of what has come from one mirror.
func (r *Replica) tellFinds(from gm.Member, v *retrieval) error {
	got := v.got
	v.got = nil
	if len(got) == 0 || r.role != Master {
		return nil
	}
	r.term.lossUntold = true
	if err := r.saveMeta(); err != nil {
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
	for _, g := range r.held(got) {
		for seq := g.First; seq <= g.Last; seq++ {
			r.term.events.Restored(seq)
		}
	}
	return nil
}

// proposeBehind has the record stop counting a mirror as synchronised. A proposal that fails is made again.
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
	return wire.AppendUint(b, m.to)
}
