package driver

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"warren/dataplane/gm"
	"warren/dataplane/link"
)

// This file connects one gm.Group to the node's links. A member collects the group's frames for each link, and submits them at the next
// flush. A lazy frame is not urgent, and may wait for a later one. All groups share a node's link, so a reset restarts only this group's
// use of the link.

// ErrHosted: the group has a member on this node already.
var ErrHosted = errors.New("driver: the group has a member here already")

// Member is an actor's membership in a group. Its methods may be called on the actor's goroutine only, that is from
// inside the Handler's methods.
type Member struct {
	host  *Host
	actor *Actor
	id    uint64
	head  []byte // id as it is encoded before each frame
	group *gm.Group
	links []*memberLink
	left  bool
	late  bool     // the host will post evFlushLazy
	parts [][]byte // a buffer that submit reuses
	// broadcast is set if the member has broadcast since the last flush.
	broadcast bool
	// unanswered lists the peers that have asked for a reset of the group's link, and keep it down until they get the answer. It is guarded
	// by Host.mu.
	unanswered []link.PeerID
}

// memberLink is the state of the link to one node as the group knows it, with the frames that wait to be sent there.
type memberLink struct {
	node  string
	since uint64 // the newest notice (event for all actors) at the time when id and up were read
	id    link.PeerID
	up    bool
	reset bool // a reset was requested and is not answered yet; the group sees the link as down
	queue []outFrame
	lazy  bool // no frame in queue is urgent
}

// outFrame is one frame of a group, or the reset of its link.
type outFrame struct {
	kind  link.FrameKind
	frame []byte
	rest  [][]byte // the remaining parts of the frame; see gm.Output
}

// Join makes the actor a member of a group; the caller installs the first view next. It must be called from inside the actor's handler. The
// group id is the queue's id, which is the same on all nodes. The errors are ErrHosted (call Leave first) and ErrClosed.
func (h *Host) Join(a *Actor, group uint64, cfg gm.Config) (*Member, error) {
	if a.member != nil {
		return nil, fmt.Errorf("%w: group %d, actor of group %d", ErrHosted, group, a.member.id)
	}
	m := &Member{host: h, actor: a, id: group, head: binary.AppendUvarint(nil, group), group: gm.New(cfg)}
	if err := h.register(m); err != nil {
		return nil, fmt.Errorf("driver: join group %d: %w", group, err)
	}
	a.member = m
	return m, nil
}

// Install hands over the next view (R6); views come in the order of the metadata log, each once. It fails only with
// ErrClosed, after Leave.
func (m *Member) Install(v gm.View) error {
	if m.left {
		return ErrClosed
	}
	for i, member := range v.Members {
		if member.Node != m.host.node && m.neighbour(v, i) {
			m.link(member.Node)
		}
	}
	m.group.Install(v)
	return nil
}

// neighbour reports whether the i-th member of v is next to this node's member in the ring.
func (m *Member) neighbour(v gm.View, i int) bool {
	n := len(v.Members)
	return v.Members[(i+1)%n].Node == m.host.node || v.Members[(i+n-1)%n].Node == m.host.node
}

// Broadcast sends payload, which the ring keeps, to all members, this one included, and returns its number (R1). Errors:
// those of gm.Group.Broadcast (gm.ErrWindowFull: gm.WindowOpen follows), ErrClosed after Leave.
func (m *Member) Broadcast(class gm.Class, payload []byte) (uint64, error) {
	return m.BroadcastParts(class, payload, nil)
}

// Full says whether the window has no room for bulk now (gm.Group.Full).
func (m *Member) Full() bool { return !m.left && m.group.Full() }

// MarkLazy marks this member's newest message as not urgent (gm.Group.Lazy).
func (m *Member) MarkLazy(number uint64) {
	if !m.left {
		m.group.Lazy(number)
	}
}

// MarkAwaited says that sender waits for the receipt of its message number, durable or not (gm.Group.Awaited).
func (m *Member) MarkAwaited(sender gm.Member, number uint64) {
	if !m.left {
		m.group.Awaited(sender, number)
	}
}

// Persisted says that everything of sender up to number is durable here (R3). Unknown senders are ignored.
func (m *Member) Persisted(sender gm.Member, upTo uint64) {
	if !m.left {
		m.group.Persisted(sender, upTo)
	}
}

// Leave ends the membership: no output follows, frames of the group are not taken any more. Leave twice does nothing.
func (m *Member) Leave() {
	if m.left {
		return
	}
	for _, l := range m.links {
		if l.lazy && len(l.queue) > 0 { // lazy removals must not be lost, or the next master would deliver their messages again
			m.submit(l)
		}
	}
	m.left = true
	for _, peer := range m.host.unregister(m) {
		m.host.answerReset(peer, m.id)
	}
	if m.actor.member == m {
		m.actor.unblockAllLinks() // the answers to its resets may arrive when there is no member to reopen the links
		m.actor.member = nil
	}
}

// Sending says whether messages for the successor have not left this node because the link to it has no room.
func (m *Member) Sending() bool {
	st := m.group.Stats()
	if st.LinkFull {
		return true
	}
	for _, l := range m.links {
		if l.up && l.node == st.Successor.Member.Node {
			return m.host.links.Sending(l.id, link.Flow{Queue: m.id, Lane: Lane})
		}
	}
	return false
}

// Group returns the member's state machine, for reading only: View, Received, Stable, Stats, ….
func (m *Member) Group() *gm.Group { return m.group }

// ID is the group's.
func (m *Member) ID() uint64 { return m.id }

// link returns the member's record of the link to node. At the first call, the member begins to watch that link.
func (m *Member) link(node string) *memberLink {
	for _, l := range m.links {
		if l.node == node {
			return l
		}
	}
	l := m.host.linkTo(node)
	m.links = append(m.links, l)
	if l.up {
		m.linkUp(l)
	}
	return l
}

// watchesLinkOf reports whether an event is a change of a link that the member watches, and is newer than the member's record of that link.
func (m *Member) watchesLinkOf(e *event) bool {
	return e.notice != 0 && slices.ContainsFunc(m.links, func(l *memberLink) bool { return l.node == e.from.Node && l.since < e.notice })
}

// firstRoom is how many bytes a group may send before the link has reported its room.
const firstRoom = 64 << 10

func (m *Member) linkUp(l *memberLink) {
	m.group.LinkUp(l.node, l.id.Incarnation)
	m.group.Room(l.node, l.id.Incarnation, firstRoom)
}

// handleLinkEvent handles one event from the links. It drains the outputs before a link changes, so that no earlier output is sent over the new link.
// It does not drain them after each frame, so that the group can coalesce progress and credit.
func (m *Member) handleLinkEvent(a *Actor, e *event) {
	if e.kind == evFlushLazy {
		m.late = false
		for _, l := range m.links {
			l.lazy = false
		}
		return
	}
	l := m.link(e.from.Node)
	switch e.kind {
	case evFrame:
		if l.up && l.id == e.from {
			m.receive(l, e.frame)
		}
	case evLinkUp:
		if l.id == e.from && l.up {
			return // it was up when the member began to watch
		}
		a.drain()
		l.id, l.up, l.reset, l.queue = e.from, true, false, nil
		m.linkUp(l)
	case evRoom:
		if e.room > 0 && l.up && l.id == e.from {
			m.group.Room(l.node, l.id.Incarnation, int64(e.room))
		}
	case evLinkDown:
		a.unblockLink(e.from)
		if l.id != e.from || !l.up {
			return
		}
		a.drain()
		l.up, l.reset, l.queue = false, false, nil
		m.group.LinkDown(l.node, l.id.Incarnation)
	default:
		if l.up && l.id == e.from {
			a.drain()
			m.restartLink(l, e.kind)
		}
	}
}

// restartLink handles the steps that restart the group's link at both ends, as if it had broken and come back (R7). One end asks (evReset), and
// treats the link as down until the answer (evResetDone). The other end sends that answer before any frame of the restarted link.
func (m *Member) restartLink(l *memberLink, why eventKind) {
	switch why {
	case evReset:
		m.actor.blockLink(l.id) // drops the link's ring frames until the answer
		if l.reset {
			return
		}
		l.reset, l.lazy, l.queue = true, false, append(l.queue, outFrame{kind: KindReset})
		m.group.LinkDown(l.node, l.id.Incarnation)
	case evPeerReset:
		l.lazy, l.queue = false, append(l.queue, outFrame{kind: KindResetDone})
		if !l.reset {
			m.linkUp(l)
		}
	case evResetDone:
		l.reset = false
		m.linkUp(l)
	}
}

// receive hands a frame to the group. A malformed frame ends the whole link to its node.
func (m *Member) receive(l *memberLink, frame []byte) {
	if err := m.group.Receive(gm.Member{Node: l.node, Incarnation: l.id.Incarnation}, frame); err != nil {
		m.host.log.Error("malformed ring frame, closing the link", "queue", m.id, "peer", l.node, "error", err)
		l.up, l.reset, l.queue = false, false, nil
		m.group.LinkDown(l.node, l.id.Incarnation)
		m.host.resetPeer(l.id)
	} else if m.group.Copied() { // the group keeps no reference to the frame
		m.host.links.Recycle(frame)
	}
}

// resetLink carries out gm.ResetLink: the group has given the link up, so both ends restart it. Other groups on the same link are not
// affected.
func (m *Member) resetLink(to gm.Member) {
	l := m.link(to.Node)
	if !l.up || l.id.Incarnation != to.Incarnation {
		return
	}
	m.host.log.Error("ring defect, resuming the group's link", "queue", m.id, "peer", to.Node)
	_ = m.actor.post(event{kind: evReset, member: m, from: l.id}, false) // false: even if the mailbox is full
}

// send queues a frame for the next flush. The frame is dropped if the link to its addressee is not up.
func (m *Member) send(o *gm.Output) {
	if l := m.link(o.To.Node); l.up && l.id.Incarnation == o.To.Incarnation {
		// The queue stays lazy only while all its frames are, and for at most maxLazy frames.
		l.lazy = o.Lazy && (l.lazy || len(l.queue) == 0) && len(l.queue) < maxLazy
		l.queue = append(l.queue, outFrame{kind: KindRing, frame: o.Frame, rest: o.Rest})
	}
}

// flush gives the collected frames to the links. Lazy frames stay until an urgent frame joins them, or until evFlushLazy.
func (m *Member) flush() {
	keeps := false
	for _, l := range m.links {
		if len(l.queue) == 0 {
			continue
		}
		if l.lazy {
			keeps = true
			continue
		}
		m.submit(l)
		clear(l.queue)
		l.queue = l.queue[:0]
		if cap(l.queue) > 64 {
			l.queue = nil
		}
	}
	switch {
	case keeps && !m.late:
		m.host.late.add(m)
	case m.late && !keeps:
		m.host.late.remove(m)
	}
	m.late, m.broadcast = keeps, false
}

// submit queues the gathered frames and tells the group how much more the link takes.
func (m *Member) submit(l *memberLink) {
	flow := link.Flow{Queue: m.id, Lane: Lane}
	room := 0
	for i := range l.queue {
		f := &l.queue[i]
		if f.kind == KindResetDone {
			m.host.noteAnswered(m, l.id)
		}
		m.parts = append(append(m.parts[:0], m.head, f.frame), f.rest...)
		var err error
		if room, err = m.host.links.Queue(l.id, flow, f.kind, m.parts...); err != nil {
			// If the link is gone, LinkDown follows, and everything is sent again on the next link.
			if !errors.Is(err, link.ErrNotConnected) {
				m.host.log.Error("ring frame not sent", "queue", m.id, "peer", l.node, "error", err)
			}
			break
		}
	}
	clear(m.parts[:cap(m.parts)]) // an earlier frame may have had more parts than the last
	if m.broadcast {              // a master sends its deliveries next, and they can share the write
		m.host.links.Flush(l.id)
	} else {
		m.host.links.FlushNow(l.id)
	}
	if m.group.Room(l.node, l.id.Incarnation, int64(room)) && room > 0 {
		_ = m.actor.post(event{kind: evRoom, member: m, from: l.id}, false) // the group sends more in the next batch
	}
}
