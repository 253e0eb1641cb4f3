// Package transfer decides about messages that are moved from one broker to another: which deliveries to publish, what to acknowledge at
// the source and when, and when all is done. It is pure: package bridge reads, publishes and acknowledges.
package transfer

// Mode is when a message is acknowledged at its source.
type Mode uint8

const (
	// OnConfirm: when the destination has confirmed it. Nothing is lost; after a failure what was under way comes again.
	OnConfirm Mode = iota
	// OnPublish: when it was sent to the destination. What is under way during a failure may be lost.
	OnPublish
	// NoAck: when it is received.
	NoAck
)

// ModeOf is the mode that the setting ack-mode names.
func ModeOf(word string) Mode { return map[string]Mode{"on-publish": OnPublish, "no-ack": NoAck}[word] }

// Transfer is one run, from the opening of both ends to the loss of one. Messages of type M are published and acknowledged in the order in
// which they were delivered. What the destination refuses is kept and published again, unless the caller sets it aside.
type Transfer[M any] struct {
	mode   Mode
	window int
	left   int64         // messages that may still be taken; negative: no limit
	under  []*message[M] // taken, and not acknowledged
	next   int           // those before under[next] are safe or sent
	sent   []*message[M] // wait for the destination's answer
	// careful is for how many more confirms messages go one at a time: a full queue may refuse one and take the next.
	careful int
}

type message[M any] struct {
	tag     uint64
	content M
	safe    bool // it is not published any more
	aside   bool // it is not acknowledged in its turn, but handed back by TakeAside
	repeat  bool // it stands for no delivery; see Repeat
}

// New makes a run that moves so many messages, or with a negative limit goes on for ever. After a refusal, window messages go one at a time.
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
	if t.left == 0 { // its acknowledgement would include those that were not taken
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

// Left is how many messages may still be taken; negative: no limit.
func (t *Transfer[M]) Left() int64 { return t.left }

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

// Next returns what is to be published now, if anything is. With OnConfirm, Confirmed or Refused follows for each, in the same order.
func (t *Transfer[M]) Next() (content M, ok bool) {
	if _, ok := t.Peek(); !ok || t.careful > 0 && len(t.sent) > 0 {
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

// Awaited returns the oldest publish that the destination has not answered.
func (t *Transfer[M]) Awaited() M { return t.sent[0].content }

// Confirmed notes that the destination is responsible for the oldest publish that it had not answered, and returns that.
func (t *Transfer[M]) Confirmed() (content M) {
	content = t.sent[0].content
	*t.sent[0] = message[M]{tag: t.sent[0].tag, safe: true, repeat: t.sent[0].repeat}
	t.sent, t.careful = t.sent[1:], max(t.careful-1, 0)
	t.remove(0)
	return content
}

// SetAside notes that the destination has not taken that publish, and that later messages are to go on without it.
func (t *Transfer[M]) SetAside() {
	t.sent[0].safe, t.sent[0].aside = true, true
	t.sent, t.careful = t.sent[1:], max(t.careful-1, 0)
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

// Refused notes that the destination has not taken that publish, or will never say, and returns it.
func (t *Transfer[M]) Refused() (content M) {
	content = t.sent[0].content
	t.sent, t.next, t.careful = t.sent[1:], 0, len(t.sent)+t.window
	return content
}

// Acknowledge returns the delivery tag up to which the source may forget its messages, and how many more these are: at most most.
// It stops before a message that was set aside.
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

// UnderWay is how many messages were taken and are not acknowledged.
func (t *Transfer[M]) UnderWay() int { return len(t.under) }

// Done says whether the limit is reached and everything is acknowledged.
func (t *Transfer[M]) Done() bool { return t.left == 0 && len(t.under) == 0 }
