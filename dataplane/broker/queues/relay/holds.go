package relay

import (
	"sync"
	"sync/atomic"

	"warren/dataplane/base/memory"
	"warren/dataplane/link"
	"warren/dataplane/storage/backingqueue"
)

// FrameHold tells the masters on another node which kinds of deliveries this node has no memory for. Its body is one memory.Shortage. A new
// link has no hold.
const FrameHold link.FrameKind = 44

// holds is the back-pressure on deliveries between nodes. While this node's memory pools for deliveries are full, it asks the sending nodes
// to hold theirs back. It also records the holds that other nodes have asked of this node.
type holds struct {
	links        *link.Transport
	currentLocal func() *Endpoint
	holderCount  atomic.Int64 // the length of by, readable without the lock

	mu             sync.Mutex
	holdsRequested map[link.PeerID]memory.Shortage // the holds that this node has asked of others
	by             map[string]*holder              // the holds that other nodes have asked for, by node
}

// holder is a node that has asked for deliveries to be held back, with the queues that wait for it in order of arrival.
type holder struct {
	hold   memory.Shortage
	queues []backingqueue.ID
	listed map[backingqueue.ID]bool
}

// holdIfFull is called after a node has sent deliveries. If a pool is full, it asks that node to hold back. The node then queues for the
// pool like this node's own queues, and is released when its turn comes.
func (h *holds) holdIfFull(from link.PeerID, l *Endpoint) {
	// The pools are in the order of the bits of memory.Shortage.
	for i, pool := range [...]*memory.Pool{l.Pools.Small, l.Pools.Large, l.Pools.UnackedThrottle.Pool} {
		if which := memory.NoRoomForSmall << i; pool.Full() && h.requestHold(from, which, true) {
			// A request for 0 bytes only waits for its turn in the pool, and then lifts the hold.
			pool.Enqueue(0, "queues on "+from.Node, func() { h.requestHold(from, which, false) })
		}
	}
}

// requestHold sets or clears one shortage in the hold that a node is asked for, and sends the new hold. It reports whether anything has changed.
func (h *holds) requestHold(to link.PeerID, which memory.Shortage, held bool) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.holdsRequested[to]&which != 0 == held { // the shortage is already set or cleared as asked
		return false
	}
	now := h.holdsRequested[to] ^ which
	h.holdsRequested[to] = now
	if now == 0 {
		delete(h.holdsRequested, to)
	}
	_ = h.links.SendTo(to, FrameHold, []byte{byte(now)}) // a link that cannot take the frame is about to end
	return true
}

// take records the hold that a node asks for. If any shortage has ended, it wakes the queues that were waiting for that node.
func (h *holds) take(node string, now memory.Shortage) {
	h.mu.Lock()
	before := h.by[node]
	if before != nil && before.hold&^now == 0 { // no shortage has ended
		before.hold = now
		h.mu.Unlock()
		return
	}
	delete(h.by, node)
	if now != 0 {
		h.by[node] = &holder{hold: now, listed: map[backingqueue.ID]bool{}}
	}
	h.holderCount.Store(int64(len(h.by)))
	h.mu.Unlock()
	if l := h.currentLocal(); l != nil && before != nil {
		for _, queue := range before.queues {
			l.Resume(queue)
		}
	}
}

// linkDown forgets the holds in both directions when the link to a node has ended, and wakes the queues that waited for that node.
func (h *holds) linkDown(p link.PeerID) {
	h.mu.Lock()
	delete(h.holdsRequested, p)
	h.mu.Unlock()
	h.take(p.Node, 0)
}

// IsBackpressured implements queuehost.Config.IsBackpressured. It reports whether a node has asked to hold back deliveries because of a shortage. If so, the
// queue is woken when the hold ends.
func (r *Relay) IsBackpressured(node string, queue backingqueue.ID, which memory.Shortage) bool {
	h := &r.holds
	if h.holderCount.Load() == 0 {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	by := h.by[node]
	if by == nil || by.hold&which == 0 {
		return false
	}
	if !by.listed[queue] {
		by.listed[queue], by.queues = true, append(by.queues, queue)
	}
	return true
}
