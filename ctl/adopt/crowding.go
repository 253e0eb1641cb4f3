package adopt

// An interrupted move copies some messages twice, and the copies count against a length limit. Warren exempts its mover from
// that limit, so the oldest messages are still there when they are counted, and the next publish drops them.

// narrowestWindow still moves a short queue within the time that clients may wait.
const narrowestWindow = 32

// sparingWindow is the largest window for a queue of count messages. It leaves room for the repeats of two interruptions.
func (t *tally) sparingWindow(count int) int {
	most := window
	for count <= cutMessages && most > narrowestWindow && t.wouldDrop(uint64(count+2*most)) {
		most = max(most/2, narrowestWindow)
	}
	return most
}

// crowds reports whether a destination that holds so many messages has more than the source had at first, and must drop its
// oldest for its length limit.
func (t *tally) crowds(held uint64, inWarren bool) bool {
	if held <= t.firstLength || t.taken.messages == 0 {
		return false
	}
	if !inWarren { // it has dropped them already, and is just full
		held++
	}
	q := t.queue
	q.Messages, q.Bytes, q.uncounted = t.taken.messages, max(t.taken.bytes, 1), false
	return q.wouldDrop(held)
}
