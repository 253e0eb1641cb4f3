package gm

import (
	"fmt"

	"warren/dataplane/base/memory/bigcopy"
)

// This file is the path of messages through one member: broadcasting, receiving, and the log, which keeps each message for the successor
// (Group.succ, nil if the member is alone) until all members have it. Bulk is the class of messages that the window limits. Credit is the
// share of the window that such a message uses, and each member returns it to its predecessor. R1, R2 and so on are the numbered rules of
// the protocol.

// Broadcast sends payload to every member of the group, including this one, and returns the message's number (R1). A sender's numbers grow,
// but not always by one, because the group's own SenderClosed messages take numbers too. The group keeps payload, so the caller must not
// change it. Only one member at a time may broadcast Bulk (R10). The errors are ErrWindowFull, ErrExpelled, ErrNotJoined and ErrTooLarge.
func (g *Group) Broadcast(payload []byte, c Class) (uint64, error) {
	return g.BroadcastParts(payload, nil, c)
}

// BroadcastParts is Broadcast for a payload that consists of head and tail, so that a body need not be copied behind its header. The other
// members receive one payload. This member is delivered both parts (Output.Tail).
func (g *Group) BroadcastParts(head, tail []byte, c Class) (uint64, error) {
	switch size := len(head) + len(tail); {
	case g.expelled:
		return 0, ErrExpelled
	case g.view.Version == 0 || g.fresh:
		return 0, ErrNotJoined
	case c > Barrier:
		return 0, fmt.Errorf("gm: broadcast: unknown class %d", c)
	case size > g.cfg.MaxMessage:
		return 0, fmt.Errorf("gm: broadcast %d bytes, limit %d: %w", size, g.cfg.MaxMessage, ErrTooLarge)
	case g.succ == nil: // a member that is alone needs no window
	case c == Bulk && g.Full(), c != Bulk && g.cfg.checkReached("ControlWindow", g.controlBytes >= int64(g.cfg.ControlWindow)):
		g.awaitsWindow = true
		return 0, ErrWindowFull
	}
	n := g.broadcast(message{payload: head, tail: tail}, c)
	g.checkInvariants()
	return n, nil
}

// Full reports whether the window has no room for Bulk now, so that the caller can avoid building a payload. If it returns true, the output
// WindowOpen follows when there is room.
func (g *Group) Full() bool {
	hasSuccessor := !g.expelled && !g.fresh && g.succ != nil
	// Until the handshake with the successor is done (out.started), the window counts as full. checkReached returns its condition, and
	// reports the limit by name if it is reached.
	full := hasSuccessor && (!g.out.started || g.cfg.checkReached("Window", g.bulkInFlight >= int64(g.cfg.Window)))
	g.awaitsWindow = g.awaitsWindow || full
	return full
}

// Lazy marks this member's newest message, which has the given number, as not urgent. A frame that carries no other message may then wait
// to leave with a later frame (Output.Lazy). That applies only to the first hop; the other members forward the message at once.
func (g *Group) Lazy(number uint64) {
	if g.me != nil && g.me.last != nil && g.me.last.num == number {
		g.me.last.lazy = true
	}
}

// broadcast gives an own message the next number, and accepts it. A member that is alone completes the message at once.
func (g *Group) broadcast(m message, c Class) uint64 {
	n := g.me.recv + 1
	g.accept(g.me, n, c, m)
	if g.succ == nil {
		g.updateOwnProgress()
	}
	return n
}

// message is a message on its way into the log. It has arrived in one frame or in fragments, or comes from the user.
type message struct {
	view    uint64
	frame   []byte
	at, of  uint16 // its position in frame, and the number of messages in frame
	payload []byte
	tail    []byte // see entry
	credit  int64  // to be returned to the predecessor
}

// accept appends a message to the log, schedules it for forwarding, and delivers it, in this order. It is the common part of broadcasting
// (R1) and receiving (R2). Forwarded messages are gathered into few frames when the outputs are taken; the log keeps their order until
// then.
func (g *Group) accept(s *sender, num uint64, c Class, m message) {
	s.recv = num
	if c == Bulk || c == Barrier {
		s.queue = append(s.queue, held{num, m.credit})
		g.held += m.credit
	}
	if g.succ != nil {
		e := g.log.append(s, num, c)
		e.view, e.frame, e.at, e.of, e.payload, e.tail = m.view, m.frame, m.at, m.of, m.payload, m.tail
		g.log.bytes += e.size()
		if s == g.me {
			g.count(e, 1)
		}
		// The cursor is the first message that has not been sent to the successor; nil if all have been.
		if g.out.cursor == nil && g.out.started {
			g.out.cursor = e
		}
	}
	s.refreshPersisted()
	g.returnCredit(s)
	if c == classClosed {
		g.deliverClosed(s, num, m.payload)
	} else {
		g.emit(Output{Kind: Deliver, Sender: s.id, Number: num, Class: c, Payload: m.payload, Tail: m.tail})
	}
	g.repeatTokenIfAdvanced(s)
}

// count adds an own message to the bytes that count against Window or ControlWindow, or subtracts it if sign is -1.
func (g *Group) count(e *entry, sign int64) {
	if e.class == Bulk {
		g.bulkInFlight += sign * e.size()
	} else {
		g.controlBytes += sign * e.size()
	}
}

// remove takes a message out of the log. An own message also stops counting against its window.
func (g *Group) remove(e *entry) {
	if e.s == g.me {
		g.count(e, -1)
	}
	g.log.remove(e)
}

// verdict is the outcome of checking an incoming message's number (R2).
type verdict uint8

const (
	accepted verdict = iota
	dropped          // a duplicate, or from a closed sender
	refused          // a gap: the link was reset
)

// checkNumber checks an incoming message's number against the last one received from its sender (R2). It returns the credit of a dropped message
// at once (R10). whole is false while more fragments of the message follow.
func (g *Group) checkNumber(from Member, s *sender, num uint64, credit int64, whole bool) verdict {
	switch {
	case s == nil || num <= s.recv:
		if whole {
			g.repeats++
			g.freeCredit(credit)
		}
		return dropped
	case s.state == stateRemembered: // the sender is closed, and must send nothing more
		g.defects.AfterClose++
		if whole {
			g.freeCredit(credit)
		}
		return dropped
	case num != s.recv+1 || s == g.me:
		g.defects.Gaps++
		g.reset(from)
		return refused
	}
	return accepted
}

// creditOf is what a message of so many bytes uses of the window (R10).
func creditOf(c Class, size uint64) int64 {
	if c != Bulk {
		return 0
	}
	return int64(size) + MessageOverhead
}

// onData handles a frame with one message or one fragment (R2). It returns why the frame is malformed, or "".
func (g *Group) onData(from Member, p *parsed) string {
	s, ok := g.resolve(p.view, p.ref)
	if !ok {
		return g.handleUnknownSender(from, p)
	}
	size := uint64(len(p.body))
	if p.typ == frameFragment {
		size = p.total
	}
	g.arrived += uint64(len(p.body))
	credit := creditOf(p.class, size)
	whole := p.typ == frameData || p.offset+uint64(len(p.body)) == p.total
	if g.checkNumber(from, s, p.num, credit, whole) != accepted {
		return ""
	}
	m := message{view: p.view, frame: p.raw, of: 1, payload: p.body, credit: credit}
	if p.typ == frameFragment {
		whole, why := g.reassemble(s, p)
		if why != "" || whole == nil {
			return why
		}
		m.frame, m.payload = nil, whole
		g.in.partial = partial{}
	} else if g.in.partial.s != nil {
		return "message between fragments"
	}
	g.checkSingleBulkSender(s, p.class)
	g.accept(s, p.num, p.class, m)
	return ""
}

// onBatch handles a frame with several messages, one after the other (R2). It returns why the frame is malformed, or "".
func (g *Group) onBatch(from Member, p *parsed) string {
	s, ok := g.resolve(p.view, p.ref)
	if !ok {
		return g.handleUnknownSender(from, p)
	}
	m := message{view: p.view, frame: p.raw, of: uint16(p.count)}
	r := newReader(p.body)
	for i := range p.count {
		num := p.num + uint64(i)
		c := Class(r.Uint())
		m.at, m.payload = uint16(i), r.Bytes()
		g.arrived += uint64(len(m.payload))
		m.credit = creditOf(c, uint64(len(m.payload)))
		switch g.checkNumber(from, s, num, m.credit, true) {
		case refused:
			return ""
		case dropped:
			continue
		}
		if g.in.partial.s != nil {
			return "message between fragments"
		}
		g.checkSingleBulkSender(s, c)
		g.accept(s, num, c, m)
	}
	return ""
}

// checkSingleBulkSender counts a defect if another member broadcasts Bulk while this member has Bulk in flight (R10).
func (g *Group) checkSingleBulkSender(s *sender, c Class) {
	if c == Bulk && g.bulkInFlight > 0 && s.state == stateMember {
		g.defects.BulkSenders++
	}
}

// reassemble collects the fragments of one message (R11) and returns it once it is whole. Up to finalBufferFrom, memory is taken for
// what has arrived, not for what a frame announces.
func (g *Group) reassemble(s *sender, p *parsed) (whole []byte, why string) {
	f := &g.in.partial
	if f.s == nil {
		*f = partial{s: s, num: p.num, class: p.class, total: p.total, view: p.view}
	}
	if f.s != s || f.num != p.num || f.class != p.class || f.total != p.total || f.view != p.view || uint64(len(f.body)) != p.offset {
		return nil, "fragments do not fit together"
	}
	if need := len(f.body) + len(p.body); need > cap(f.body) {
		room := int64(f.total)
		if need <= finalBufferFrom {
			room = bigcopy.NextBufferSize(int64(max(need, partialBuffer)), room)
		}
		f.body = bigcopy.Append(make([]byte, 0, room), f.body)
	}
	f.body = append(f.body, p.body...)
	if uint64(len(f.body)) < f.total {
		return nil, ""
	}
	return f.body, ""
}

// partialBuffer is the smallest buffer for reassembling a message that is larger than that. A message of up to eight times as much
// (bigcopy.NextBufferSize) gets its final buffer at once.
const partialBuffer = 256 << 10

// finalBufferFrom is how much of a message must have arrived before its full buffer is allocated. Growing in further steps would add an
// eighth to its memory.
const finalBufferFrom = 1 << 20

// dropStable removes the stable messages of s, which all members have, from the log. It keeps those that have not been sent to the
// successor yet: that successor is a new member which the sender did not count, and it would otherwise see a gap.
func (g *Group) dropStable(s *sender) {
	for e := s.first; e != nil && e.num <= s.stable; e = s.first {
		if g.out.started && g.out.cursor != nil && e.pos >= g.out.cursor.pos {
			break
		}
		g.remove(e)
	}
	g.returnCredit(s)
}
