package adopt

// An interrupted move copies its messages in flight twice, and the duplicates count against the destination's length limit. Warren exempts
// its mover from that limit, so the oldest messages are still there when they are counted, and the next publish drops them. For example, a
// queue with max-length 100 and 90 messages arrives with 122 if 32 were copied twice, and then loses its oldest ones. This file keeps the
// window of messages in flight small for such queues, and detects the overflow.

// narrowestWindow is the smallest window used. It still moves a short queue within the time that clients may wait.
const narrowestWindow = 32

// windowWithinLimit returns the largest window for a queue of count messages that leaves room under the length limit for the duplicates of two
// interruptions.
func (t *tally) windowWithinLimit(count int) int {
	most := window
	for count <= cutMessages && most > narrowestWindow && t.wouldDrop(uint64(count+2*most)) {
		most = max(most/2, narrowestWindow)
	}
	return most
}

// outgrowsLimit reports whether a destination queue with held messages is longer than the source was at first, and must drop its oldest messages
// because of its length limit.
func (t *tally) outgrowsLimit(held uint64, inWarren bool) bool {
	if held <= t.firstLength || t.readFromSource.messages == 0 {
		return false
	}
	if !inWarren { // RabbitMQ has dropped the excess already, so the queue is exactly full
		held++
	}
	q := t.queue
	q.Messages, q.Bytes, q.uncounted = t.readFromSource.messages, max(t.readFromSource.bytes, 1), false
	return q.wouldDrop(held)
}
