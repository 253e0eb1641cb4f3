package queueproxy

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"warren/dataplane/base/memory"
	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/rwlock"
	"warren/metadata/state"
)

// When a queue gets a new master, that master announces itself to every node (protocol.Ready). Each node answers by attaching: its proxy
// begins a session, and reports the node's consumers and unconfirmed publishes. The master needs that answer even from a node that does not
// use the queue, so the table makes a short-lived proxy there. A proxy is "handed out" once a channel or a dead letter uses it, and then
// stays until its queue is deleted.

// Node is the interface through which the proxies use their node. No method waits for other nodes.
type Node interface {
	// Queue returns a queue's record in the metadata.
	Queue(backingqueue.ID) (*state.Queue, bool)
	// QueueExisted reports whether this node knows that a queue was created, even if it has been deleted since.
	QueueExisted(backingqueue.ID) bool
	// Send sends a message to the queue process on a node, which may be this one. Messages to one node keep their order. If the link has
	// ended, the message is dropped; LinkDown and LinkUp follow, and the proxy begins a new session. room is how many more bytes the link
	// can take now. If it is not positive, Table.LinkRoom follows, unless the link ends. more says that another message to that node
	// follows at once, so that both can share a write.
	Send(to protocol.NodeID, queue backingqueue.ID, m protocol.Message, more bool) (room int64)
	// LetterAnswered reports the result of PublishLetter for a dead letter. code is 0 if the queue has stored it.
	LetterAnswered(target backingqueue.ID, letter backingqueue.OriginID, code protocol.Code)
}

// Config of a Table.
type Config struct {
	Self protocol.NodeID
	Node Node
	// Go runs a function on a goroutine that the owner waits for.
	Go func(func())
	// Limits bound the publishes that each proxy keeps. Zero fields have the defaults of package origin.
	Limits origin.Limits
	Pools  memory.Pools
	// Backpressure, if not nil, returns a channel to wait for while messages come faster than this node can page them out, and otherwise nil. It
	// must not wait.
	Backpressure func() <-chan struct{}
	// Timeout, if not nil, adds the round trips between nodes to a timeout.
	Timeout func(time.Duration) time.Duration
	// Confirmed, if not nil, is called when n publishes were confirmed after the time took. It must not wait.
	Confirmed func(took time.Duration, n int)
	// InKeptVhost, if not nil, reports whether a queue was deleted with a virtual host that can be undeleted. It must not wait.
	InKeptVhost func(backingqueue.ID) bool
}

// maxPendingReady bounds the kept announcements (protocol.Ready) from masters of queues that this node's metadata do not know yet. One
// import of definitions may create as many queues as a cluster can hold.
const maxPendingReady = 1 << 20

// Table holds the proxies of one node, one for each queue that the node's channels use. QueueChanged and QueueDeleted are called in the
// order of the metadata's log, and LinkUp, LinkDown and Receive in the order of each link. The other methods may be called from any
// goroutine.
type Table struct {
	ctx                 context.Context
	cfg                 Config
	began               time.Time
	sessions            atomic.Uint64 // numbers sessions across proxies, so that a queue's later proxy gets higher numbers
	lastInternalChannel atomic.Uint64 // numbers the channels that belong to no client
	short               func() bool   // reports whether the memory for small deliveries is used up

	mu      rwlock.Mutex
	proxies map[backingqueue.ID]*Proxy
	linked  map[protocol.NodeID]bool
	pending map[backingqueue.ID]pendingReady // announcements for queues that this node does not know yet
}

// pendingReady is a new master's announcement, kept until this node knows the queue.
type pendingReady struct {
	from protocol.NodeID
	m    protocol.Message
}

// New makes an empty table. Calls to queues end with ctx.
func New(ctx context.Context, cfg Config) *Table {
	t := &Table{
		ctx: ctx, cfg: cfg, began: time.Now(),
		proxies: map[backingqueue.ID]*Proxy{}, linked: map[protocol.NodeID]bool{}, pending: map[backingqueue.ID]pendingReady{},
	}
	t.short = cfg.Pools.Small.Full
	if cfg.Pools.FanOut == nil {
		// unlimited, but publishes still wait in the pool's line while the node is flooded (Config.Backpressure)
		t.cfg.Pools.FanOut = memory.NewPool(math.MaxInt64)
	}
	return t
}

// Proxy finds or makes the proxy of a queue. For a queue that does not exist, it returns a proxy that behaves as that
// of a deleted queue.
func (t *Table) Proxy(id backingqueue.ID) *Proxy {
	if p := t.find(id); p != nil && p.handedOut.Load() {
		return p
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.proxy(id)
	p.handedOut.Store(true)
	return p
}

// proxy finds or makes the proxy of a queue, without marking it as handed out. A new proxy is told the links and the
// master. It is called with mu held.
func (t *Table) proxy(id backingqueue.ID) *Proxy {
	if p := t.proxies[id]; p != nil {
		return p
	}
	// The record is read under the lock, so that a later change finds the proxy in the table.
	q, ok := t.cfg.Node.Queue(id)
	if !ok {
		p := newProxy(t, id, 0)
		p.delete()
		return p
	}
	p := newProxy(t, id, q.Undeletions)
	for n := range t.linked {
		p.linkUp(n)
	}
	p.assign(q)
	t.proxies[id] = p
	return p
}

// find returns the proxy of a queue, or nil if there is none.
func (t *Table) find(id backingqueue.ID) *Proxy {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.proxies[id]
}

func (t *Table) all() []*Proxy {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.Collect(maps.Values(t.proxies))
}

// HasWaitingCall says whether a call waits for the master of a queue.
func (t *Table) HasWaitingCall(id backingqueue.ID) bool {
	p := t.find(id)
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.replies) > 0
}

// ConnectionsUsing returns the numbers of the connections whose channels use a queue with its master on a node.
func (t *Table) ConnectionsUsing(master protocol.NodeID) map[uint64]bool {
	numbers := map[uint64]bool{}
	for _, p := range t.all() {
		p.mu.Lock()
		if p.core.Master() == master {
			for key := range p.channels {
				numbers[key.Connection] = true
			}
		}
		p.mu.Unlock()
	}
	return numbers
}

// QueueChanged passes a queue's new record to its proxy, and takes the announcement of its master if that came before
// the record.
func (t *Table) QueueChanged(q *state.Queue) {
	id := backingqueue.ID(q.ID)
	t.mu.Lock()
	p := t.proxies[id]
	// The announcement of an undeleted queue's master may have come while this node took the queue for deleted. So the node attaches
	// without being asked.
	if p == nil && q.Undeletions > 0 {
		p = t.proxy(id)
	}
	ready, isPending := t.pending[id]
	delete(t.pending, id)
	t.mu.Unlock()
	if p != nil {
		p.assign(q)
	}
	if isPending {
		t.Receive(ready.from, id, ready.m)
	}
}

// QueueDeleted drops the proxy of a queue; everything that waits is answered.
func (t *Table) QueueDeleted(id backingqueue.ID) {
	t.mu.Lock()
	p := t.proxies[id]
	delete(t.proxies, id)
	t.mu.Unlock()
	if p != nil {
		p.delete()
	}
}

// LinkUp says that messages can be exchanged with a node from now on.
func (t *Table) LinkUp(node protocol.NodeID) {
	t.mu.Lock()
	t.linked[node] = true
	all := slices.Collect(maps.Values(t.proxies))
	t.mu.Unlock()
	for _, p := range all {
		p.linkUp(node)
	}
}

// LinkDown says that the link to a node has ended, and that messages in flight are lost.
func (t *Table) LinkDown(node protocol.NodeID) {
	t.mu.Lock()
	delete(t.linked, node)
	all := slices.Collect(maps.Values(t.proxies))
	t.mu.Unlock()
	for _, p := range all {
		p.linkDown(node)
	}
}

// LinkRoom says that the link to a node, which was full for a queue's messages, can take room bytes again. It does not wait.
func (t *Table) LinkRoom(node protocol.NodeID, queue backingqueue.ID, room int64) {
	if p := t.find(queue); p != nil {
		t.cfg.Go(func() { p.do(func(core *origin.Attachment) { core.SetLinkRoom(node, room) }) })
	}
}

// Receive takes a message of the queue process on a node. A master that begins its term announces it to every node; if this node does
// not know the queue yet, the announcement waits until it does.
func (t *Table) Receive(from protocol.NodeID, id backingqueue.ID, m protocol.Message) {
	p := t.find(id)
	if p == nil {
		// A master that is about to move sends a Pause, and waits for a receipt from every node. So a Pause or a Resume is answered even if
		// there is no proxy.
		if receipt := protocol.ReceiptFor(m); receipt != nil { // this node's clients hold nothing of the queue
			t.cfg.Node.Send(from, id, receipt, false)
			return
		}
		if !needsAttachment(m) || t.keepEarlyReady(id, pendingReady{from, m}) {
			return
		}
		if _, known := t.cfg.Node.Queue(id); !known {
			return // it was deleted
		}
		t.mu.Lock()
		p = t.proxy(id)
		t.mu.Unlock()
	}
	attached := false
	p.do(func(core *origin.Attachment) {
		core.Handle(from, m)
		attached = core.Attached()
	})
	if attached && !p.handedOut.Load() {
		t.dropUnused(p)
	}
}

// needsAttachment reports whether m asks even a node that does not use the queue to attach. That is so for each announcement of a master,
// except that of a new queue, which waits for no node and has no channels from an earlier term to close.
func needsAttachment(m protocol.Message) bool {
	ready, ok := m.(*protocol.Ready)
	return ok && (ready.Wait || ready.Epoch > 1)
}

// dropUnused drops a proxy that was made only to tell a new master that this node's clients hold nothing. If the master
// needs another session, its next Ready makes a new proxy.
func (t *Table) dropUnused(p *Proxy) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !p.handedOut.Load() && t.proxies[p.id] == p {
		delete(t.proxies, p.id)
	}
}

// keepEarlyReady keeps a master's announcement for QueueChanged if this node has not heard of the queue yet, and reports
// whether that is so. Beyond maxPendingReady the announcement is dropped.
func (t *Table) keepEarlyReady(id backingqueue.ID, r pendingReady) (early bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.cfg.Node.QueueExisted(id) { // checked under the lock, so that a later record finds the announcement
		return false
	}
	if len(t.pending) < maxPendingReady {
		t.pending[id] = r
	}
	return true
}

// PublishLetter publishes a dead letter to a queue, and again to each new master of it, until CloseLetter or ForgetLetter.
// Node.LetterAnswered follows once, perhaps before this returns. again says that an earlier master of the letter's source may have sent the
// letter, and kept that the source keeps the letter if the target refuses it.
func (t *Table) PublishLetter(target backingqueue.ID, letter backingqueue.OriginID, m message.Message, again, kept bool) {
	t.Proxy(target).do(func(core *origin.Attachment) { core.PublishLetter(letter, m, again, kept) })
}

// PublishMoved is PublishLetter for the messages that an operator moves.
func (t *Table) PublishMoved(target backingqueue.ID, all []origin.MovedMessage) {
	t.Proxy(target).do(func(core *origin.Attachment) { core.PublishMoved(all) })
}

// CloseLetter says that a dead letter will never be sent again, so its target need not remember it.
func (t *Table) CloseLetter(target backingqueue.ID, letter backingqueue.OriginID) {
	if p := t.find(target); p != nil {
		p.do(func(core *origin.Attachment) { core.CloseLetter(letter) })
	}
}

// ForgetLetter stops this node from repeating a dead letter, because another node may send it from now on.
func (t *Table) ForgetLetter(target backingqueue.ID, letter backingqueue.OriginID) {
	if p := t.find(target); p != nil {
		p.do(func(core *origin.Attachment) { core.ForgetLetter(letter) })
	}
}
