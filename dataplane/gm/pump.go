package gm

import (
	"math"

	"warren/dataplane/gm/internal/mutation"
)

// This file forwards messages to the successor in the ring. The log holds the messages in their order of arrival, and the cursor is the
// first entry that is not sent yet. Two limits apply: credit, which only messages of the class Bulk use, and room, the bytes that the link
// accepts at present. R3, R10 and R11 are rules of the protocol.

// pump sends to the successor all that may be sent now: messages in log order, as far as the credit (R10) and the link's room allow, and
// the frames that waited behind them (waitingFrames). Progress and Stable do not pass through here. Progress may safely overtake a waiting
// message, because the receiver takes the minimum with its own numbers (R3), and Stable is limited to the messages that were sent.
func (g *Group) pump() {
	o := &g.out
	if !o.started {
		return
	}
	room := &g.link(g.succ.id.Node, g.succ.id.Incarnation).room
	for o.waits = false; ; {
		if len(o.waitingFrames) > 0 && (o.cursor == nil || o.cursor.pos > o.waitingFrames[0].pos) {
			g.sendWaitingFrame()
			continue
		}
		e := o.cursor
		if e == nil {
			return
		}
		n := 1
		// The successor needs neither its own messages, nor those of the sender e.s up to forwardedUpTo. Those are skipped.
		if e.num > e.s.forwardedUpTo && e.s != g.succ {
			o.waits = *room <= 0
			if o.waits {
				return
			}
			if o.offset == 0 { // otherwise a fragmented message continues, which is charged already
				n = g.frameMessageCount(e)
				if n == 0 {
					return
				}
				g.chargeCredit(e, n)
			}
			o.waits = !g.transmit(e, n, room)
			if o.waits {
				return
			}
		}
		g.advanceCursor(n)
	}
}

// finishPartialMessage sends the rest of a partly sent message regardless of the link's room, because the frames that follow may belong to
// another view.
func (g *Group) finishPartialMessage() {
	if g.out.offset > 0 {
		room := int64(math.MaxInt64)
		g.transmit(g.out.cursor, 1, &room)
		g.advanceCursor(1)
	}
}

// advanceCursor moves the cursor over n messages of one sender that were sent to the successor, or that it does not need.
func (g *Group) advanceCursor(n int) {
	o := &g.out
	s := o.cursor.s
	for range n {
		e := o.cursor
		s.forwardedUpTo = max(s.forwardedUpTo, e.num)
		o.cursor = e.next
		if e.num <= s.stable { // all members have the message, so the log need not keep it
			g.remove(e)
		}
	}
	g.returnCredit(s)
}

// sendWaitingFrame sends the first of the frames that have waited behind messages. The frame's rise lists, for each sender, the number up
// to which the successor then needs no messages.
func (g *Group) sendWaitingFrame() {
	m := g.out.waitingFrames[0]
	g.out.waitingFrames = g.out.waitingFrames[1:]
	if len(g.out.waitingFrames) == 0 {
		g.out.waitingFrames = nil
	}
	for _, r := range m.rise {
		r.s.forwardedUpTo = max(r.s.forwardedUpTo, r.to)
	}
	g.send(g.succ, m.frame)
}

// forwardsUnchanged reports whether e is the first message of a frame that can be forwarded byte for byte. That is so if the frame belongs to the
// present view, because its sender index then still means the same member.
func (g *Group) forwardsUnchanged(e *entry) bool {
	return e.frame != nil && e.at == 0 && e.view == g.view.Version
}

// frameMessageCount returns how many messages, beginning with e, are sent in one frame: those that arrived in one frame, or adjacent
// messages of one sender up to the batch limits. Credit is checked for each message (R10), so no message is sent that could not be sent
// alone. A batch ends at the log position of the first waiting frame, so that this frame keeps its place.
func (g *Group) frameMessageCount(e *entry) int {
	limit := uint64(math.MaxUint64)
	if len(g.out.waitingFrames) > 0 {
		limit = g.out.waitingFrames[0].pos
	}
	most, room := 1, 0
	whole := g.forwardsUnchanged(e)
	switch {
	case whole:
		most = int(e.of) // the number of messages in the received frame
	case g.batchable(e):
		most, room = g.cfg.BatchMessages, g.cfg.BatchBytes
	}
	n, credit := 0, g.out.credit
	for x := e; x != nil && n < most && x.s == e.s && x.pos <= limit; x = x.next {
		if x.class == Bulk {
			if credit <= 0 && g.rule != mutation.IgnoreCredit { // only the simulator breaks this rule
				break
			}
			credit -= x.size()
		}
		if n > 0 && !whole {
			room -= x.len()
			if g.cfg.checkReached("BatchBytes", room < 0) || g.forwardsUnchanged(x) || !g.batchable(x) {
				break
			}
		} else {
			room -= x.len()
		}
		n++
	}
	g.cfg.checkReached("BatchMessages", !whole && n == g.cfg.BatchMessages)
	return n
}

// batchable tells whether a message may share a frame with its neighbours. A SenderClosed (classClosed) never does.
func (g *Group) batchable(e *entry) bool {
	return e.class != classClosed && e.len() <= g.cfg.BatchBytes
}

// chargeCredit deducts the credit for n messages of the log, beginning with e.
func (g *Group) chargeCredit(e *entry, n int) {
	g.forwards += uint64(n)
	for x := e; n > 0; x, n = x.next, n-1 {
		if x.class == Bulk {
			g.out.credit -= x.size()
			g.out.sent += x.size()
		}
	}
}

// transmit sends n messages of the log, beginning with e, to the successor. It returns false if part of a large message waits for room.
func (g *Group) transmit(e *entry, n int, room *int64) bool {
	lazy := true // the frame may wait briefly only if none of its messages is urgent
	for x, i := e, 0; i < n; x, i = x.next, i+1 {
		lazy = lazy && x.lazy
		if x.len() <= g.cfg.Fragment { // fragment deducts the room for a larger message
			*room -= x.size()
		}
	}
	v := g.view.Version
	switch {
	case g.forwardsUnchanged(e) && int(e.of) == n:
		g.send(g.succ, e.frame)
	case n > 1:
		frame, rest := encodeBatch(v, e, n)
		g.emit(Output{Kind: Send, To: g.succ.id, Frame: frame, Rest: rest, Lazy: lazy})
	case g.cfg.checkReached("Fragment", e.len() > g.cfg.Fragment):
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

// leastFragment is the minimum size of a fragment, unless the rest of the message or Config.Fragment is smaller.
const leastFragment = 16 << 10

// encode sends one message in a frame of its own. A large payload, or one in two parts (tail), is referred to instead of copied. A small
// one is encoded into a frame that the entry keeps.
func (g *Group) encode(e *entry) {
	v := g.view.Version
	e.frame, e.at, e.of, e.view = nil, 0, 1, v
	if size := e.len(); size >= noCopyBytes || len(e.tail) > 0 {
		g.emit(Output{Kind: Send, To: g.succ.id, Frame: dataHead(v, e.s, e.num, e.class, size, 0), Rest: e.parts(0, size), Lazy: e.lazy})
		return
	}
	e.frame, e.payload = encodeData(v, e.s, e.num, e.class, e.payload)
	g.emit(Output{Kind: Send, To: g.succ.id, Frame: e.frame, Lazy: e.lazy})
}
