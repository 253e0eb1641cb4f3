// Package transfer tracks the messages that are being moved from one broker to another. It decides which delivery to publish next, what to
// acknowledge at the source and when, and when the transfer is done. It is pure: package bridge reads, publishes and acknowledges.
package transfer

// Mode is when a message is acknowledged at its source.
type Mode uint8

const (
	// OnConfirm acknowledges a message when the destination has confirmed it. Nothing is lost, but messages in flight during a failure are
	// delivered again.
	OnConfirm Mode = iota
	// OnPublish acknowledges a message when it has been sent to the destination. Messages in flight during a failure may be lost.
	OnPublish
	// NoAck acknowledges a message when it is received.
	NoAck
)

// ModeOf is the mode that the setting ack-mode names.
func ModeOf(word string) Mode { return map[string]Mode{"on-publish": OnPublish, "no-ack": NoAck}[word] }

// Transfer is the state of one run, which lasts from the opening of both ends to the loss of one. Messages of type M are published and
// acknowledged in the order in which they were delivered. A message that the destination refuses is published again, unless the caller sets
// it aside.
type Transfer[M any] struct {
	mode   Mode
	window int
	left   int64         // messages that may still be taken; negative: no limit
	under  []*message[M] // the messages that are taken and not acknowledged
	next   int           // the messages before under[next] need no publish at present
	sent   []*message[M] // the publishes that await the destination's answer
	// oneByOne is the number of confirms for which messages are still published one at a time. That keeps the order after a refusal, since a
	// full queue may refuse one message and accept the next.
	oneByOne int
}

type message[M any] struct {
	tag     uint64
	content M
	safe    bool // it needs no further publish
	aside   bool // it is not acknowledged in its turn, but handed back by TakeAside
	repeat  bool // it stands for no delivery; see Repeat
}

// New makes a transfer that moves limit messages, or runs for ever if limit is negative. After a refusal, the next window messages are
// published one at a time.
func New[M any](mode Mode, limit int64, window int) *Transfer[M] {
	return &Transfer[M]{mode: mode, left: limit, window: window}
}

// Take adds the next delivery, unless the limit is reached.
func (t *Transfer[M]) Take(tag uint64, content M) {
	if t.left == 0 {
		return
	}
	if t.left > 0 {
		t.left--
	}
	t.under = append(t.under, &message[M]{tag: tag, content: content})
}

// Skip is Take for a delivery that is acknowledged in its turn, and not published.
func (t *Transfer[M]) Skip(tag uint64) {
	if t.left == 0 { // its acknowledgement would include deliveries that were not taken
		return
	}
	var none M
	t.Take(tag, none)
	t.under[len(t.under)-1].safe = true
}

// Repeat adds a message that was set aside, to be published again. It does not count towards the limit, and is not acknowledged: it
// leaves the transfer when Confirmed is called for it.
func (t *Transfer[M]) Repeat(content M) {
	t.under = append(t.under, &message[M]{content: content, repeat: true})
}

// Remaining is how many messages may still be taken; negative: no limit.
func (t *Transfer[M]) Remaining() int64 { return t.left }

// Unanswered is how many publishes wait for Confirmed or Refused.
func (t *Transfer[M]) Unanswered() int { return len(t.sent) }

// Peek returns the message that is to be published next, if there is one.
func (t *Transfer[M]) Peek() (content M, ok bool) {
	for t.next < len(t.under) && t.under[t.next].safe {
		t.next++
	}
	if t.next == len(t.under) {
		return content, false
	}
	return t.under[t.next].content, true
}

// Next returns the message to publish now, if there is one. With OnConfirm, the caller must later call Confirmed, Refused or SetAside for
// each, in the same order.
func (t *Transfer[M]) Next() (content M, ok bool) {
	if _, ok := t.Peek(); !ok || t.oneByOne > 0 && len(t.sent) > 0 {
		return content, false
	}
	m := t.under[t.next]
	t.next++
	m.safe = t.mode != OnConfirm
	if !m.safe {
		t.sent = append(t.sent, m)
	}
	return m.content, true
}

// OldestUnanswered returns the oldest publish that the destination has not answered.
func (t *Transfer[M]) OldestUnanswered() M { return t.sent[0].content }

// Confirmed records that the destination has confirmed the oldest unanswered publish, and returns its message.
func (t *Transfer[M]) Confirmed() (content M) {
	content = t.sent[0].content
	*t.sent[0] = message[M]{tag: t.sent[0].tag, safe: true, repeat: t.sent[0].repeat}
	t.sent, t.oneByOne = t.sent[1:], max(t.oneByOne-1, 0)
	t.remove(0)
	return content
}

// SetAside records that the destination has not accepted the oldest unanswered publish, and that later messages are to go on without it.
func (t *Transfer[M]) SetAside() {
	t.sent[0].safe, t.sent[0].aside = true, true
	t.sent, t.oneByOne = t.sent[1:], max(t.oneByOne-1, 0)
}

// TakeAside removes and returns the oldest message if that was set aside. From then on, an acknowledgement of several deliveries
// would include it.
func (t *Transfer[M]) TakeAside() (tag uint64, content M, ok bool) {
	if len(t.under) == 0 || !t.under[0].aside {
		return 0, content, false
	}
	m := t.under[0]
	t.remove(1)
	return m.tag, m.content, true
}

// remove forgets the n oldest messages, and the answered repeats that follow them.
func (t *Transfer[M]) remove(n int) {
	for n < len(t.under) && t.under[n].repeat && t.under[n].safe {
		n++
	}
	clear(t.under[:n])
	t.under, t.next = t.under[n:], max(t.next-n, 0)
}

// Refused records that the destination has refused the oldest unanswered publish, or will never answer it. It returns the message, which
// will be published again.
func (t *Transfer[M]) Refused() (content M) {
	content = t.sent[0].content
	// Next searches again from the oldest message, because the refused one is not safe. The publishes in flight and a further window of
	// them must be answered before several are sent at once again.
	t.sent, t.next, t.oneByOne = t.sent[1:], 0, len(t.sent)+t.window
	return content
}

// Acknowledge removes up to most messages that are ready for their acknowledgement. It returns the delivery tag of the last one, and their
// number. It stops before a message that was set aside.
func (t *Transfer[M]) Acknowledge(most int) (tag uint64, n int) {
	for n < min(most, len(t.under)) && t.under[n].safe && !t.under[n].aside && !t.under[n].repeat {
		tag = t.under[n].tag
		n++
	}
	t.remove(n)
	return tag, n
}

// Acknowledgeable says whether Acknowledge or TakeAside has anything to return.
func (t *Transfer[M]) Acknowledgeable() bool { return len(t.under) > 0 && t.under[0].safe }

// InFlight is how many messages were taken and are not acknowledged.
func (t *Transfer[M]) InFlight() int { return len(t.under) }

// Done says whether the limit is reached and everything is acknowledged.
func (t *Transfer[M]) Done() bool { return t.left == 0 && len(t.under) == 0 }
