package stomp

import "sync"

// A subscription with ack:auto sends no ACK, so its message leaves the queue when the message is reported as written. When a connection
// ends, each such message must be either both written and reported, or neither. Otherwise the client would get it twice, or not at all.

// unreportedMessages counts the messages that the writer has started to send, and has not yet reported to the channel. The report reopens their
// consumers' windows, and acknowledges those with ack:auto. The writer reports after each write. When the connection ends in an orderly
// way, the reader reports the rest before it closes the channel, which requeues all other messages.
type unreportedMessages struct {
	mu      sync.Mutex
	runs    []run
	stopped bool // the channel is about to close
	// skipping is set once a message was skipped so that it stays in its queue. No later message may be written, because a report only
	// counts messages, in their order.
	skipping bool
}

// run counts successive messages for one subscription.
type run struct {
	to       *subscription
	messages int
	bytes    int64
}

// begin counts a message and returns true, unless the connection is ending and the message is to stay in its queue. The message of a
// private subscription need not stay, because that queue is deleted with the subscription.
func (b *unreportedMessages) begin(it *item) (send bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.skipping = b.skipping || (b.stopped && !it.to.private)
	if b.skipping {
		return false
	}
	if len(b.runs) == 0 || b.runs[len(b.runs)-1].to != it.to {
		b.runs = append(b.runs, run{to: it.to})
	}
	last := &b.runs[len(b.runs)-1]
	last.messages++
	last.bytes += int64(len(it.message.Body))
	return true
}

// stop records that the channel is about to close.
func (b *unreportedMessages) stop() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stopped = true
}

// report passes the counted messages to the channel's Drained.
func (b *unreportedMessages) report(c *conn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, r := range b.runs {
		c.channel.Drained(r.to.tag, r.messages, r.bytes)
	}
	clear(b.runs)
	b.runs = b.runs[:0]
}
