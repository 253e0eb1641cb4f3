package gm

import "warren/dataplane/gm/internal/mutation"

// asideFrames buffers, in order, the frames of views that this member has not installed yet (R5, the protocol's rule for frames of other
// views).
type asideFrames struct {
	frames []asideFrame
	bytes  int64
}

type asideFrame struct {
	from  Member
	frame []byte
}

// Kept is a frame of a view that the member had not installed.
type Kept struct {
	From  Member // Node and Incarnation
	Frame []byte
}

// Leftover returns, once, the frames that an expelled member still had buffered, in order. Its node may join the group again under the same
// incarnation, and the frames may be meant for that new member. The caller keeps them like the frames of a group that does not exist yet,
// and hands them to the new Group's Receive, unless their link has broken in between.
func (g *Group) Leftover() []Kept {
	if !g.expelled {
		return nil
	}
	var k []Kept
	for _, f := range g.aside.frames {
		k = append(k, Kept{f.from, f.frame})
	}
	g.aside = asideFrames{}
	return k
}

// drop discards the buffered frames that came from an incarnation of a node.
func (a *asideFrames) drop(node string, inc uint64) {
	k := 0
	for _, f := range a.frames {
		if f.from.Node == node && f.from.Incarnation == inc {
			a.bytes -= int64(len(f.frame)) + MessageOverhead
			continue
		}
		a.frames[k] = f
		k++
	}
	clear(a.frames[k:])
	a.frames = a.frames[:k]
	if k == 0 {
		a.frames = nil
	}
}

// Receive processes a frame of this group that has arrived over the link to from, whose JoinIndex is ignored. The group keeps frame, so the
// caller must not change it. A *FrameError means that the frame is malformed; the caller then closes the link and calls LinkDown.
func (g *Group) Receive(from Member, frame []byte) error {
	g.copied = false
	if g.expelled || !g.linkUp(from.Node, from.Incarnation) {
		g.discarded++
		return nil
	}
	why := "longer than the limit"
	if len(frame) <= g.cfg.MaxFrame {
		why = g.parsedFrame.parse(frame, g.cfg.MaxMessage)
	}
	if why == "" {
		g.copied = g.parsedFrame.typ == frameFragment && g.parsedFrame.view <= g.view.Version
		why = g.dispatch(from, &g.parsedFrame)
	}
	g.parsedFrame.raw, g.parsedFrame.body = nil, nil // an idle group holds no frame
	if why != "" {
		return &FrameError{From: from, Reason: why}
	}
	g.checkInvariants()
	return nil
}

// Copied reports whether the group has kept no reference to the frame of the last Receive, so that its memory may be reused. That is the
// case for the fragments of a large message.
func (g *Group) Copied() bool { return g.copied }

// dispatch checks a frame's view and origin (R5), and passes the frame to the handler of its type. It returns why the frame is malformed,
// or "".
func (g *Group) dispatch(from Member, p *parsed) string {
	isPred := g.pred.is(from.Node, from.Incarnation)
	isSucc := g.succ.is(from.Node, from.Incarnation)
	if p.typ == frameCredit {
		// Credit belongs to a link's session, not to a view. Holding it back could stop a group for as long as the views differ.
		if isSucc && p.view >= g.succ.id.JoinIndex {
			g.onCredit(p)
		}
		return ""
	}
	if p.view > g.view.Version {
		g.keepAside(from, p)
		return ""
	}
	// A view's version and a member's JoinIndex are both Raft indexes, so this frame is from before this member joined.
	if p.view < g.cfg.Self.JoinIndex {
		g.discarded++
		return ""
	}
	if p.view < g.view.Version && !g.acceptsOlderView(p) {
		g.discarded++
		return ""
	}
	if p.typ == frameResume {
		if !isSucc {
			g.discarded++
			return ""
		}
		g.onResume(p)
		return ""
	}
	// In a Start, p.flag is the flag "again". A Start without that flag answers this member's Resume. It is the only frame that may come
	// before the link is started.
	answering := p.typ == frameStart && !p.flag
	// g.rule names a rule that the simulator breaks on purpose, to prove that its checkers notice.
	if g.rule == mutation.AcceptAnybody && (p.typ == frameData || p.typ == frameBatch || p.typ == frameStable) {
		isPred, answering = true, true
	}
	// All remaining types of frame must come from the predecessor, and from a view in which the predecessor had already joined.
	if !isPred || g.pred == nil || p.view < g.pred.id.JoinIndex || !g.in.started && !answering {
		g.discarded++
		return ""
	}
	g.trimPastViews(p.view)
	switch p.typ {
	case frameStart:
		g.onStart(p)
	case frameProgress:
		return g.onProgress(p)
	case frameClosing:
		g.onTokens(p)
	case frameStable:
		return g.onStable(from, p)
	case frameBatch:
		return g.onBatch(from, p)
	default:
		return g.onData(from, p)
	}
	return ""
}

// acceptsOlderView reports whether a frame of an older view than this member's is accepted (R5). Only messages, Stable frames and a Start
// with the flag "again" are accepted, unless the simulator breaks that rule on purpose (g.rule).
func (g *Group) acceptsOlderView(p *parsed) bool {
	switch p.typ {
	case frameData, frameFragment, frameBatch, frameStable:
		return true
	case frameStart:
		return p.flag || g.rule == mutation.OpenOlderStart
	case frameProgress:
		return g.rule == mutation.KeepWatermarks
	case frameClosing:
		return g.rule == mutation.OldToken
	}
	return false
}

// keepAside buffers a frame of a view that is not installed yet. If the buffer exceeds its limit, the frame's link is reset (R5).
func (g *Group) keepAside(from Member, p *parsed) {
	g.aside.frames = append(g.aside.frames, asideFrame{from, p.raw})
	g.aside.bytes += int64(len(p.raw)) + MessageOverhead
	if g.aside.bytes > int64(g.cfg.KeepAside) {
		g.defects.Overflow++
		g.reset(from)
	}
}

// replayAside processes the buffered frames after a view was installed. Frames of still newer views are buffered again.
func (g *Group) replayAside() {
	if len(g.aside.frames) == 0 {
		return
	}
	list := g.aside
	g.aside = asideFrames{}
	for _, f := range list.frames {
		if g.expelled {
			return
		}
		if !g.linkUp(f.from.Node, f.from.Incarnation) {
			continue
		}
		why := g.parsedFrame.parse(f.frame, g.cfg.MaxMessage)
		if why == "" {
			why = g.dispatch(f.from, &g.parsedFrame)
		}
		if why != "" {
			g.defects.UnknownView++
			g.reset(f.from)
		}
	}
}

// trimPastViews drops the member lists of views before the given one, which the predecessor no longer uses.
func (g *Group) trimPastViews(view uint64) {
	k := 0
	for k < len(g.pastViews) && g.pastViews[k].version < view {
		k++
	}
	if k > 0 {
		g.pastViews = g.pastViews[k:]
	}
}

// resolve finds the sender that a frame of that view names: nil if it is unknown or forgotten. ok is false if the frame
// cannot be read: the view was never installed here, or has fewer members.
func (g *Group) resolve(view uint64, r ref) (s *sender, ok bool) {
	if r.index < 0 {
		return g.findRef(r), true
	}
	ring := g.ring
	if view != g.view.Version {
		ring = nil
		for _, h := range g.pastViews {
			if h.version == view {
				ring = h.ring
			}
		}
	}
	if r.index >= len(ring) {
		return nil, false
	}
	s = ring[r.index]
	if s.state == stateForgotten {
		s = nil
	}
	return s, true
}

// handleUnknownSender handles a frame whose sender resolve could not find. A frame of the present view is malformed. For any other view, it resets
// the link.
func (g *Group) handleUnknownSender(from Member, p *parsed) string {
	if p.view == g.view.Version {
		return "member index outside of the view"
	}
	g.defects.UnknownView++
	g.reset(from)
	return ""
}
