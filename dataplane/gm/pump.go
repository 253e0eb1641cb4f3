package gm

import (
	"math"

	"warren/dataplane/gm/internal/mutation"
)

// pump sends what may be sent to the successor: messages in log order as far as its credit (R10) and the link's room go, and the
// frames that waited for them. Progress and Stable do not pass through here: the minimum at the receiver (R3) makes it harmless
// that Progress overtakes a message which waits, and Stable is cut to what was sent.
func (g *Group) pump() {
	o := &g.out
	if !o.started {
		return
	}
	room := &g.link(g.succ.id.Node, g.succ.id.Incarnation).room
	for o.waits = false; ; {
		if len(o.marks) > 0 && (o.cursor == nil || o.cursor.pos > o.marks[0].pos) {
			g.passMark()
			continue
		}
		e := o.cursor
		if e == nil {
			return
		}
		n := 1
		if e.num > e.s.fwd && e.s != g.succ {
			o.waits = *room <= 0
			if o.waits {
				return
			}
			if o.offset == 0 {
				n = g.inOneFrame(e)
				if n == 0 {
					return
				}
				g.charge(e, n)
			}
			o.waits = !g.transmit(e, n, room)
			if o.waits {
				return
			}
		}
		g.passed(n)
	}
}

// finish sends the rest of a message that went in part, whatever room there is: what follows may be of another view.
func (g *Group) finish() {
	if g.out.offset > 0 {
		room := int64(math.MaxInt64)
		g.transmit(g.out.cursor, 1, &room)
		g.passed(1)
	}
}

// passed moves the cursor over n messages of one sender that the successor now has, or needs not.
func (g *Group) passed(n int) {
	o := &g.out
	s := o.cursor.s
	for range n {
		e := o.cursor
		s.fwd = max(s.fwd, e.num)
		o.cursor = e.next
		if e.num <= s.stable {
			g.remove(e)
		}
	}
	g.returnCredit(s)
}

func (g *Group) passMark() {
	m := g.out.marks[0]
	g.out.marks = g.out.marks[1:]
	if len(g.out.marks) == 0 {
		g.out.marks = nil
	}
	for _, r := range m.rise {
		r.s.fwd = max(r.s.fwd, r.to)
	}
	g.send(g.succ, m.frame)
}

// asItCame tells whether the frame that e begins can go on byte for byte: it came under the present view, for then every
// place in it means the same.
func (g *Group) asItCame(e *entry) bool {
	return e.frame != nil && e.at == 0 && e.view == g.view.Version
}

// inOneFrame is the number of messages from e on that leave in one frame: those that came in one, or messages of one sender
// that stand next to each other in the log, within limits. Credit counts by message (R10): none is sent that could not go
// alone. A frame that waits for a message (mark) stays behind it, and before the next.
func (g *Group) inOneFrame(e *entry) int {
	limit := uint64(math.MaxUint64)
	if len(g.out.marks) > 0 {
		limit = g.out.marks[0].pos
	}
	most, room := 1, 0
	whole := g.asItCame(e)
	switch {
	case whole:
		most = int(e.of)
	case g.gathers(e):
		most, room = g.cfg.BatchMessages, g.cfg.BatchBytes
	}
	n, credit := 0, g.out.credit
	for x := e; x != nil && n < most && x.s == e.s && x.pos <= limit; x = x.next {
		if x.class == Bulk {
			if credit <= 0 && g.rule != mutation.IgnoreCredit {
				break
			}
			credit -= x.size()
		}
		if n > 0 && !whole {
			room -= x.len()
			if g.cfg.hit("BatchBytes", room < 0) || g.asItCame(x) || !g.gathers(x) {
				break
			}
		} else {
			room -= x.len()
		}
		n++
	}
	g.cfg.hit("BatchMessages", !whole && n == g.cfg.BatchMessages)
	return n
}

// gathers tells whether a message may share a frame with its neighbours.
func (g *Group) gathers(e *entry) bool {
	return e.class != classClosed && e.len() <= g.cfg.BatchBytes
}

// charge takes the credit for n messages, from e on along the log.
func (g *Group) charge(e *entry, n int) {
	g.forwards += uint64(n)
	for x := e; n > 0; x, n = x.next, n-1 {
		if x.class == Bulk {
			g.out.credit -= x.size()
			g.out.sent += x.size()
		}
	}
}

// transmit sends n messages, from e on along the log, to the successor. It returns false if part of a large one waits for room.
func (g *Group) transmit(e *entry, n int, room *int64) bool {
	lazy := true
	for x, i := e, 0; i < n; x, i = x.next, i+1 {
		lazy = lazy && x.lazy
		if x.len() <= g.cfg.Fragment {
			*room -= x.size()
		}
	}
	v := g.view.Version
	switch {
	case g.asItCame(e) && int(e.of) == n:
		g.send(g.succ, e.frame)
	case n > 1:
		frame, rest := encodeBatch(v, e, n)
		g.emit(Output{Kind: Send, To: g.succ.id, Frame: frame, Rest: rest, Lazy: lazy})
	case g.cfg.hit("Fragment", e.len() > g.cfg.Fragment):
		return g.fragment(e, room)
	default:
		g.encode(e)
	}
	return true
}

// fragment sends a large message as far as there is room, and returns whether all of it was sent (R11).
func (g *Group) fragment(e *entry, room *int64) bool {
	for at := &g.out.offset; *room > 0; {
		size := int(min(int64(e.len()-*at), int64(g.cfg.Fragment), max(*room, leastFragment)))
		g.emit(Output{Kind: Send, To: g.succ.id, Frame: fragmentHead(g.view.Version, e, *at, size), Rest: e.parts(*at, *at+size)})
		*room -= int64(size) + MessageOverhead
		*at += size
		if *at == e.len() {
			*at = 0
			return true
		}
	}
	return false
}

// leastFragment is what a fragment has at least, if the message and Config.Fragment allow it.
const leastFragment = 16 << 10

// encode sends one message in a frame of its own.
func (g *Group) encode(e *entry) {
	v := g.view.Version
	e.frame, e.at, e.of, e.view = nil, 0, 1, v
	if size := e.len(); size >= inPlace || len(e.tail) > 0 {
		g.emit(Output{Kind: Send, To: g.succ.id, Frame: dataHead(v, e.s, e.num, e.class, size, 0), Rest: e.parts(0, size), Lazy: e.lazy})
		return
	}
	e.frame, e.payload = encodeData(v, e.s, e.num, e.class, e.payload)
	g.emit(Output{Kind: Send, To: g.succ.id, Frame: e.frame, Lazy: e.lazy})
}
