package queuehost

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"warren/dataplane/base/logs/logcategory"
	"warren/dataplane/base/tasks"
	"warren/dataplane/broker/bridge/protected"
	"warren/dataplane/broker/cluster/events"
	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/broker/queues/deadletter"
	"warren/dataplane/broker/queues/queuehost/internal/peers"
	"warren/dataplane/broker/queues/queuehost/internal/replacement"
	"warren/dataplane/broker/queues/queuehost/internal/scheduler"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/rwlock"
	"warren/metadata/state"
)

// Host runs this node's copies of queues, masters and mirrors, during one incarnation of the node. The methods that report changes
// of the metadata, such as NodeChanged and QueueChanged, must be called from one goroutine, in the order of the Raft log. The other methods
// may be called from any goroutine.
type Host struct {
	cfg                 Config
	ctx                 context.Context
	tasks               tasks.Group
	grants              *grants                     // asks whether the leases given to nodes that are down have expired
	wakeTimers          *tasks.Schedule[*queueCopy] // the times at which copies are to be woken
	scheduler           *scheduler.Scheduler
	syncParts           syncParts         // reassembles synchronisation messages from frames
	expired             expiredLeases     // wakes the masters that lacked a lease
	watch               watch             // the masters that wait for their rings
	probes              *peers.Probes     // finds silent and slow mirrors
	offers              offers            // tells masters of copies that wait to enter their views
	admissions          admissions        // orders the masters' requests for mirrors
	recoveries          recoveries        // chooses which copy continues a queue that is down
	suspects            *peers.Suspects   // the nodes whose mirrors have slowed or stalled a queue
	lanes               lanes             // keeps urgent proposals apart from those of idle queues
	clearanceWaits      clearances        // finds out when a promoted master may act
	usage               usage             // sums the masters' footprints, for quotas
	arguments           arguments         // caches the queue arguments that were decoded last
	backgroundProposals tasks.WorkQueue   // runs the copies' background proposals, a limited number at a time
	closings            tasks.WorkQueue   // closes the stores of kept copies
	access              copyaccess.Copies // lets visitors reach the copies
	createdAt           time.Time

	mu     rwlock.Mutex
	ended  bool // Close was called, so no more copies are made
	copies map[backingqueue.ID]*queueCopy
	nodes  map[string]*state.Node
	up     []protocol.NodeID // the nodes that are up; the slice is replaced, never modified
	holds  protected.Set

	kept       map[backingqueue.ID]keptAs // the deleted queues of which this node keeps a copy
	unreported []state.KeptCopy           // the kept copies that this node has lost, until the metadata know that
}

// New makes a host without copies. It works until ctx ends.
func New(ctx context.Context, cfg Config) *Host {
	h := &Host{ctx: ctx, cfg: cfg, copies: map[backingqueue.ID]*queueCopy{}, nodes: map[string]*state.Node{}}
	h.cfg.Log, h.createdAt = events.Summarised(cfg.Log), time.Now()
	h.cfg.MirrorLimits = cfg.MirrorLimits.WithDefaults()
	h.scheduler = scheduler.New(&h.cfg.MirrorLimits)
	h.watch.init()
	h.initPeers()
	h.initAccess()
	h.lanes.init(ctx, cfg.Metadata, &h.tasks)
	h.offers.host, h.offers.to = h, map[string]*offerList{}
	h.clearanceWaits.host, h.clearanceWaits.asked = h, map[string]*leaseExpiryQuery{}
	h.backgroundProposals.Group, h.backgroundProposals.Limit = &h.tasks, backgroundProposalsAtOnce
	h.closings.Group, h.closings.Limit = &h.tasks, closedAtOnce
	h.kept = map[backingqueue.ID]keptAs{}
	h.grants = newGrants(&h.cfg)
	h.wakeTimers = tasks.NewSchedule(cfg.Clock.Time, func(c *queueCopy) { c.post(evWake{}) })
	h.tasks.Go(func() { h.wakeTimers.Run(ctx) })
	h.expired.host, h.recoveries.host = h, h
	return h
}

// Start begins the host's background work: watching rings, leaving lossy links, dropping stale copies, tending kept ones, replacing
// mirrors and sweeping dead letters. It is called once the node is up in the cluster.
func (h *Host) Start() {
	h.usage.started.Store(true)
	h.tasks.Go(h.watchRings)
	if h.cfg.HasLossyLinks != nil { // without the failure detector, lossy links are unknown
		h.tasks.Go(h.leaveLossyLinks)
	}
	h.tasks.Go(h.dropStaleCopies)
	h.tasks.Go(h.tendKept)
	h.tasks.Go(func() {
		replacement.Run(h.ctx, h.cfg.Metadata, h.cfg.ReplaceAfter, logcategory.Mirroring.Of(h.cfg.Log))
	})
	h.tasks.Go(func() { deadletter.NewSweeper(letterQueues{h}, h.cfg.Log).Run(h.ctx) })
}

// closedAtOnce is how many copies are closed at a time, so that they share the syncs of the journal.
const closedAtOnce = 256

// Close closes all copies, and prevents new ones from being made. Their messages stay on disk.
func (h *Host) Close(ctx context.Context) error {
	h.mu.Lock()
	h.ended = true
	for id := range h.kept { // the queue may be undeleted before the next incarnation begins
		h.unkeep(id)
	}
	h.mu.Unlock()
	copies := h.all()
	errs := make([]error, len(copies))
	var group tasks.Group
	line := tasks.WorkQueue{Group: &group, Limit: closedAtOnce}
	for i, c := range copies {
		line.Go(func() { errs[i] = c.shutDown(ctx) })
	}
	group.Wait()
	return errors.Join(errs...)
}

// Wait returns when all of the host's goroutines have ended. The context of New must have ended.
func (h *Host) Wait() { h.tasks.Wait() }

// NodeChanged handles a node's new record in the metadata. It notifies all copies if the node has come up, has gone down, has a new
// incarnation, or has left maintenance.
func (h *Host) NodeChanged(n *state.Node) {
	h.mu.Lock()
	old := h.nodes[n.Name]
	h.nodes[n.Name] = n
	up, copies := h.nodesUp(), len(h.copies)
	h.up = up
	h.mu.Unlock()
	if copies == 0 {
		return
	}
	if old != nil && old.Status.Up() == n.Status.Up() && old.Incarnation == n.Incarnation {
		if old.Status == state.NodeDraining && n.Status == state.NodeRunning {
			h.cfg.Rings.Announce(evLeftMaintenance{})
		}
		return
	}
	ev := evNodes{up: up}
	if old != nil && old.Status.Up() && (!n.Status.Up() || n.Incarnation != old.Incarnation) {
		ev.gone = protocol.NodeID{Name: old.Name, Incarnation: old.Incarnation}
	}
	h.cfg.Rings.Announce(ev)
}

// NodeForgotten handles the removal of a node from the cluster.
func (h *Host) NodeForgotten(name string) {
	h.probes.Forget(name)
	h.suspects.Forget(name)
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.nodes, name)
	h.up = h.nodesUp()
}

// nodesUp returns the nodes that are up, sorted by name. The caller holds mu.
func (h *Host) nodesUp() []protocol.NodeID {
	var up []protocol.NodeID
	for _, n := range h.nodes {
		if n.Status.Up() {
			up = append(up, protocol.NodeID{Name: n.Name, Incarnation: n.Incarnation})
		}
	}
	// sorted, so that all queue processes can share the slice
	slices.SortFunc(up, func(a, b protocol.NodeID) int { return cmp.Compare(a.Name, b.Name) })
	return up
}

// currentlyUp returns the nodes that are up. The caller must not modify the slice.
func (h *Host) currentlyUp() []protocol.NodeID {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.up
}

// node returns the record of a node, or nil if the cluster has no such node.
func (h *Host) node(name string) *state.Node {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.nodes[name]
}

// incarnationUp says whether the metadata count that incarnation as up.
func (h *Host) incarnationUp(node string, incarnation uint64) bool {
	n := h.node(node)
	return n != nil && n.Status.Up() && n.Incarnation == incarnation
}

// takesMasters says whether masters may be handed to a node.
func (h *Host) takesMasters(node string) bool {
	n := h.node(node)
	return n != nil && n.Status == state.NodeRunning && !h.cfg.IsStopping(node, n.Incarnation)
}

// Holds returns the current holds, which keep queues from expiring or dropping messages during a restore or an adoption.
func (h *Host) Holds() protected.Set {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.holds
}

// SetHolds replaces the holds, and notifies the copies if they have changed.
func (h *Host) SetHolds(set protected.Set) {
	if set.Equal(h.Holds()) {
		return
	}
	h.mu.Lock()
	h.holds = set
	h.mu.Unlock()
	h.cfg.Rings.Announce(evSettings{})
}

// QueueChanged brings this node's copy of a queue in line with the queue's record in the metadata. It creates the copy if the record lists
// this node as a member.
func (h *Host) QueueChanged(q *state.Queue) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.unkeep(backingqueue.ID(q.ID))
	h.assign(q)
}

// assign is QueueChanged for a caller that holds mu.
func (h *Host) assign(q *state.Queue) {
	if c := h.copyFor(q); c != nil {
		c.newest = q
		c.post(evAssign{q})
	}
}

// copyFor returns this node's copy of a queue, and creates it if necessary. It returns nil if the node should have no copy. The caller
// holds mu.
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
	c.post(evNodes{up: h.up})
	return c
}

// QueueDeleted deletes this node's copy of a queue. A copy that is on disk but not open goes to Config.Orphaned instead: a starting node
// opens its copies only when it is up in the cluster, and a stale copy is not opened until it is dropped.
func (h *Host) QueueDeleted(id backingqueue.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch c := h.copies[id]; {
	case c != nil:
		c.newest = nil
		c.post(evDeleted{})
	case h.ended: // the next incarnation finds the copy on disk
	case h.cfg.Orphaned != nil && h.cfg.Store.Has(id):
		h.cfg.Orphaned(id)
	}
}

// forget removes a copy that has deleted or closed itself. A record that the copy had not handled yet may list this node as a member again,
// and a new copy is then made for it.
func (h *Host) forget(c *queueCopy) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.copies[c.id] != c {
		return
	}
	delete(h.copies, c.id)
	h.admissions.stopAwaiting(c.id)
	switch {
	case c.newest != nil && c.closedAsKept && !h.isMember(c.newest): // undeleted, and this node has lost its place meanwhile
		h.makeStale(c.newest, true)
	case c.newest != nil:
		h.assign(c.newest)
	case c.closedAsKept:
		h.settleClosed(c.id)
	}
}

// Deliver hands a message from the clients' side of a node to the queue's process on this node. The message is dropped if there is no copy
// here. The sender then learns from the metadata who is master, and sends it again.
func (h *Host) Deliver(from protocol.NodeID, id backingqueue.ID, m protocol.Message) {
	if c := h.copy(id); c != nil {
		if showsClientActivity(m) {
			c.actor.MarkBusy()
		}
		c.post(evMessage{from, m})
	}
}

// showsClientActivity reports whether a message shows that the queue has publishers or consumers. An Attach alone does not, because every node sends
// one to every new master.
func showsClientActivity(m protocol.Message) bool {
	switch m := m.(type) {
	case *protocol.Publish, *protocol.Ack:
		return true
	case *protocol.Attach:
		return len(m.Origins)+len(m.Consumers) > 0
	}
	return false
}

// LetterAnswered passes the outcome of a dead letter that was published to target to the queue that sent it (deadletter.Targets).
func (h *Host) LetterAnswered(target backingqueue.ID, letter backingqueue.OriginID, code protocol.Code) {
	// The origin of a letter carries the ID of its source queue in Incarnation.
	if c := h.copy(backingqueue.ID(letter.Incarnation)); c != nil {
		c.do(func() error { return c.letters.answered(target, letter, code) })
	}
}

// LinkUp tells all copies that a link to another node has begun. The calls of LinkUp and LinkDown must keep their order.
func (h *Host) LinkUp(node protocol.NodeID) { h.cfg.Rings.Announce(evLinkUp{node}) }

// LinkDown tells all copies that the link to a node has ended, so that the messages in flight on it are lost.
func (h *Host) LinkDown(node protocol.NodeID) {
	h.syncParts.forget(node)
	h.cfg.Rings.Announce(evLinkDown{node})
}

// LinkRoom tells a queue that its link to the clients on a node, which was full, accepts room bytes again.
func (h *Host) LinkRoom(node protocol.NodeID, queue backingqueue.ID, room int64) {
	if c := h.copy(queue); c != nil {
		c.do(func() error {
			c.permits.noteLink(node, room)
			c.process.SetLinkRoom(node, room)
			return nil
		})
	}
}

// SyncRoom tells a queue that the link to a node has room for its synchronisation again.
func (h *Host) SyncRoom(node protocol.NodeID, queue backingqueue.ID) {
	if c := h.copy(queue); c != nil {
		c.do(func() error {
			delete(c.transfers.full, node)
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

// propose submits a command to the metadata and waits for the result. A refusal is returned as an error too.
func (h *Host) propose(ctx context.Context, cmd state.Command) error {
	r, err := h.cfg.Metadata.Propose(ctx, cmd)
	if err != nil {
		return err
	}
	return r.Refusal()
}
