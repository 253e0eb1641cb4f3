package backup

import "fmt"

// movedOffsets is the warning for a stream whose restored messages get new offsets. They keep the offsets of the backup only if the stream
// has not yet used those for other messages.

const movedOffsets = "an offset that a reader or a shovel has stored means another message now"

// foreseeOffsets warns of the streams that have already used the offset of the next message to be restored, so that the
// backup's messages get other offsets.
func (r *restoreJob) foreseeOffsets() {
	for _, q := range r.queues.active() {
		remaining := q.remaining()
		if !isStream(q.source.Type) || remaining == 0 {
			continue
		}
		// earlier.Next is the offset that the stream gives its next message, and kept is how many of the backup's messages an earlier
		// attempt has restored for good.
		if q.earlier.Next > q.positionAfter(q.kept()) {
			r.warnOnce(fmt.Sprintf("%s has passed the offsets of the backup, so %d messages come at new offsets, and %s "+
				"(to keep the offsets, use --queue with --to-queue, or delete the stream first)", q.Name, remaining, movedOffsets))
		}
	}
}

// positionAfter is the position in the backup of the message that follows the first n, or 0.
func (q *destination) positionAfter(n uint64) uint64 {
	for _, b := range q.source.Blocks {
		for _, run := range b.Positions {
			if n <= run.Last-run.First {
				return run.First + n
			}
			n -= run.Last - run.First + 1
		}
	}
	return 0
}

// noteOffsets reports a stream whose newest restored message has a higher offset than in the backup. q.newest is that message's offset in
// the stream, and q.number its number among the restored messages, counted from 1.
func (r *restoreJob) noteOffsets(q *destination) {
	if !isStream(q.source.Type) || q.newest == 0 || q.number == 0 {
		return
	}
	if saved := q.positionAfter(q.number - 1); q.newest > saved {
		r.note("%s has messages of the backup at new offsets, the newest one %d higher, so %s",
			q.Name, q.newest-saved, movedOffsets)
	}
}
