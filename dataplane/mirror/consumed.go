package mirror

import "warren/dataplane/queue"

// Under the policy confirm-when: stored-or-consumed, a publish is also confirmed when a consumer has acknowledged its message, because a
// processed message needs no disk (mirroring.md, Confirms). The message is still broadcast and written, and its publish stays in
// term.pending until it is stable. A second cursor runs ahead in that list. The cursor stops at the first publish that is neither consumed
// nor stable, so a confirm still covers all earlier publishes of its origin. It also stops at a limit, so that slow disks still slow the
// publishers.

// earlyConfirms is the cursor: the first count entries of term.pending are confirmed already, and their bodies have so many bytes.
type earlyConfirms struct{ count, bytes int }

// drop moves the cursor back when entries leave the front of term.pending.
func (c *earlyConfirms) drop(entries []waiting) {
	for i := range min(c.count, len(entries)) {
		c.count--
		c.bytes -= entries[i].size
	}
}

// ConfirmConsumed implements queue.Backing.
func (b backing) ConfirmConsumed(seq uint64) {
	r := b.r
	if r.role != Master || !r.assignment.ConfirmConsumed {
		return
	}
	// The sender of a dead letter or a restored message relies on the origin's entry being on disk, so those wait for the disks.
	if w := r.pendingPublishAt(seq); w != nil && w.origin != nil && !queue.IsLetter(w.origin.ID) {
		w.consumed = true
	}
}

// pendingPublishAt returns the unconfirmed publish whose message has the position seq, or nil. New messages have consecutive positions, so
// the distance from the tail gives the entry's index. Repeats in the list have no position, and move the entry towards the front.
func (r *Replica) pendingPublishAt(seq uint64) *waiting {
	t := &r.term
	distance := r.next - seq
	if seq >= r.next || distance > uint64(len(t.pending)) {
		return nil
	}
	for i := len(t.pending) - int(distance); i >= t.early.count; i-- {
		switch w := &t.pending[i]; {
		case w.end == seq+1:
			return w
		case w.end != 0 && w.end <= seq:
			return nil
		}
	}
	return nil
}

// advanceEarlyConfirms moves the cursor over the publishes that can be confirmed ahead of the disks, and returns those publishes.
func (r *Replica) advanceEarlyConfirms() []waiting {
	t := &r.term
	first := t.early.count
	for r.assignment.ConfirmConsumed && t.early.count < len(t.pending) {
		w := &t.pending[t.early.count]
		if !w.consumed && !r.stable(w) {
			break
		}
		if r.limits.NoteReached("EarlyConfirms", t.early.count >= r.limits.EarlyConfirms) ||
			r.limits.NoteReached("EarlyConfirmBytes", t.early.bytes+w.size > r.limits.EarlyConfirmBytes) {
			break
		}
		t.early.count++
		t.early.bytes += w.size
	}
	return t.pending[first:t.early.count]
}
