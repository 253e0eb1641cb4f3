package gm

import (
	"warren/dataplane/base/fastmsgpack"
	"warren/dataplane/gm/internal/mutation"
)

// This file passes three kinds of numbers round the ring. Progress frames tell a sender how far all members have received and persisted its
// messages. Stable frames then tell the members which messages they may drop from the log. Credit frames go backwards, and let the
// predecessor send more. Group.rule is zero except in the simulator, which breaks one rule of the protocol on purpose (package mutation).

// Persisted tells the group that this member has made every Bulk and Barrier message of the sender m durable, up to the number upTo.
// Control messages need no call. A number that was already reported does nothing, and one above the last received message counts as that
// message. The user must also call it for senders that are closed, so that their credit is returned.
func (g *Group) Persisted(m Member, upTo uint64) {
	if g.expelled {
		return
	}
	s := g.find(m)
	if s == nil {
		for _, t := range g.forgotten {
			if t.id == m {
				s = t
			}
		}
	}
	if s == nil {
		return
	}
	upTo = min(upTo, s.recv)
	if upTo <= s.userPersisted {
		return
	}
	s.userPersisted = upTo
	changed := s.refreshPersisted()
	g.returnCredit(s)
	if s.state == stateForgotten {
		g.returnForgottenCredit()
	}
	if changed && s == g.me {
		g.updateOwnProgress()
	}
	g.checkInvariants()
}

// Awaited tells the group that sender waits until all members have received its message with the given number, whether or not earlier
// messages are durable. This member then reports the receipt at once, instead of together with durability. That helps only if the user of
// every member calls Awaited. It does nothing for an unknown sender, or for a number that was already reported.
func (g *Group) Awaited(sender Member, number uint64) {
	if s := g.find(sender); s != nil && !g.expelled {
		s.awaited = max(s.awaited, number)
	}
}

// onProgress stores the predecessor's report of how far each sender's messages are received and persisted (R3). It returns why the frame is
// malformed, or "".
func (g *Group) onProgress(p *parsed) string {
	for i := range p.items {
		if r := p.items[i].ref.index; r >= len(g.ring) && p.view == g.view.Version {
			return "member index outside of the view"
		}
	}
	for i := range p.items {
		it := &p.items[i]
		s, ok := g.resolve(p.view, it.ref)
		if !ok || s == nil {
			continue
		}
		s.predReported, s.predRecv, s.predPers = true, it.a, it.b // a is the received number, and b the persisted one
		if s == g.me {
			g.updateOwnProgress()
		}
	}
	return ""
}

// flushProgress reports to the successor how far each sender's messages are received and persisted by the members up to this one (R3). One
// frame carries all numbers that have changed.
func (g *Group) flushProgress() {
	if !g.out.started {
		return
	}
	n := 0
	b := g.scratch[:0]
	for _, s := range g.ring {
		if s == g.me {
			continue
		}
		recv, pers := s.recv, s.persisted
		// The report covers all members from the sender to this one, so it is the minimum with the predecessor's report, unless the
		// predecessor is the sender.
		if s != g.pred && g.rule != mutation.ProgressAlone {
			if !s.predReported {
				continue
			}
			recv, pers = min(recv, s.predRecv), min(pers, s.predPers)
		}
		// A sender that has sent nothing needs no report.
		if recv == 0 || s.progressSent && recv == s.sentRecv && pers == s.sentPers {
			continue
		}
		// While some received message is not durable (pers < recv), a report is sent only if a Bulk or Barrier message has become durable
		// since the last one. That saves a frame for each mere receipt. For example, if 17 has arrived while 16 waits for the disk, the
		// sender cannot confirm 17 before 16 anyway. A Control message raises pers without a disk, and is no reason for a report either.
		// The exception is a receipt for which the sender waits (Awaited).
		awaited := s.sentRecv < s.awaited && s.awaited <= recv
		if s.progressSent && (pers == s.sentPers || s.lastDurable <= s.sentPers) && pers < recv && !awaited {
			continue
		}
		s.progressSent, s.sentRecv, s.sentPers = true, recv, pers
		b = fastmsgpack.AppendUint(fastmsgpack.AppendUint(appendRef(b, s), recv), pers)
		n++
	}
	g.scratch = b
	if n > 0 {
		f := fastmsgpack.AppendArray(appendHead(make([]byte, 0, 16+len(b)), frameProgress, g.view.Version), 3*n)
		g.send(g.succ, append(f, b...))
	}
}

// updateOwnProgress works out up to which number all members have received and persisted this member's own messages (R4). It drops the stable ones
// from the log, and schedules a Progress output.
func (g *Group) updateOwnProgress() {
	me := g.me
	recv, pers := me.recv, me.persisted
	if g.succ != nil {
		if !me.predReported {
			return
		}
		recv, pers = min(me.predRecv, me.recv), min(me.predPers, me.persisted)
		if g.rule == mutation.PersistedByOthers {
			pers = me.predPers
		}
	}
	if recv > me.stable {
		me.stable = recv
		me.stableDirty = g.succ != nil
		g.dropStable(me)
		g.forgetClosedBy(me)
	}
	if recv > g.reportedRecv || pers > g.reportedPers {
		g.reportedRecv, g.reportedPers = max(recv, g.reportedRecv), max(pers, g.reportedPers)
		g.progressPending = true
	}
}

// onStable handles a Stable frame, which says that all members have a sender's messages up to a number (the item's field a), so that they
// can be dropped from the log (R4). It returns why the frame is malformed, or "".
func (g *Group) onStable(from Member, p *parsed) string {
	for i := range p.items {
		if _, ok := g.resolve(p.view, p.items[i].ref); !ok {
			return g.handleUnknownSender(from, p)
		}
	}
	for i := range p.items {
		it := &p.items[i]
		s, _ := g.resolve(p.view, it.ref)
		if s == nil || it.a <= s.stable {
			continue
		}
		// A message cannot be stable before this member has received it, and this member decides itself which of its own messages are
		// stable.
		if it.a > s.recv || s == g.me {
			g.defects.StableAhead++
			g.reset(from)
			return ""
		}
		s.stable = it.a
		s.stableDirty = true
		g.dropStable(s)
		g.forgetClosedBy(s)
	}
	return ""
}

// flushStable forwards the stable numbers to the successor (R4), but never beyond a message that has not been sent yet.
func (g *Group) flushStable() {
	if !g.out.started {
		return
	}
	n := 0
	b := g.scratch[:0]
	for _, s := range g.senders {
		if !s.stableDirty {
			continue
		}
		to := s.stable
		if s.first != nil && g.rule != mutation.StableOvertakes {
			to = min(to, s.forwardedUpTo)
		}
		s.stableDirty = to < s.stable
		if s == g.succ || to <= s.stableSent {
			continue
		}
		s.stableSent = to
		b = fastmsgpack.AppendUint(appendRef(b, s), to)
		n++
	}
	g.scratch = b
	if n > 0 {
		f := fastmsgpack.AppendArray(appendHead(make([]byte, 0, 16+len(b)), frameStable, g.view.Version), 2*n)
		g.emit(Output{Kind: Send, To: g.succ.id, Frame: append(f, b...), Lazy: true})
	}
}

// flush produces the frames and notifications that are coalesced until the outputs are taken.
func (g *Group) flush() {
	if g.expelled || g.view.Version == 0 {
		return
	}
	g.answerResume()
	g.pump()
	g.flushStable()
	g.flushProgress()
	g.flushCredit()
	if g.progressPending {
		g.progressPending = false
		g.emit(Output{Kind: Progress, Received: g.reportedRecv, Persisted: g.reportedPers})
	}
	// A caller that found the window full is told when both the bulk and the control window are at least half empty, or when this member is
	// alone.
	if g.awaitsWindow && (g.succ == nil || g.out.started && g.bulkInFlight <= int64(g.cfg.Window)/2 && g.controlBytes <= int64(g.cfg.ControlWindow)/2) {
		g.awaitsWindow = false
		g.emit(Output{Kind: WindowOpen})
	}
}

// returnCredit frees the predecessor's credit for the messages of s that are both forwarded and persisted (R10).
func (g *Group) returnCredit(s *sender) {
	if n := s.takeCredit(); n > 0 {
		g.held -= n
		g.freeCredit(n)
	}
}

// returnForgottenCredit returns the credit of the senders in Group.forgotten, and drops those for which none is owed any more. A forgotten
// sender stays in that list while some of its messages are not persisted here.
func (g *Group) returnForgottenCredit() {
	k := 0
	for _, s := range g.forgotten {
		g.returnCredit(s)
		if len(s.queue) > 0 {
			g.forgotten[k] = s
			k++
		}
	}
	clear(g.forgotten[k:])
	g.forgotten = g.forgotten[:k]
}

// freeCredit frees n bytes of the predecessor's credit, which flushCredit reports later.
func (g *Group) freeCredit(n int64) {
	g.in.returned += n
}

// flushCredit sends the freed credit to the predecessor, once a quarter of the window has accumulated (R10).
func (g *Group) flushCredit() {
	if !g.in.started || g.in.returned-g.in.announced < max(1, int64(g.cfg.Window)/4) {
		return
	}
	g.in.announced = g.in.returned
	b := appendHead(make([]byte, 0, 24), frameCredit, g.view.Version)
	b = fastmsgpack.AppendUint(b, g.in.session)
	g.send(g.pred, fastmsgpack.AppendUint(b, uint64(g.in.returned)))
}

// onCredit handles a Credit frame from the successor (R10). Credit of an earlier session is ignored.
func (g *Group) onCredit(p *parsed) {
	if !g.out.started || p.session != g.out.session {
		return
	}
	g.out.credit = g.out.window + int64(min(p.amount, 1<<62)) - g.out.sent
}
