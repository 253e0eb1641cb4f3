package mirror

import (
	"errors"
	"iter"

	"warren/dataplane/mirror/internal/standing"
	"warren/dataplane/storage/backingqueue"
)

// This file decides which of its old messages a returning copy keeps. The copy deletes a message that may have been confirmed only if the
// queue is known to have removed it (mirroring.md, What a returning copy deletes). Otherwise the copy could destroy the last instance of a
// message that the master has lost. There are two steps:
//   - The copy keeps only the history that it shares with the master (keepSharedHistory), and quarantines other messages if the queue may
//     have lost them. For example, if an epoch ends at position 120 in the copy and at 100 in the master, the copy's messages from 100 on
//     were never part of the queue that went on.
//   - Within that history the master knows the position of every message that it has lost. It fetches those from the copy, and treats all
//     other messages that it lacks as removed (splitAbsent).
//
// A floor limits the shared history from below. It is left by the promotion of a copy that could not name its losses: below it, a message
// that the master lacks may have been either lost or removed.

// splitAbsent divides positions at which this master holds no message: removed are those that the queue is known to have removed,
// and wanted are those whose messages it has lost and wants back.
func (r *Replica) splitAbsent(absent []backingqueue.Range) (removed, wanted []backingqueue.Range, err error) {
	if len(absent) == 0 {
		return nil, nil, nil
	}
	// The store may drop a damaged message at any time, and reports that only afterwards.
	if err := r.DiskDamaged(); err != nil {
		return nil, nil, err
	}
	removed, wanted = r.meta.lost.sort(absent)
	return removed, wanted, nil
}

// sort divides absent positions into removed and wanted ones. l must already include all damage of the store.
func (l *lostMessages) sort(absent []backingqueue.Range) (removed, wanted []backingqueue.Range) {
	wanted = l.wanted.intersect(absent)
	return subtract(absent, wanted), wanted
}

// removedAllBelow reports whether the queue is known to have removed every message below a position.
func (r *Replica) removedAllBelow(end uint64) (bool, error) {
	if !drained(r.q.Stats(), end) {
		return false, nil
	}
	err := r.DiskDamaged() // the store may drop a damaged message at any time, and reports that only afterwards
	return err == nil && !r.meta.lost.wantsBelow(end), err
}

// drained reports whether a store holds nothing below a position.
func drained(st backingqueue.Stats, end uint64) bool { return st.Messages == 0 || st.FirstSeq >= end }

// sharedHistory returns the positions [lo, hi) at which this copy has the same history as the master that sent the Position operation p
// (mirroring.md, Delta). The range ends with the newest epoch that both know, at the earlier of its two ends. It begins at the floor of a
// loss that this copy has not seen, or else at 0.
func (r *Replica) sharedHistory(p *op) (lo, hi uint64) {
	// Foreign content is not known to be the queue's at all.
	if r.copyState.Content() == standing.Foreign {
		return 0, 0
	}
	hi = min(commonEnd(r.meta.epochs, r.next, p.epochs, p.seq), p.seq)
	// A floor that this copy has not seen was set in its absence (an epoch of 0 means that there is no floor). The copy's messages from
	// before that promotion cannot be judged, so the shared history begins with the floor's epoch, or the first later one in the master's
	// table. If the floor's own position is known and lower, the history begins there.
	if f := p.floor; f.epoch > 0 && f != r.meta.floor {
		lo = p.seq
		for _, e := range p.epochs {
			if e.epoch >= f.epoch {
				lo = e.first
				break
			}
		}
		if f.known {
			lo = min(lo, f.seq)
		}
	}
	return min(lo, hi), hi
}

// commonEnd returns the position up to which two epoch tables describe one history: the smaller end of the newest epoch that both
// contain, or 0 if they have none in common. nextA and nextB are where the tables' last epochs end.
func commonEnd(a []epochStart, nextA uint64, b []epochStart, nextB uint64) uint64 {
	end := func(es []epochStart, i int, next uint64) uint64 {
		if i+1 < len(es) {
			return es[i+1].first
		}
		return next
	}
	i, j := len(a)-1, len(b)-1
	for i >= 0 && j >= 0 {
		switch {
		case a[i] == b[j]:
			return min(end(a, i, nextA), end(b, j, nextB))
		case a[i].epoch > b[j].epoch:
			i--
		case a[i].epoch < b[j].epoch:
			j--
		default:
			i, j = i-1, j-1
		}
	}
	return 0
}

// isTruncated reports whether an epoch table has dropped its oldest entries (Limits.Epochs).
func isTruncated(epochs []epochStart) bool { return len(epochs) > 0 && epochs[0].first > 1 }

// wasSynchronised reports whether a copy that is about to rejoin was the master or a synchronised mirror in its last membership. While such
// a copy awaits a new baseline, its stored baseline is wholeHistory.
func (r *Replica) wasSynchronised() bool {
	return len(r.meta.epochs) > 0 && !r.meta.baselineKnown && r.meta.baseline == wholeHistory
}

// keepSharedHistory is called when a copy rejoins with the Position operation p, and returns how many messages the copy keeps. Of the history that
// it shares with the master, it keeps the messages that the master holds or has lost, and deletes the others, which the queue has removed.
func (r *Replica) keepSharedHistory(p *op, lines []originLine) (kept int, err error) {
	mine := r.allHeld()
	r.isReturningCopy = r.isReturningCopy || r.wasSynchronised() || len(mine) > 0
	if len(mine) == 0 {
		return 0, nil
	}
	lo, hi := r.sharedHistory(p)
	// theirs covers all of the master's messages. Unless exact is set, theirs also covers positions at which the master has none.
	theirs, exact := p.mayHold()
	needed := backingqueue.Union(theirs, p.lost.wanted.ranges())
	removed := subtract(intersect(mine, span(lo, hi)), needed)
	unshared := subtract(mine, span(lo, hi))
	if exact { // even below a floor, a message that the master holds or wants is kept
		unshared = subtract(unshared, intersect(needed, span(0, hi)))
	}
	if len(removed) > 0 {
		if err := r.dropRemoved(removed); err != nil {
			return 0, err
		}
	}
	if len(unshared) > 0 {
		err = r.removeUnshared(p, lines, unshared, hi)
	}
	return r.q.Stats().Messages, err
}

// removeUnshared removes from this copy the messages that lie outside the shared history. It quarantines them if the queue may have lost
// them or if the histories cannot be compared, and otherwise deletes them. common is where the common history ends.
func (r *Replica) removeUnshared(p *op, lines []originLine, unshared []backingqueue.Range, common uint64) error {
	unseenFloor := p.floor.epoch > 0 && p.floor != r.meta.floor
	forgotten := common == 0 && (isTruncated(p.epochs) || isTruncated(r.meta.epochs)) // a common epoch may have been dropped
	incomparable := forgotten || r.copyState.Content() == standing.Foreign
	// The queue may lack messages if some of its lost messages are still missing, if it has lost an unknown number (more), or if it has
	// continued after an outage without comparing this copy (Late.Concerns).
	mayLack := p.lost.missing() > 0 || p.lost.more || r.assignment.Late.Concerns(r.meta.lastEpoch())
	unseenLoss := r.assignment.LastLossEpoch > r.meta.lastEpoch()
	switch {
	// The queue has had a loss that this copy has not seen, by which it may lack confirmed messages at positions that it does not know.
	// giveBackLabel marks the messages to be given back to the queue.
	case unseenFloor, unseenLoss && !r.isUnconfirmedTail(common):
		return r.quarantine(unshared, r.giveBackLabel(WhyDiverged))
	case incomparable && mayLack:
		return r.quarantine(unshared, r.giveBackLabel(WhyDiverged))
	case incomparable:
		return r.quarantine(unshared, Quarantine{Why: WhyIncomparable})
	case unseenLoss:
		return r.quarantine(unshared, Quarantine{Why: WhyUnconfirmed})
	}
	if err := r.quarantineDivergedTail(unshared, common, lines); err != nil {
		return err
	}
	dropped, _, err := r.drop(unshared)
	if dropped > 0 {
		r.env.Report(r.event(Discarded, r.self, dropped, "content of an earlier membership; the master's content replaces it"))
	}
	return err
}

// isUnconfirmedTail reports whether this copy's messages from the position common on were never confirmed, although the queue has
// continued with a loss since. That is so if each promoted mirror was following its master, and nothing else casts doubt on the history.
func (r *Replica) isUnconfirmedTail(common uint64) bool {
	return common > 0 && r.assignment.LastGapEpoch <= r.meta.lastEpoch() && !r.isLate(common) && !r.outdated()
}

// quarantine sets the messages in the ranges aside, and removes them from this copy. If they are all that the copy holds, the store
// itself is set aside.
func (r *Replica) quarantine(rs []backingqueue.Range, label Quarantine) error {
	n := r.count(rs)
	if n == r.q.Stats().Messages {
		return r.setAside(n, label)
	}
	return r.setAsidePart(rs, n, label)
}

// setAsidePart quarantines the n messages in the ranges, and then removes them from this copy.
func (r *Replica) setAsidePart(rs []backingqueue.Range, n int, label Quarantine) error {
	label.Messages = n
	if err := r.env.SetAsidePart(label, r.entries(rs)); err != nil {
		return r.failed("set part of the content aside", err)
	}
	r.env.Report(r.event(SetAside, r.self, n, label.Why))
	_, _, err := r.drop(rs)
	return err
}

// entries yields the messages that this copy holds in the ranges. It skips damaged messages, which the store reports by itself
// (DiskDamaged), and ends after any other error.
func (r *Replica) entries(rs []backingqueue.Range) iter.Seq2[backingqueue.Entry, error] {
	return func(yield func(backingqueue.Entry, error) bool) {
		for _, g := range rs {
			for seq, ok := r.q.Next(g.First); ok && seq <= g.Last; seq, ok = r.q.Next(seq + 1) {
				e, held, err := r.q.Get(seq)
				readFailed := err != nil && !errors.Is(err, backingqueue.ErrDamaged)
				if held || readFailed {
					if !yield(e, err) || err != nil {
						return
					}
				}
			}
		}
	}
}
