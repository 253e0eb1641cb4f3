package gm

// entry is a message in the log. It is in two linked lists: the whole log in the order of arrival, which keeps causal order (I3) when
// messages are resent (R7), and its sender's messages in the order of their numbers.
type entry struct {
	s          *sender
	num        uint64
	pos        uint64 // grows along the log
	class      Class
	view       uint64 // the view that frame is encoded for
	frame      []byte // encoded; the payload aliases it. nil: to be encoded when it is sent
	lazy       bool   // an own message that is not urgent (Group.Lazy)
	at, of     uint16 // its position in frame, from 0, and the number of messages in frame
	payload    []byte
	tail       []byte // for an own message: the rest of the payload (Group.BroadcastParts)
	prev, next *entry
	after      *entry // the same sender's next entry
}

func (e *entry) len() int { return len(e.payload) + len(e.tail) }

func (e *entry) size() int64 { return int64(e.len()) + MessageOverhead }

// parts returns the bytes of the message between two offsets, without copying them.
func (e *entry) parts(from, to int) [][]byte {
	switch n := len(e.payload); {
	case to <= n:
		return [][]byte{e.payload[from:to]}
	case from >= n:
		return [][]byte{e.tail[from-n : to-n]}
	default:
		return [][]byte{e.payload[from:], e.tail[:to-n]}
	}
}

// The numbers of free entries kept for reuse: maxFree by an active group, and keptFree by an idle one (Group.Cool), because ten thousand
// groups may be idle.
const (
	maxFree  = 4096
	keptFree = 32
)

// messageLog is the retransmission log of R1–R4. It holds the messages of all senders that this member has received and does not yet know
// to be stable (received by all members).
type messageLog struct {
	head, tail *entry
	pos        uint64
	count      int
	bytes      int64
	free       *entry
	nfree      int
}

// append adds an entry for a sender's message with the number num. The caller fills in the content, and adds its size to bytes.
func (l *messageLog) append(s *sender, num uint64, c Class) *entry {
	if l.free == nil {
		l.grow()
	}
	e := l.free
	l.free = e.next
	l.nfree--
	e.next = nil
	l.pos++
	e.s, e.num, e.class, e.pos = s, num, c, l.pos
	e.prev = l.tail
	if l.tail == nil {
		l.head = e
	} else {
		l.tail.next = e
	}
	l.tail = e
	if s.last == nil {
		s.first = e
	} else {
		s.last.after = e
	}
	s.last = e
	s.logged++
	l.count++
	return e
}

// grow allocates about as many free entries as the log holds, within limits, so that a burst allocates seldom and a quiet group little.
func (l *messageLog) grow() {
	chunk := make([]entry, min(max(l.count, 4), 64))
	for i := range chunk {
		chunk[i].next = l.free
		l.free = &chunk[i]
	}
	l.nfree += len(chunk)
}

// remove takes out e, which must be its sender's first.
func (l *messageLog) remove(e *entry) {
	if e.prev == nil {
		l.head = e.next
	} else {
		e.prev.next = e.next
	}
	if e.next == nil {
		l.tail = e.prev
	} else {
		e.next.prev = e.prev
	}
	e.s.first = e.after
	if e.s.first == nil {
		e.s.last = nil
	}
	e.s.logged--
	l.count--
	l.bytes -= e.size()
	*e = entry{}
	if l.nfree < maxFree {
		e.next = l.free
		l.free = e
		l.nfree++
	}
}
