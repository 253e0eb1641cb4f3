package gm

import (
	"warren/dataplane/base/fastmsgpack"
	"warren/dataplane/gm/internal/mutation"
)

// This file closes senders that have left the view (R8). A master that dies may have got its last message to only some members. The
// survivors go on forwarding that message, and SenderClosed tells their users when all have the same messages. A mirror waits for that
// before it acts as the new master.

// startTokens runs at the closer, the oldest member of a view, and sends a token round the ring for each sender that has left and is not
// closed yet (stateClosing, R8). The token collects the lowest and the highest message number that the members have from that sender
// (sender.recv). When both are equal, all members agree on the sender's last message, and the closer broadcasts SenderClosed. The sender is
// then kept in stateRemembered until all members are known to have that broadcast.
func (g *Group) startTokens() {
	for i := 0; i < len(g.senders); i++ {
		if s := g.senders[i]; s.state == stateClosing {
			// A mutation is a rule that the simulator breaks on purpose. In production g.rule is zero.
			if g.rule == mutation.CloseWithoutToken {
				g.broadcast(message{payload: encodeClosed(s.id, s.recv)}, classClosed)
				continue
			}
			g.startToken(s)
		}
	}
	g.sendTokens(func(s *sender) bool { return s.tokenInFlight })
}

// startToken begins a round of the token for s, with this member's own number as both the lowest and the highest.
func (g *Group) startToken(s *sender) {
	s.token, s.tokMin, s.tokMax = true, s.recv, s.recv
	s.tokenInFlight, s.recvAtTokenStart = true, s.recv
}

// repeatTokenIfAdvanced sends a token that has returned without agreement round the ring again, once the closer has received more messages of s than
// when it last started the token (R8).
func (g *Group) repeatTokenIfAdvanced(s *sender) {
	if s.state != stateClosing || g.me.index != 0 || g.succ == nil || s.tokenInFlight || !s.token || s.recv == s.recvAtTokenStart {
		return
	}
	g.startToken(s)
	g.sendTokens(func(t *sender) bool { return t == s })
}

// sendTokens sends the latest tokens of the senders that which selects in one frame, behind the messages that are in the log (R8). While
// the link to the successor is not started, the tokens are kept, and sent after its Start.
func (g *Group) sendTokens(which func(*sender) bool) {
	if !g.out.started {
		return
	}
	n := 0
	var b []byte
	for _, s := range g.senders {
		if s.token && (s.state == stateClosing || s.state == stateRemembered) && which(s) {
			b = fastmsgpack.AppendUint(fastmsgpack.AppendUint(appendMember(b, s.id), s.tokMin), s.tokMax)
			n++
		}
	}
	if n > 0 {
		f := fastmsgpack.AppendArray(appendHead(make([]byte, 0, 16+len(b)), frameClosing, g.view.Version), 3*n)
		g.queueBehindLog(mark{pos: g.log.pos, frame: append(f, b...), token: true})
	}
}

// onTokens handles a Closing frame (R8). The closer ends the round of each token. Any other member adds its own number to each token's
// minimum and maximum, and forwards it. A token is dropped if this member has already closed and forgotten its sender.
func (g *Group) onTokens(p *parsed) {
	closer := g.me.index == 0
	for _, s := range g.senders {
		s.listed = false
	}
	for i := range p.items {
		it := &p.items[i] // a and b are the token's lowest and highest number
		s := g.findRef(it.ref)
		if s == nil || s.state == stateMember {
			continue
		}
		if closer {
			g.onTokenReturned(s, it.a, it.b)
			continue
		}
		s.token, s.tokMin, s.tokMax = true, min(it.a, s.recv), max(it.b, s.recv)
		s.listed = true // marks the tokens of this frame for forwarding
	}
	if !closer {
		g.sendTokens(func(s *sender) bool { return s.listed })
	}
}

// onTokenReturned handles a token that has returned to the closer with the lowest and the highest number. If they agree, it broadcasts
// SenderClosed. Otherwise it repeats the round once more messages have arrived.
func (g *Group) onTokenReturned(s *sender, lo, hi uint64) {
	if s.state != stateClosing {
		return
	}
	equal := lo == hi
	if g.rule == mutation.CloseMinOnly {
		equal = lo == s.recvAtTokenStart
	}
	if equal {
		g.broadcast(message{payload: encodeClosed(s.id, lo)}, classClosed)
		return
	}
	s.tokenInFlight = false
	g.repeatTokenIfAdvanced(s)
}

// deliverClosed applies a SenderClosed, which is the closer's message with the number num (R8). A second one for the same sender is
// ignored.
func (g *Group) deliverClosed(closer *sender, num uint64, payload []byte) {
	r := newReader(payload)
	target, last := r.member(), r.Uint()
	s := g.findRef(target)
	if s == nil || s.state == stateRemembered {
		return
	}
	// Closing a sender that is still in the view, or at another number than this member has, violates the protocol and is counted as a
	// defect.
	if s.state == stateMember || s.recv != last {
		g.defects.CloseAt++
		if s.state == stateMember {
			return
		}
	}
	s.stable = max(s.stable, last)
	s.state, s.closer, s.closedAt = stateRemembered, closer, num
	g.emit(Output{Kind: SenderClosed, Sender: s.id, Number: last})
	g.dropStable(s)
	g.forgetClosedBy(s)
	if g.rule == mutation.ForgetAtOnce || g.succ == nil { // without a successor, no other member needs the record
		g.forget(s)
	}
}
