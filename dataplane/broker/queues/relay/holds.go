package relay

import (
	"sync"
	"sync/atomic"

	"warren/dataplane/base/memory"
	"warren/dataplane/link"
	"warren/dataplane/storage/backingqueue"
)

// FrameHold tells the masters on another node which deliveries this one has no room for: one
// memory.Shortage. A link begins without a hold.
const FrameHold link.FrameKind = 44

// holds stops deliveries from other nodes while this node's pools for them are full, and the other way round.
type holds struct {
	links   *link.Transport
	present func() *Local
	holders atomic.Int64 // the length of by

	mu   sync.Mutex
	told map[link.PeerID]memory.Shortage
	by   map[string]*holder // by node
}

// holder is a node that holds deliveries, and the queues that wait for it in the order in which they came.
type holder struct {
	hold   memory.Shortage
	queues []backingqueue.ID
	listed map[backingqueue.ID]bool
}

// delivered is called after a node has sent deliveries. While it is held, it waits in line like this node's own queues.
func (h *holds) delivered(from link.PeerID, l *Local) {
	for i, pool := range [...]*memory.Pool{l.Pools.Small, l.Pools.Large, l.Pools.Brake.Pool} { // in the order of their bits
		if which := memory.NoSmall << i; pool.Full() && h.tell(from, which, true) {
			pool.Enqueue(0, "queues on "+from.Node, func() { h.tell(from, which, false) })
		}
	}
}

// tell reports whether that was news.
func (h *holds) tell(to link.PeerID, which memory.Shortage, held bool) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.told[to]&which != 0 == held {
		return false
	}
	now := h.told[to] ^ which
	h.told[to] = now
	if now == 0 {
		delete(h.told, to)
	}
	_ = h.links.SendTo(to, FrameHold, []byte{byte(now)}) // a link that cannot take it is about to end
	return true
}

// take notes what a node holds, and has its queues look again.
func (h *holds) take(node string, now memory.Shortage) {
	h.mu.Lock()
	before := h.by[node]
	if before != nil && before.hold&^now == 0 {
		before.hold = now
		h.mu.Unlock()
		return
	}
	delete(h.by, node)
	if now != 0 {
		h.by[node] = &holder{hold: now, listed: map[backingqueue.ID]bool{}}
	}
	h.holders.Store(int64(len(h.by)))
	h.mu.Unlock()
	if l := h.present(); l != nil && before != nil {
		for _, queue := range before.queues {
			l.Resume(queue)
		}
	}
}

func (h *holds) linkDown(p link.PeerID) {
	h.mu.Lock()
	delete(h.told, p)
	h.mu.Unlock()
	h.take(p.Node, 0)
}

// Held is queuehost.Config.Held.
func (r *Relay) Held(node string, queue backingqueue.ID, which memory.Shortage) bool {
	h := &r.holds
	if h.holders.Load() == 0 {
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
