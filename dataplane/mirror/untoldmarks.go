package mirror

import "warren/dataplane/storage/backingqueue"

// unsentDeliveredMarks spans the positions whose "delivered" marks were not broadcast, because the ring was full. After a planned move the
// next master trusts its own marks, so it must be sent these before the move, or it would deliver those messages again without the
// redelivered flag.
type unsentDeliveredMarks struct{ first, last uint64 } // both are 0 if there are none

// include widens the span so that it covers the ranges.
func (u *unsentDeliveredMarks) include(rs []backingqueue.Range) {
	for _, r := range rs {
		if u.last == 0 || r.First < u.first {
			u.first = r.First
		}
		u.last = max(u.last, r.Last)
	}
}

// broadcastUnsentDeliveredMarks broadcasts the delivery marks of all messages in the span of unsent marks, and clears the span.
func (r *Replica) broadcastUnsentDeliveredMarks() error {
	span := r.term.untold
	r.term.untold = unsentDeliveredMarks{}
	var marked []backingqueue.Range
	for seq, held := r.q.Next(span.first); held && seq <= span.last; seq, held = r.q.Next(seq + 1) {
		switch last := len(marked) - 1; {
		case !r.q.Delivered(seq):
		case last >= 0 && marked[last].Last+1 == seq:
			marked[last].Last = seq
		default:
			marked = append(marked, backingqueue.Range{First: seq, Last: seq})
		}
	}
	return r.broadcastDelivered(marked)
}

// broadcastDelivered broadcasts delivery marks, in as many messages as they need.
func (r *Replica) broadcastDelivered(marked []backingqueue.Range) error {
	for len(marked) > 0 {
		part := r.limits.rangesInMessage(marked)
		marked = marked[len(part):]
		if err := r.broadcastControl(encodeDelivered(part)); err != nil {
			return err
		}
	}
	return nil
}
