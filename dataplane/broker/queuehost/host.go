package queuehost

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"warren/dataplane/backingqueue"
	"warren/dataplane/backingqueue/store"
	"warren/dataplane/broker/deadletter"
	"warren/dataplane/broker/replacement"
	"warren/dataplane/broker/tasks"
	"warren/dataplane/broker/throttle"
	"warren/dataplane/gm/driver"
	"warren/dataplane/link"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// Metadata is what a Host needs of the metadata.
type Metadata interface {
	View(func(*state.State))
	// Propose has a command executed. A refusal is in the result.
	Propose(context.Context, state.Command) (state.Result, error)
	// WaitApplied returns when this node has applied the log up to index.
	WaitApplied(ctx context.Context, index uint64) error
	IsLeader() bool
}

// Clock is the time by which messages and queues expire.
type Clock interface {
	// Time is in Unix milliseconds, the same on all nodes.
	Time() int64
}

// Leases is the node's knowledge of leases (docs/design/metadata.md, Never two masters).
type Leases interface {
	// Now reads the clock of the leases.
	Now() time.Duration
	// HeldUntil is when the lease ends that this node holds from another; 0: it holds none.
	HeldUntil(node string, incarnation uint64) time.Duration
	// OutstandingUnfenced is how long the longest lease still runs that this node granted to one that was declared down without
	// being fenced.
	OutstandingUnfenced() time.Duration
}

// Peers are the links to the other nodes; see link.Transport.
type Peers interface {
	Call(ctx context.Context, node, method string, body []byte) ([]byte, error)
	Queue(to link.PeerID, f link.Flow, kind link.FrameKind, parts ...[]byte) (room int, err error)
	Flush(to link.PeerID)
	Peer(node string) (link.PeerInfo, bool)
}

// Clients is the clients' side of queues on this node and, through it, on the others.
type Clients interface {
	deadletter.Targets
	// Send hands a message of the queue process to the clients' side on a node; it does not wait. Messages keep their order. room is how
	// many bytes more the way there takes now. If it is not positive, Host.LinkRoom follows, or the link's end.
	Send(queue backingqueue.ID, to protocol.NodeID, m protocol.Message) (room int64)
	// NoteConsumer records that an auto-delete queue had a consumer.
	NoteConsumer(context.Context, *state.Queue) error
	// DeleteUnused deletes a queue unless it has a consumer by now.
	DeleteUnused(context.Context, *state.Queue) error
}

// Config says what a Host works with. Nothing may be left out but the limits.
type Config struct {
	Self     protocol.NodeID
	Log      *slog.Logger
	Store    *store.Store
	Rings    *driver.Host
	Metadata Metadata
	Leases   Leases
	Clock    Clock
	Peers    Peers
	Clients  Clients
	// Leaving says whether an incarnation of a node has said that it stops.
	Leaving func(node string, incarnation uint64) bool
	// HeardAll asks a node whether it has received what another incarnation, which is over, had sent to it; see liveness.Peers.
	HeardAll func(ctx context.Context, by string, of state.Place) bool
	// LowOnMemory says whether a node of the cluster is short of memory: no mirror is filled then.
	LowOnMemory func() bool
	// Crashed: this node's last process crashed, and what it noted of deliveries may be missing.
	Crashed bool
	// Event tells operators of something that only this node knows; fields are names and values in turn.
	Event func(name string, fields ...any)
	// Fail is called when a copy has failed. What it vouched for is in doubt, so the incarnation must end.
	Fail func(error)

	ConsumerWindow protocol.Credit // what may be under way to one consumer whose client does not read it

	Lease             time.Duration // how long a lease lasts
	RecoveryWait      time.Duration // before another than the last master goes on with a queue that is down
	ReplaceAfter      time.Duration // before a member that is away is replaced (ha-mode exactly)
	SyncBatch         int           // messages in a batch of a synchronisation where no policy says it
	SyncMaxThroughput uint64        // of each queue's synchronisation in bytes per second; 0: no limit
	// SyncThroughput is how many bytes per second all synchronisations of this node may send together, 0: no limit; it may change at
	// any time. nil: never a limit.
	SyncThroughput func() uint64
}

// Host runs this node's copies of queues during one incarnation of the node. The changes of the metadata (NodeChanged, QueueChanged and
// their like) come from one goroutine, in the order of the log; the other methods may be called from any.
type Host struct {
	cfg     Config
	ctx     context.Context
	tasks   tasks.Group
	grants  *grants
	hearing hearing
	wakes   *tasks.Schedule[*queueCopy]
	budget  throttle.Budget
	expired expiredLeases

	mu     sync.RWMutex
	ended  bool // no copy is made any more
	copies map[backingqueue.ID]*queueCopy
	nodes  map[string]*state.Node
}

// New makes a host without copies. It works until ctx ends.
func New(ctx context.Context, cfg Config) *Host {
	h := &Host{ctx: ctx, cfg: cfg, copies: map[backingqueue.ID]*queueCopy{}, nodes: map[string]*state.Node{}}
	h.grants = newGrants(h)
	h.wakes = tasks.NewSchedule(cfg.Clock.Time, func(c *queueCopy) { c.post(evWake{}) })
	h.tasks.Go(func() { h.wakes.Run(ctx) })
	h.expired.host, h.hearing.host = h, h
	return h
}

// Start begins what takes time: once the node is up in the cluster.
func (h *Host) Start() {
	h.tasks.Go(h.watchRings)
	h.tasks.Go(func() { replacement.Run(h.ctx, h.cfg.Metadata, h.cfg.ReplaceAfter, h.cfg.Log) })
	h.tasks.Go(func() { deadletter.NewSweeper(letterQueues{h}, h.cfg.Log).Run(h.ctx) })
}

// Close closes all copies; what they hold stays on disk. No copy is made any more.
func (h *Host) Close(ctx context.Context) error {
	h.mu.Lock()
	h.ended = true
	h.mu.Unlock()
	var errs []error
	for _, c := range h.all() {
		errs = append(errs, c.shut(ctx))
	}
	return errors.Join(errs...)
}

// Wait returns when everything has ended that the host began. The context of New must have ended.
func (h *Host) Wait() { h.tasks.Wait() }

// NodeChanged takes a node's record.
func (h *Host) NodeChanged(n *state.Node) {
	h.mu.Lock()
	old := h.nodes[n.Name]
	h.nodes[n.Name] = n
	up := h.up()
	h.mu.Unlock()
	if old != nil && old.Status.Up() == n.Status.Up() && old.Incarnation == n.Incarnation {
		return
	}
	ev := evNodes{up: up}
	if old != nil && old.Status.Up() && (!n.Status.Up() || n.Incarnation != old.Incarnation) {
		ev.gone = protocol.NodeID{Name: old.Name, Incarnation: old.Incarnation}
	}
	h.postAll(ev)
}

// NodeForgotten says that a node is no member of the cluster any more.
func (h *Host) NodeForgotten(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.nodes, name)
}

// up is called with mu held.
func (h *Host) up() []protocol.NodeID {
	var up []protocol.NodeID
	for _, n := range h.nodes {
		if n.Status.Up() {
			up = append(up, protocol.NodeID{Name: n.Name, Incarnation: n.Incarnation})
		}
	}
	return up
}

// incarnationUp says whether the metadata count that incarnation as up.
func (h *Host) incarnationUp(node string, incarnation uint64) bool {
	h.mu.RLock()
	defer h.mu.RUnlock()
	n := h.nodes[node]
	return n != nil && n.Status.Up() && n.Incarnation == incarnation
}

// takesMasters says whether masters may be handed to a node.
func (h *Host) takesMasters(node string) bool {
	h.mu.RLock()
	defer h.mu.RUnlock()
	n := h.nodes[node]
	return n != nil && n.Status == state.NodeRunning && !h.cfg.Leaving(node, n.Incarnation)
}

// QueueChanged brings this node's copy of a queue in line with its record, and makes one if the record has a place for it.
func (h *Host) QueueChanged(q *state.Queue) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.assign(q)
}

// assign is QueueChanged with mu held.
func (h *Host) assign(q *state.Queue) {
	if c := h.copyFor(q); c != nil {
		c.newest = q
		c.post(evAssign{q})
	}
}

// copyFor finds this node's copy of a queue, or makes it; nil if there is to be none. mu is held.
func (h *Host) copyFor(q *state.Queue) *queueCopy {
	id := backingqueue.ID(q.ID)
	if c := h.copies[id]; c != nil {
		return c
	}
	m, ok := q.Member(h.cfg.Self.Name)
	if !ok || m.Incarnation != h.cfg.Self.Incarnation || m.State == state.MemberAway || h.ended {
		return nil
	}
	c := newCopy(h, q)
	h.copies[id] = c
	c.post(evNodes{up: h.up()})
	return c
}

// QueueDeleted deletes this node's copy of a queue.
func (h *Host) QueueDeleted(id backingqueue.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if c := h.copies[id]; c != nil {
		c.newest = nil
		c.post(evDeleted{})
	}
}

// forget drops a copy that was deleted. A record that it has not seen yet may have a place for this node again: a new copy takes that.
func (h *Host) forget(c *queueCopy) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.copies[c.id] == c {
		delete(h.copies, c.id)
		if c.newest != nil {
			h.assign(c.newest)
		}
	}
}

// Deliver hands a message of the clients' side of a node to the queue's process here. It is dropped if there is no copy: the sender
// learns who is master from the metadata, and sends it again.
func (h *Host) Deliver(from protocol.NodeID, id backingqueue.ID, m protocol.Message) {
	if c := h.copy(id); c != nil {
		if showsUse(m) {
			c.actor.Busy()
		}
		c.post(evMessage{from, m})
	}
}

// showsUse says whether a message comes from publishers or consumers. Every node greets every new master, whether it has any or not.
func showsUse(m protocol.Message) bool {
	switch m := m.(type) {
	case *protocol.Publish, *protocol.Ack:
		return true
	case *protocol.Attach:
		return len(m.Origins)+len(m.Consumers) > 0
	}
	return false
}

// LetterAnswered says what became of a dead letter that the clients' side published to target (deadletter.Targets).
func (h *Host) LetterAnswered(target backingqueue.ID, letter backingqueue.OriginID, code protocol.Code) {
	if c := h.copy(backingqueue.ID(letter.Incarnation)); c != nil {
		c.do(func() error { return c.letters.answered(target, letter, code) })
	}
}

// LinkUp and LinkDown are told of each link to another node, in order.
func (h *Host) LinkUp(node protocol.NodeID) { h.postAll(evLinkUp{node}) }

// LinkDown says that what was under way to and from the node is lost.
func (h *Host) LinkDown(node protocol.NodeID) { h.postAll(evLinkDown{node}) }

// LinkRoom says that the way of a queue's messages to the clients' side on a node, which was full, takes so many bytes.
func (h *Host) LinkRoom(node protocol.NodeID, queue backingqueue.ID, room int64) {
	if c := h.copy(queue); c != nil {
		c.do(func() error {
			c.process.Room(node, room)
			return nil
		})
	}
}

// SyncRoom says the same of the queue's synchronisation.
func (h *Host) SyncRoom(node protocol.NodeID, queue backingqueue.ID) {
	if c := h.copy(queue); c != nil {
		c.do(func() error {
			delete(c.syncing.full, node)
			return nil
		})
	}
}

// copy is this node's copy of a queue, nil if there is none.
func (h *Host) copy(id backingqueue.ID) *queueCopy {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.copies[id]
}

func (h *Host) all() []*queueCopy {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return slices.Collect(maps.Values(h.copies))
}

func (h *Host) postAll(ev any) {
	for _, c := range h.all() {
		c.post(ev)
	}
}

// propose has a command about a queue executed. A refusal is an error, too.
func (h *Host) propose(ctx context.Context, cmd state.Command) error {
	r, err := h.cfg.Metadata.Propose(ctx, cmd)
	if err != nil {
		return err
	}
	return r.Refusal()
}
