package mirror

import (
	"bytes"

	"warren/dataplane/storage/backingqueue"
)

// This file has the master's side of a synchronisation's data transfer. The mirror sends offers, which list the positions that it holds.
// The master walks through its own messages, compares them with the offers, and sends the difference. The run's cursor is how far the walk
// has come. The walk ends at the baseline, from which the mirror has received everything through the ring. The run's verdict is the Gate's
// answer for the next batch.

// walk does the next step of one mirror's synchronisation. It does nothing while no offer is left, or too much is in flight to the mirror.
// Only sending needs the permission of the node's scheduler (Gate), so a mirror that lacks nothing never waits for other queues.
func (r *Replica) walk(run *syncRun) (more bool, err error) {
	if run.finished || len(run.offers) == 0 || run.full(r.limits) {
		return false, nil
	}
	w := window{r: r, run: run, to: run.offers[0].to}
	if err := w.fill(); err != nil {
		return false, err
	}
	if err := r.broadcastDelivered(w.delivered); err != nil {
		return false, err
	}
	gone, err := w.gone()
	if err != nil {
		return false, err
	}
	run.cursor = max(w.to, run.cursor)
	for len(run.offers) > 0 && run.offers[0].to <= run.cursor {
		run.offers = run.offers[1:]
	}
	run.finished = run.cursor >= run.baseline
	if run.finished || run.verdict == AwaitTurn { // the read-ahead buffer is not needed while other transfers come first
		run.reader.Release()
	}
	if w.count == 0 && len(gone) == 0 && !run.finished {
		return run.verdict == Proceed, nil
	}
	if len(w.entries) < cap(w.entries)/2 { // many small batches must not occupy a whole buffer each
		buffer := w.entries
		w.entries = bytes.Clone(buffer)
		r.gate.Recycle(buffer)
	}
	run.sending(w.batch)
	head := syncMessage{kind: syncBatch, epoch: r.term.Epoch, id: run.id, number: run.sent, to: min(run.cursor, run.baseline), gone: gone, count: w.count}
	if !r.env.SendSync(run.mirror, head.encode(), w.entries) {
		return false, r.postponeRun(run, "nothing can be sent to it", retryTicks)
	}
	return true, nil
}

// window is one step of a walk: the positions from the run's cursor on, below to.
type window struct {
	r   *Replica
	run *syncRun
	to  uint64
	batch
	count    int  // number of messages in the batch
	admitted bool // the gate has allowed the batch to be read
	// delivered are the messages that are marked as delivered, and that the mirror holds already. It may have been away when they were
	// marked.
	delivered []backingqueue.Range
}

// fill walks the master's messages in the window, and encodes those that the mirror lacks. It also collects the delivery marks of
// the others. If the batch becomes full first, or has to wait, w.to is lowered to where the walk has stopped.
func (w *window) fill() error {
	r, run := w.r, w.run
	run.verdict = Proceed
	walked := 0
	for seq, ok := r.q.Next(run.cursor); ok && seq < w.to; seq, ok = r.q.Next(seq + 1) {
		walked++
		passed := !w.full(walked) // passed: the walk gets beyond seq in this window
		switch {
		case !passed:
		case !run.offers[0].held.Contains(seq):
			var err error
			if passed, err = w.add(seq); err != nil {
				return err
			}
		case r.q.Delivered(seq):
			w.delivered = extend(w.delivered, seq)
		}
		if !passed {
			w.to = seq
			break
		}
		run.progress.Done++
	}
	return nil
}

// add encodes a message into the batch, unless the disk has lost it. It reports false if the message has to wait for a later batch.
// A large message has a batch to itself, so that the gate knows its size before it is read.
func (w *window) add(seq uint64) (passed bool, err error) {
	r, run := w.r, w.run
	most := int64(r.limits.BatchBytes)
	if !w.admitted {
		size := r.q.BodySize(seq)
		expected := min(most, int64(min(r.estimateRemaining(run), w.mostMessages()))*int64(r.averageSize()))
		run.verdict = r.gate.Admit(r.transferOf(run), int(max(size, expected)))
		if run.verdict != Proceed {
			return false, nil
		}
		w.admitted, w.large, most = true, size > most, max(most, size)
	}
	e, beyond, held, err := run.reader.GetWithin(seq, most)
	if err != nil {
		return true, r.handleReadError(err)
	}
	// A message that is gone is passed. One that is too large for this batch (beyond) waits for the next.
	if !held || beyond > 0 {
		return !held, nil
	}
	if w.entries == nil && !w.large {
		w.entries = r.gate.Buffer()
	}
	before := len(w.entries)
	w.entries = appendEntry(w.entries, &e)
	w.count++
	run.progress.Sent++
	run.progress.Bytes += uint64(len(w.entries) - before)
	return true, nil
}

// full reports whether the window must end, after that many messages were looked at. Limits.NoteReached returns its condition, and reports the
// limit's name if the condition holds.
func (w *window) full(walked int) bool {
	l := w.r.limits
	if l.NoteReached("WalkMessages", walked > l.WalkMessages) || l.NoteReached("BatchBytes", len(w.entries) >= l.BatchBytes) {
		return true
	}
	full := w.count >= w.mostMessages()
	l.NoteReached("BatchMessages", full && w.r.assignment.Sync.Batch <= 1)
	return full
}

// mostMessages is the limit on the number of messages in a batch: the batch size that is set for the queue, or else the node's default.
func (w *window) mostMessages() int {
	if batch := w.r.assignment.Sync.Batch; batch > 1 {
		return batch
	}
	return w.r.limits.BatchMessages
}

// gone finds the positions in the window that the mirror holds and the master does not. It returns those that were removed in the
// mirror's absence, and asks the mirror for those that the master has lost.
func (w *window) gone() (removed []backingqueue.Range, err error) {
	r, run := w.r, w.run
	var absent []backingqueue.Range
	it := run.offers[0].held.Iterator()
	it.AdvanceIfNeeded(run.cursor)
	for it.HasNext() && it.PeekNext() < min(w.to, run.baseline) {
		run.uncompared--
		if seq := it.Next(); !r.q.Has(seq) {
			absent = extend(absent, seq)
		}
	}
	removed, wanted, err := r.splitAbsent(absent)
	if err != nil {
		return nil, err
	}
	run.progress.Discarded += uint64(positionsIn(removed))
	if len(wanted) > 0 {
		r.retrieve(run.mirror, wanted[0].First)
	}
	return removed, nil
}
