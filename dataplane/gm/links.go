package gm

import (
	"math"

	"warren/dataplane/base/fastmsgpack"
	"warren/dataplane/gm/internal/mutation"
)

// This file starts and stops a member's two links in the ring. Every member is a sender of numbered messages. For each sender, recv is the
// last number received here, and stable the last that all members have. The log holds the messages that may still have to be forwarded. A
// member is fresh until its first Start. A sender that has left the view is closing until the members have agreed on its last message, by
// passing closing tokens around. g.rule names a rule that a test breaks on purpose (package mutation).

// inLink is the state of the link from the predecessor. A link carries messages only once it is started by a handshake (R7): the receiving
// member sends a Resume with the message numbers that it has, and the predecessor answers with a Start. Each handshake begins a session of
// flow-control credit (R10).
type inLink struct {
	started   bool   // the handshake of R7 is done
	session   uint64 // counts this member's Resumes; the Start that answers the last one opens the link
	returned  int64  // bytes of credit freed in this session (R10)
	announced int64  // the part of returned that the predecessor was told of
	partial   partial
}

// partial is a fragmented message that has not arrived completely (R11). No other message of the group comes between its fragments, so
// there is at most one.
type partial struct {
	s     *sender
	num   uint64
	class Class
	total uint64
	view  uint64
	body  []byte
}

// outLink is the link to the successor.
type outLink struct {
	started       bool
	session       uint64 // of the Resume that was answered
	window        int64  // the credit that the Resume granted, in bytes
	sent          int64  // bytes of Bulk sent in this session
	credit        int64  // bytes that may still be sent; the last message may take it below zero
	cursor        *entry // the first message not yet sent
	offset        int    // bytes of cursor's message already sent in fragments
	waits         bool   // cursor's message waits for room on the link
	waitingFrames []mark // frames that wait for the messages before them
	pending       resume // the successor's unanswered Resume; none if its session is 0
}

// mark is a queued frame, with closing tokens or a Start with the flag again. It must not overtake the messages that were in the log when
// it was created (R8, R10), or the successor would act on numbers whose messages are still on their way. pos is the log position of the
// last of them.
type mark struct {
	pos   uint64
	frame []byte
	token bool   // the frame carries closing tokens
	rise  []rise // for a Start with the flag again: the successor's numbers once it has the frame
}

// rise says that the successor needs no message of the sender s up to the number to.
type rise struct {
	s  *sender
	to uint64
}

// resume is the content of a Resume frame.
type resume struct {
	session uint64
	fresh   bool // the successor is new, and has no baselines yet
	window  int64
	has     []Baseline // resolved to senders only when answered, as a new member learns of them from its own Start
}

// dropTokens removes the waiting frames that carry closing tokens, which are valid in one view only (R8).
func (o *outLink) dropTokens() {
	k := 0
	for _, m := range o.waitingFrames {
		if !m.token {
			o.waitingFrames[k] = m
			k++
		}
	}
	clear(o.waitingFrames[k:])
	o.waitingFrames = o.waitingFrames[:k]
}

func (g *Group) link(node string, inc uint64) *linkID {
	for i := range g.links {
		if l := &g.links[i]; l.incarnation == inc && l.node == node {
			return l
		}
	}
	return nil
}

func (g *Group) linkUp(node string, inc uint64) bool { return g.link(node, inc) != nil }

// LinkUp tells the group that the link to an incarnation of a node is established, for the first time or again. It must be called before
// the link's frames are received, and earlier outputs must not be sent over the link. A LinkUp without a preceding LinkDown counts as both.
func (g *Group) LinkUp(node string, incarnation uint64) {
	if g.expelled {
		return
	}
	for i := 0; i < len(g.links); i++ {
		if l := g.links[i]; l.node == node {
			g.LinkDown(l.node, l.incarnation)
			i--
		}
	}
	g.links = append(g.links, linkID{node, incarnation, math.MaxInt64})
	g.sendResume()
	g.checkInvariants()
}

// Room tells the group how many bytes the link to an incarnation of a node accepts now. Once they are used up, messages for the successor
// wait in the log until the next call; other frames do not wait. After LinkUp, a link has unlimited room until the first call. waits
// reports whether messages were waiting for this room.
func (g *Group) Room(node string, incarnation uint64, bytes int64) (waits bool) {
	l := g.link(node, incarnation)
	if l == nil {
		return false
	}
	l.room = bytes
	return g.out.waits && g.succ.is(node, incarnation)
}

// LinkDown tells the group that the link to an incarnation of a node has broken. Frames that were sent on it may be lost.
func (g *Group) LinkDown(node string, incarnation uint64) {
	if g.expelled {
		return
	}
	for i, l := range g.links {
		if l.node == node && l.incarnation == incarnation {
			g.links = append(g.links[:i], g.links[i+1:]...)
			break
		}
	}
	g.aside.drop(node, incarnation)
	if g.pred.is(node, incarnation) {
		g.stopInLink()
	}
	if g.succ.is(node, incarnation) {
		g.stopOutLink()
	}
	g.checkInvariants()
}

func (s *sender) is(node string, inc uint64) bool {
	return s != nil && s.id.Incarnation == inc && s.id.Node == node
}

// reset gives up a link on which a rule was violated (R2, R5). Its frames are ignored until its next LinkUp.
func (g *Group) reset(m Member) {
	g.LinkDown(m.Node, m.Incarnation)
	g.emit(Output{Kind: ResetLink, To: m})
}

// stopInLink closes the link from the predecessor, so that it needs a new handshake, and drops a message that has arrived in part.
func (g *Group) stopInLink() {
	g.in.started = false
	if g.rule != mutation.KeepPartial {
		g.in.partial = partial{}
	}
	g.pastViews = nil
}

// stopOutLink closes the link to the successor and drops the messages that were kept for it alone.
func (g *Group) stopOutLink() {
	g.out = outLink{}
	for e := g.log.head; e != nil; {
		next := e.next
		if e.num <= e.s.stable {
			g.remove(e)
		}
		e = next
	}
	for _, s := range g.senders {
		g.returnCredit(s)
	}
	g.returnForgottenCredit()
}

// sendResume asks the predecessor to start its link, if there is one that is up and not started (R7).
func (g *Group) sendResume() {
	if g.pred == nil || g.in.started || !g.linkUp(g.pred.id.Node, g.pred.id.Incarnation) {
		return
	}
	g.in.session++
	free := int64(g.cfg.Window) - g.held            // held is the credit not yet returned to the predecessor
	g.in.returned, g.in.announced = min(0, free), 0 // any excess over the window must be worked off before credit is returned
	b := appendHead(make([]byte, 0, 64+48*len(g.senders)), frameResume, g.view.Version)
	b = fastmsgpack.AppendUint(b, g.in.session)
	b = fastmsgpack.AppendBool(b, g.fresh)
	b = fastmsgpack.AppendUint(b, uint64(max(0, free)))
	b = fastmsgpack.AppendArray(b, 2*len(g.senders))
	for _, s := range g.senders {
		b = fastmsgpack.AppendUint(appendMember(b, s.id), s.recv)
	}
	g.send(g.pred, b)
}

func (g *Group) send(to *sender, frame []byte) {
	g.emit(Output{Kind: Send, To: to.id, Frame: frame})
}

// onResume stores the successor's Resume. flush answers it as soon as this member has joined (R7), so several Resumes that arrive together
// get one answer.
func (g *Group) onResume(p *parsed) {
	r := resume{session: p.session, fresh: p.flag, window: int64(min(p.amount, 1<<40))}
	for _, it := range p.items {
		r.has = append(r.has, Baseline{it.ref.member(), it.a}) // it.a is the last number received from that sender
	}
	g.stopOutLink()
	g.out.pending = r
}

// answerResume starts the link to the successor by answering its Resume (R7). It sends a Start, the messages that the successor lacks in log
// order, Progress, and the closing tokens.
func (g *Group) answerResume() {
	r := g.out.pending
	if r.session == 0 || g.fresh && g.rule != mutation.FreshAnswers {
		return
	}
	g.out = outLink{started: true, session: r.session, window: r.window, credit: r.window, cursor: g.log.head}
	for _, s := range g.senders {
		s.progressSent, s.stableDirty, s.stableSent = false, false, s.stable
		s.forwardedUpTo = s.stable
		if !r.fresh {
			s.forwardedUpTo = ^uint64(0) // unless the Resume lists it, the successor has forgotten this sender and would drop its messages
		}
	}
	if !r.fresh {
		for _, h := range r.has {
			if s := g.find(h.Sender); s != nil {
				s.forwardedUpTo = max(h.Number, s.stable)
			}
		}
	}
	g.send(g.succ, g.encodeStart(r.session, false))
	if g.rule == mutation.ResumeUnordered {
		g.sendLogBySender()
	}
	g.pump()
	g.flushProgress()
	g.sendTokens(func(s *sender) bool { return s.token })
}

// sendLogBySender is used only by the simulator, to break causal order on purpose (mutation.ResumeUnordered). It sends the log sender by
// sender.
func (g *Group) sendLogBySender() {
	room := int64(math.MaxInt64)
	for _, s := range g.senders {
		for e := s.first; e != nil; e = e.after {
			if e.num > s.forwardedUpTo && s != g.succ {
				g.chargeCredit(e, 1)
				g.transmit(e, 1, &room)
			}
		}
	}
	g.out.cursor = nil
}

// encodeStart encodes a Start with the stable number of each sender. again marks a Start that answers no Resume, and only raises those
// numbers.
func (g *Group) encodeStart(session uint64, again bool) []byte {
	b := appendHead(make([]byte, 0, 64+48*len(g.senders)), frameStart, g.view.Version)
	b = fastmsgpack.AppendUint(b, session)
	b = fastmsgpack.AppendBool(b, again)
	b = fastmsgpack.AppendArray(b, 2*len(g.senders))
	for _, s := range g.senders {
		b = fastmsgpack.AppendUint(appendMember(b, s.id), s.stable)
	}
	return b
}

// onStart applies a Start or a Start{again} from the predecessor (R7, R9). Each item names a sender (ref) and its stable number (a). Raised
// numbers are passed on to the successor in a Start{again}.
func (g *Group) onStart(p *parsed) {
	again := p.flag
	if !again {
		if p.session != g.in.session && g.rule != mutation.OpenOlderStart {
			g.discarded++
			return
		}
		g.in.started = true
		g.pastViews = nil
		if g.rule != mutation.KeepPartial {
			g.in.partial = partial{}
		}
		if g.fresh {
			g.adoptBaselines(p)
			return
		}
	}
	if g.raiseBaselines(p) && g.out.started {
		m := mark{pos: g.log.pos, frame: g.encodeStart(0, true)}
		for _, s := range g.senders {
			m.rise = append(m.rise, rise{s, s.stable})
		}
		g.queueBehindLog(m)
	}
}

// adoptBaselines applies a new member's first Start, from which the member takes its baselines: the numbers after which it receives each sender's
// messages (R9).
func (g *Group) adoptBaselines(p *parsed) {
	g.fresh = false
	for _, s := range g.senders {
		s.listed = false
	}
	base := make([]Baseline, 0, len(p.items))
	for _, it := range p.items {
		s := g.findRef(it.ref)
		if s == nil {
			s = &sender{id: it.ref.member(), index: -1, state: stateClosing}
			g.senders = append(g.senders, s)
		}
		s.listed = true
		s.setBaseline(it.a)
		base = append(base, Baseline{s.id, it.a})
	}
	g.emit(Output{Kind: Joined, Baselines: base})
	g.closeUnlisted(g.view.Version)
	g.reportedRecv, g.reportedPers = g.me.stable, g.me.persisted
}

// raiseBaselines applies any Start after the first. It raises the stable numbers, and the baselines where this member has missed messages
// (R7, R9). A member misses messages that became stable in a view without it, since the others may have dropped those from their logs. Its
// user is then told BaselineRaised, and has to get the content in another way. raiseBaselines reports whether anything changed.
func (g *Group) raiseBaselines(p *parsed) bool {
	changed := false
	for _, s := range g.senders {
		s.listed = false
	}
	for i := range p.items {
		it := &p.items[i]
		s := g.findRef(it.ref)
		if s == nil {
			continue
		}
		s.listed = true
		switch {
		case it.a <= s.stable || s == g.me:
			continue
		case it.a > s.recv && g.rule == mutation.NoRaise:
			continue
		case it.a > s.recv:
			from := s.recv
			s.setBaseline(it.a)
			g.raised++
			g.emit(Output{Kind: BaselineRaised, Sender: s.id, From: from, Number: it.a})
			g.repeatTokenIfAdvanced(s)
		default:
			s.stable = it.a
		}
		changed = true
		g.dropStable(s)
		g.forgetClosedBy(s)
	}
	return g.closeUnlisted(p.view) || changed
}

// closeUnlisted closes the departed senders that a Start of the given view could have listed but did not, because the predecessor has
// already closed and forgotten them (R7). It reports whether there were any.
func (g *Group) closeUnlisted(view uint64) bool {
	changed := false
	for i := 0; i < len(g.senders); i++ {
		s := g.senders[i]
		if s.state != stateClosing || s.listed || s.id.JoinIndex > view { // a sender that joined after that view cannot be listed
			continue
		}
		changed = true
		g.emit(Output{Kind: SenderClosed, Sender: s.id, Number: s.recv})
		s.stable = s.recv
		g.dropStable(s)
		g.forget(s)
		g.forgetClosedBy(s)
		i = -1 // g.senders has changed, so the scan begins again
	}
	return changed
}

// queueBehindLog queues a frame behind the messages in the log, and sends all that can be sent.
func (g *Group) queueBehindLog(m mark) {
	if !g.out.started {
		return
	}
	if g.cfg.checkReached("WaitingFrames", len(g.out.waitingFrames) >= g.cfg.WaitingFrames) {
		g.reset(g.succ.id)
		return
	}
	g.out.waitingFrames = append(g.out.waitingFrames, m)
	g.pump()
}
