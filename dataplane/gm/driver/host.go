package driver

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/gm"
	"warren/dataplane/link"
	"warren/metadata/base/rwlock"
)

// This file has the Host, which connects the node's links to its groups. A group is the ring of one queue, and a Member is this node's part
// in it. Each member belongs to an actor, which handles the events in its mailbox one at a time. A reset restarts one group's traffic with
// a peer after frames may have been lost, and leaves the link between the nodes up.

// The kinds of link frames that this package sends and receives (doc.go).
const (
	KindRing      = link.FirstUserKind
	KindReset     = link.FirstUserKind + 1
	KindResetDone = link.FirstUserKind + 2
)

// Links is what a Host needs of a link.Transport.
type Links interface {
	Node() string
	HandleFrame(kind link.FrameKind, h func(from link.PeerID, body []byte))
	Watch(w link.Watcher)
	// Queue, Sending, Flush, FlushNow, Reset and Recycle: see link.Transport.
	Sending(to link.PeerID, f link.Flow) bool
	Queue(to link.PeerID, f link.Flow, kind link.FrameKind, parts ...[]byte) (room int, err error)
	Flush(to link.PeerID)
	FlushNow(to link.PeerID)
	Reset(node string)
	Recycle(body []byte)
}

// Lane is the lane of a link.Flow that ring frames use. The flow's Queue is the group's id.
const Lane = 0

// Config holds a Host's limits. Zero values mean the defaults named.
type Config struct {
	// MailboxEvents is the number of events that may wait in one actor. Default 65536.
	MailboxEvents int
	// MailboxBytes limits the ring frames that wait in one actor. Default 640 MiB, above what credit allows (R10): a group's
	// window and the largest message.
	MailboxBytes int
	// EarlyFrames and EarlyBytes limit the buffered frames of all groups that are not hosted yet. The defaults are 262144 frames and 32
	// MiB, because a node may lag behind the others by one import of as many queues as a cluster holds.
	EarlyFrames, EarlyBytes int
	// Log, default slog.Default.
	Log *slog.Logger
}

// maxLeft bounds the groups that are remembered after their member left.
const maxLeft = 1 << 18

func (c Config) withDefaults() Config {
	for v, def := range map[*int]int{
		&c.MailboxEvents: 65536, &c.MailboxBytes: 640 << 20, &c.EarlyFrames: 1 << 18, &c.EarlyBytes: 32 << 20,
	} {
		if *v <= 0 {
			*v = def
		}
	}
	if c.Log == nil {
		c.Log = slog.Default()
	}
	return c
}

// Host runs the groups of one node. All methods may be called from any goroutine, Join excepted.
//
// Lock order: Host.mu, then Actor.mu, then audience.mu, then workers.mu.
type Host struct {
	cfg   Config
	links Links
	node  string
	log   *slog.Logger
	made  time.Time

	workers  workers     // the goroutines that run the actors
	audience audience    // the actors that are told when a link goes up or down
	late     lazyFlusher // makes members send their lazy frames in time

	// queues pools the slices of mailboxes. Only a running actor needs one, so 10,000 idle actors hold none.
	queues  sync.Pool
	buffers sync.Pool // of *gm.Buffers, likewise

	overflows atomic.Uint64 // mailboxes that were full
	warm      atomic.Int64  // actors that keep large output buffers
	closing   atomic.Bool

	mu      rwlock.Mutex
	members map[uint64]*Member
	// left holds the groups that had a member here. leftUnknown means that there were too many to remember, so any group may have had one.
	left        map[uint64]struct{}
	leftUnknown bool
	nodes       map[string]*nodeLink
	aside       asideFrames // the buffered frames of groups that are not hosted yet
	ended       endedGroups // the groups that have ended most recently
}

// nodeLink is the link to one node.
type nodeLink struct {
	id      link.PeerID
	up      bool
	evicted bool // buffered frames from this link were dropped, so a group that joins must reset its link
}

// NewHost makes a Host and registers it with the links, which must not have been started yet.
func NewHost(links Links, cfg Config) *Host {
	h := &Host{
		cfg: cfg.withDefaults(), links: links, node: links.Node(), made: time.Now(),
		members: map[uint64]*Member{}, nodes: map[string]*nodeLink{},
	}
	h.audience.init()
	h.log = h.cfg.Log.With("node", h.node)
	h.queues.New = func() any { q := make([]event, 0, 4); return &q }
	h.buffers.New = func() any { return new(gm.Buffers) }
	links.HandleFrame(KindRing, h.onRingFrame)
	links.HandleFrame(KindReset, h.onResetFrame)
	links.HandleFrame(KindResetDone, h.onResetDoneFrame)
	links.Watch(h)
	return h
}

// Close ends every actor, and waits for all their goroutines. Running actors finish their present event, waiting events are dropped, and
// posting fails with ErrClosed. The links may be closed before or after.
func (h *Host) Close() {
	h.closing.Store(true)
	h.late.stop()
	h.audience.stop()
	h.workers.stop()
}

// age is the time since the host was made, in nanoseconds.
func (h *Host) age() int64 { return int64(time.Since(h.made)) }

// register adds a member, and posts to it the frames that were buffered for its group. Where frames may have been lost, it first has the
// group's links reset.
func (h *Host) register(m *Member) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closing.Load() {
		return ErrClosed
	}
	if h.members[m.id] != nil {
		return ErrHosted
	}
	h.members[m.id] = m
	// This runs under the lock, so that no frame that arrives now overtakes the buffered ones.
	hadMemberBefore := h.hadMemberBefore(m.id)
	for _, n := range h.nodes {
		if n.up && (n.evicted || hadMemberBefore) {
			// With false, the event is posted even to a full mailbox.
			_ = m.actor.post(event{kind: evReset, member: m, from: n.id}, false)
		}
	}
	for _, f := range h.aside.take(m.id) {
		m.actor.postFrame(m, f.from, f.frame)
	}
	return nil
}

// unregister removes a member, and returns the peers whose resets it has not answered.
func (h *Host) unregister(m *Member) []link.PeerID {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.members[m.id] == m {
		delete(h.members, m.id)
		h.noteLeft(m.id)
	}
	return m.unanswered
}

// noteLeft remembers that a member of the group has left. Frames that were on their way to it, such as a neighbour's Resume, may be meant
// for this node's next member, so that member begins by resetting the group's links. h.mu is held.
func (h *Host) noteLeft(group uint64) {
	if len(h.left) >= maxLeft {
		h.left, h.leftUnknown = nil, true
	}
	if h.left == nil {
		h.left = map[uint64]struct{}{}
	}
	h.left[group] = struct{}{}
}

// hadMemberBefore says whether the group may have had a member here before, and forgets it. h.mu is held.
func (h *Host) hadMemberBefore(group uint64) bool {
	_, was := h.left[group]
	delete(h.left, group)
	return was || h.leftUnknown || h.ended.has(group)
}

// at returns the entry of a node. h.mu is held for writing.
func (h *Host) at(node string) *nodeLink {
	n := h.nodes[node]
	if n == nil {
		n = &nodeLink{}
		h.nodes[node] = n
	}
	return n
}

// linkTo returns the present state of the link to node. Later changes reach the member as notices (events for all actors).
func (h *Host) linkTo(node string) *memberLink {
	h.mu.RLock()
	defer h.mu.RUnlock()
	l := &memberLink{node: node, since: h.audience.last.Load().notice}
	if n := h.nodes[node]; n != nil {
		l.id, l.up = n.id, n.up
	}
	return l
}

// LinkUp is called by the links.
func (h *Host) LinkUp(id link.PeerID) { h.setLinkState(id, true) }

// LinkDown is called by the links. Frames kept for groups that are not hosted go with their link (R5).
func (h *Host) LinkDown(id link.PeerID, _ link.Cause) { h.setLinkState(id, false) }

// setLinkState records that a link is up or down, and notifies all actors.
func (h *Host) setLinkState(id link.PeerID, up bool) {
	h.mu.Lock()
	n := h.at(id.Node)
	n.id, n.up, n.evicted = id, up, false
	kind := evLinkUp
	if !up {
		kind = evLinkDown
		h.aside.drop(id)
	}
	h.audience.add(event{kind: kind, from: id})
	h.mu.Unlock()
	h.wake()
}

// LinkRoom is called by the links.
func (h *Host) LinkRoom(id link.PeerID, f link.Flow, room int) {
	if f.Lane != Lane {
		return
	}
	h.mu.RLock()
	m := h.members[f.Queue]
	h.mu.RUnlock()
	if m != nil {
		_ = m.actor.post(event{kind: evRoom, member: m, from: id, room: room}, false)
	}
}

// resetPeer has the whole link to a node re-established, after the node has sent a malformed frame.
func (h *Host) resetPeer(id link.PeerID) {
	h.mu.RLock()
	n := h.nodes[id.Node]
	same := n != nil && n.id == id
	h.mu.RUnlock()
	if same {
		h.links.Reset(id.Node)
	}
}

// onRingFrame posts a ring frame to the member of its group. Without a member the frame is buffered, unless the group has ended.
func (h *Host) onRingFrame(from link.PeerID, body []byte) {
	group, n := binary.Uvarint(body)
	if n <= 0 {
		h.log.Error("ring frame without a group, closing the link", "peer", from.Node)
		h.links.Reset(from.Node)
		return
	}
	frame := body[n:]
	h.mu.RLock()
	m := h.members[group]
	if m != nil {
		m.actor.postFrame(m, from, frame)
	}
	h.mu.RUnlock()
	if m != nil {
		return
	}
	// Buffering needs the write lock, and a member may have registered before it is taken.
	h.mu.Lock()
	defer h.mu.Unlock()
	m = h.members[group]
	if m != nil {
		m.actor.postFrame(m, from, frame)
		return
	}
	if h.ended.has(group) {
		return
	}
	for _, id := range h.aside.keep(group, from, frame, h.cfg) { // keep returns the links whose frames it has dropped for room
		if n := h.at(id.Node); n.id == id {
			n.evicted = true
		}
	}
}

// onResetFrame handles a peer's request to restart one group's link. The group's member answers it, or else the host does.
func (h *Host) onResetFrame(from link.PeerID, body []byte) {
	group, n := binary.Uvarint(body)
	if n <= 0 {
		h.malformedReset(from)
		return
	}
	h.mu.Lock()
	m := h.members[group]
	if m != nil {
		if !slices.Contains(m.unanswered, from) {
			m.unanswered = append(m.unanswered, from)
		}
		_ = m.actor.post(event{kind: evPeerReset, member: m, from: from}, false)
	} else {
		// The group has no member here, so only its buffered frames from before the reset have to be dropped.
		h.aside.dropFrom(group, from)
	}
	h.mu.Unlock()
	if m == nil {
		h.answerReset(from, group)
	}
}

// answerReset answers for a group that has no member here.
func (h *Host) answerReset(to link.PeerID, group uint64) {
	if _, err := h.links.Queue(to, link.Flow{Queue: group, Lane: Lane}, KindResetDone, binary.AppendUvarint(nil, group)); err == nil {
		h.links.Flush(to)
	}
}

// noteAnswered records that the member has answered a peer's reset.
func (h *Host) noteAnswered(m *Member, peer link.PeerID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	m.unanswered = slices.DeleteFunc(m.unanswered, func(id link.PeerID) bool { return id == peer })
}

// onResetDoneFrame posts a peer's answer to a reset to the group's member.
func (h *Host) onResetDoneFrame(from link.PeerID, body []byte) {
	group, n := binary.Uvarint(body)
	if n <= 0 {
		h.malformedReset(from)
		return
	}
	h.mu.RLock()
	defer h.mu.RUnlock()
	if m := h.members[group]; m != nil {
		m.actor.postResetDone(m, from)
	}
}

func (h *Host) malformedReset(from link.PeerID) {
	h.log.Error("malformed reset of a group, closing the link", "peer", from.Node)
	h.links.Reset(from.Node)
}

// Stats counts what a Host holds.
type Stats struct {
	Groups      int
	EarlyFrames int
	EarlyBytes  int
	Overflows   uint64 // times that a group's link was given up because its mailbox was full
}

// Stats returns the present numbers.
func (h *Host) Stats() Stats {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return Stats{len(h.members), h.aside.count, h.aside.bytes, h.overflows.Load()}
}

// String is for logs.
func (s Stats) String() string {
	return fmt.Sprintf("groups=%d aside=%d/%dB overflows=%d", s.Groups, s.EarlyFrames, s.EarlyBytes, s.Overflows)
}
