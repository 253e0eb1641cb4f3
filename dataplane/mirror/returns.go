package mirror

import (
	"iter"
	"maps"
	"slices"

	"warren/dataplane/gm"
	"warren/dataplane/queue"
	"warren/metadata/base/clock"
)

// This file replicates the master's delivery counts and retry times (counts.go) to the mirrors. Most are sent lazily, but urgent ones go
// ahead of the master's next operation.

// urgent reports whether a count must be on every disk before the master's next operation, because that operation relies on it. That
// applies to two special values. A death mark (above queue.DeathMark) precedes the removal after which a node forgets its rejection of the
// message. The doubt line, which is stored at the unused position queue.DoubtMarkerPosition, precedes the delivery marks that it keeps from
// counting as attempts.
func (c returnCount) urgent() bool {
	return c.count > queue.DeathMark || c.seq == queue.DoubtMarkerPosition
}

// resend has all counts sent again, for a mirror that joins.
func (t *returns) resend() {
	if t.line > 0 { // the value at queue.DoubtMarkerPosition, which is kept outside the pages
		t.markUnsent(t.get(queue.DoubtMarkerPosition))
	}
	for c := range t.all() {
		t.markUnsent(c)
	}
}

// markUnsent notes that the mirrors must be sent a count that has just been set. marks lists the positions of unsent urgent counts. The
// other counts are kept in pages of pageSize positions, where untold flags an unsent count, and unsent lists its page.
func (t *returns) markUnsent(c returnCount) {
	if c.urgent() {
		t.marks = append(t.marks, c.seq)
		return
	}
	if t.unsent == nil {
		t.unsent = map[uint64]struct{}{}
	}
	page, i, _ := t.find(c.seq)
	page[i].untold, t.unsent[c.seq/pageSize] = true, struct{}{}
}

// broadcastUrgentCounts stores and broadcasts the new urgent counts, so that they are durable on all copies with whatever follows them.
func (r *Replica) broadcastUrgentCounts() error {
	t := &r.returns
	if len(t.marks) == 0 {
		return nil
	}
	slices.Sort(t.marks)
	var counts []returnCount
	for _, seq := range t.marks {
		if c := t.get(seq); c.urgent() {
			counts = append(counts, c)
		}
	}
	t.marks = nil
	if err := r.storeReturns(); err != nil || r.ring == nil {
		return err
	}
	r.limits.NoteReached("CountsPerMessage", len(counts) > r.limits.CountsPerMessage)
	for part := range slices.Chunk(counts, r.limits.CountsPerMessage) {
		// needSoon means that the counts must become durable, but that no client waits for that.
		if err := r.broadcastApplied(gm.Barrier, encodeReturns(part), needSoon); err != nil {
			return err
		}
	}
	return nil
}

// take collects the unsent counts of the pages with the given numbers, as many as fit into one ring message, and marks them as
// sent. left are the pages that did not fit.
func (t *returns) take(numbers []uint64, l *Limits) (counts []returnCount, left []uint64) {
	for ; len(numbers) > 0; numbers = numbers[1:] {
		if len(counts) > 0 && l.NoteReached("CountsPerMessage", len(counts)+pageSize > l.CountsPerMessage) {
			break
		}
		page := t.pages[numbers[0]]
		for i := range page {
			if page[i].untold {
				counts, page[i].untold = append(counts, page[i].on(numbers[0])), false
			}
		}
		delete(t.unsent, numbers[0])
	}
	return counts, numbers
}

// applyCounts applies counts from the master. Urgent counts are written at once and must become durable; others are written at the
// next Flush.
func (r *Replica) applyCounts(counts []returnCount) (durabilityNeed, error) {
	for _, c := range counts {
		r.returns.set(c)
	}
	if !slices.ContainsFunc(counts, returnCount.urgent) {
		return needNothing, nil
	}
	return needSoon, r.storeReturns()
}

// broadcastCounts broadcasts the counts that have changed. While the ring is full, those that are not urgent wait for a later Flush.
// With lastChance, which a planned move sets, they go into the outbox instead.
func (r *Replica) broadcastCounts(lastChance bool) error {
	t := &r.returns
	if r.role != Master {
		return nil
	}
	// The outbox holds the broadcasts for which the ring has no room yet.
	waits := func() bool { return len(r.term.outbox) > 0 && !lastChance }
	if err := r.broadcastUrgentCounts(); err != nil || len(t.unsent) == 0 || waits() {
		return err
	}
	for numbers := slices.Sorted(maps.Keys(t.unsent)); len(numbers) > 0; {
		var counts []returnCount
		counts, numbers = t.take(numbers, r.limits)
		if len(counts) == 0 {
			break
		}
		if err := r.broadcastControl(encodeReturns(counts)); err != nil || waits() {
			return err
		}
	}
	t.unsent = nil // dropped, because a map that was once large stays slow to iterate over
	return nil
}

// IsMarkedDelivered implements queue.Backing.
func (b backing) IsMarkedDelivered(seq uint64) bool { return b.r.q.Delivered(seq) }

// Returns implements queue.Backing.
func (b backing) Returns(seq uint64) int { return b.r.returns.get(seq).count }

// SetReturns implements queue.Backing.
func (b backing) SetReturns(seq uint64, count int) { b.change(returnCount{seq: seq, count: count}) }

// RetryTime implements queue.Backing.
func (b backing) RetryTime(seq uint64) clock.Even { return b.r.returns.get(seq).due }

// SetRetryTime implements queue.Backing.
func (b backing) SetRetryTime(seq uint64, due clock.Even) {
	b.change(returnCount{seq, b.Returns(seq), due})
}

// change sets a count, and has it sent to the mirrors.
func (b backing) change(c returnCount) {
	b.r.returns.set(c)
	b.r.returns.markUnsent(c)
}

// RetryTimes implements queue.Backing.
func (b backing) RetryTimes() iter.Seq2[uint64, clock.Even] {
	return func(yield func(uint64, clock.Even) bool) {
		for c := range b.r.returns.all() {
			if c.due != 0 && !yield(c.seq, c.due) {
				return
			}
		}
	}
}
