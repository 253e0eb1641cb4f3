package mirror

import (
	"errors"
	"fmt"
	"slices"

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

// retrieval is what a master gets from one mirror.
type retrieval struct {
	rest  []backingqueue.Range // that was not answered yet, ascending
	later []backingqueue.Range // what was noted while a Want was under way
	asked bool
	got   []uint64
}

// retrieve notes that a mirror has a wanted message.
func (r *Replica) retrieve(m gm.Member, seq uint64) {
	if r.retrievals == nil {
		r.retrievals = map[gm.Member]*retrieval{}
	}
	v := r.retrievals[m]
	if v == nil {
		v = &retrieval{}
		r.retrievals[m] = v
	}
	to := &v.rest
	if v.asked {
		to = &v.later
	}
	if n := len(*to); n > 0 && (*to)[n-1].Last+1 == seq {
		(*to)[n-1].Last = seq
		return
	}
	*to = append(*to, backingqueue.Range{First: seq, Last: seq})
}

// askAll asks the mirrors that were compared with this master, but do not count as synchronised yet, for messages that the disk has lost
// since.
func (r *Replica) askAll(lost []backingqueue.Range) {
	for m, j := range r.joiners {
		if !j.gives {
			continue
		}
		for _, g := range lost {
			for seq := g.First; seq <= g.Last; seq++ {
				r.retrieve(m, seq)
			}
		}
		r.askBack(m)
	}
}

// askBack asks a mirror for what retrieve noted.
func (r *Replica) askBack(m gm.Member) {
	v := r.retrievals[m]
	if v == nil || v.asked {
		return
	}
	// A position is noted when its loss is found, and again when the mirror offers it. An answer that ended between the two would be
	// asked for without end.
	v.asked, v.rest = true, backingqueue.Union(v.rest)
	w := syncMessage{kind: syncWant, epoch: r.term.Epoch, gone: r.limits.rangesInMessage(v.rest)}
	if !r.env.SendSync(m, w.encode(), nil) {
		delete(r.retrievals, m) // it offers them again when it is back
	}
}

// endRetrievals ends those from mirrors that will not answer.
func (r *Replica) endRetrievals(gone func(gm.Member) bool) error {
	for m, v := range r.retrievals {
		if !gone(m) {
			continue
		}
		if err := r.endRetrieval(m, v); err != nil {
			return err
		}
	}
	return nil
}

// giveFound answers a Want, as a mirror.
func (r *Replica) giveFound(node string, incarnation uint64, m *syncMessage) {
	master := r.stream.master
	if r.role != Slave || master.Node != node || master.Incarnation != incarnation || m.epoch != r.stream.epoch || len(m.gone) == 0 {
		return
	}
	f := syncMessage{kind: syncFound, epoch: m.epoch, to: m.gone[len(m.gone)-1].Last}
	var entries []byte
	for e, err := range r.entries(m.gone) {
		if err != nil {
			break // the store is closed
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
		if g.Node == node && g.Incarnation == incarnation && m.epoch == r.term.Epoch && r.role == Master {
			return g, v
		}
	}
	return gm.Member{}, nil
}

// takeFound puts one message back in its place.
func (r *Replica) takeFound(v *retrieval, e *backingqueue.Entry) error {
	if !r.meta.lost.wants(e.Seq) {
		return nil
	}
	if _, err := r.q.Insert(r.stored(*e)); errors.Is(err, backingqueue.ErrExists) {
		return nil
	} else if err != nil {
		return r.failed("store a message that was lost", err)
	}
	r.meta.lost.unwant(e.Seq)
	r.meta.lost.found++
	v.got = append(v.got, e.Seq)
	return nil
}

// endFound asks for the rest, if there is any.
func (r *Replica) endFound(from gm.Member, v *retrieval, to uint64) error {
	v.asked = false
	for len(v.rest) > 0 && v.rest[0].Last <= to {
		v.rest = v.rest[1:]
	}
	if len(v.rest) > 0 {
		v.rest[0].First = max(v.rest[0].First, to+1)
		r.askBack(from)
	} else if len(v.later) > 0 {
		v.rest, v.later = v.later, nil
		r.askBack(from)
	}
	if v.asked && r.retrievals[from] == v {
		return nil
	}
	return r.endRetrieval(from, v)
}

// endRetrieval tells the other mirrors and the queue of what has come, also if the rest cannot come now.
func (r *Replica) endRetrieval(from gm.Member, v *retrieval) error {
	delete(r.retrievals, from)
	if len(v.got) == 0 || r.role != Master {
		return nil
	}
	if err := r.saveMeta(); err != nil {
		return err
	}
	r.env.Report(r.event(Found, from, len(v.got), ""))
	for _, m := range slices.Clone(r.a.View.Members) {
		switch {
		case m == r.self || m == from:
		case r.recorded(m):
			r.env.Propose(&state.MirrorUnsynchronised{
				Queue: uint64(r.cfg.Queue), Node: m.Node, Incarnation: m.Incarnation, JoinIndex: m.JoinIndex,
				Reason: fmt.Sprintf("the master has recovered %d lost messages", len(v.got)),
			})
		default:
			r.beginAnew(m)
		}
	}
	for _, seq := range v.got {
		r.term.events.Restored(seq)
	}
	return nil
}

// encodeRetrieval adds the fields of Want and Found.
func (m *syncMessage) encodeRetrieval(b []byte) []byte {
	if m.kind == syncWant {
		return appendRanges(b, m.gone)
	}
	return wire.AppendUint(b, m.to)
}
