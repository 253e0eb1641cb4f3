package queuehost

import (
	"fmt"
	"sync/atomic"

	"warren/dataplane/base/memory"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// smallStep is how many bytes of memory a queue reserves at a time for small messages.
const smallStep = 64 << 10

// The purposes for which a master reserves memory, each with its own pool: small and large deliveries to this node, large deliveries to
// other nodes, the bookkeeping of consumers with many unacknowledged messages (hoards), and synchronisations.
const (
	forSmall = iota
	forLarge
	forForwarded
	forUnackedState
	forSync
	purposeCount
)

// permits implements queue.Permits. It reserves memory (room) in the node's pools before the master reads and delivers a message. The room
// is kept only until the end of the current batch of the copy's events, because by then this node's connections account for the messages
// themselves. Room for a large message to another node is kept until the link has taken the message. The copy's actor owns permits, apart
// from the atomic fields.
type permits struct {
	c      *queueCopy
	room   [purposeCount]reservation
	links  map[protocol.NodeID]forwarded
	closed atomic.Bool
}

// reservation is the memory that a copy has taken from one pool, and how much of it is spent, in bytes.
type reservation struct {
	taken, spent int64
	ticket       *memory.Ticket // not nil while the copy waits for the pool
	granted      atomic.Int64   // bytes granted for the ticket, and not collected yet
}

// forwarded counts the large deliveries that the link to a node has not taken yet.
type forwarded struct {
	bytes int64
	full  bool // The link is full. Host.LinkRoom is called later, unless the link ends.
}

// pool returns the node's memory pool for a purpose.
func (p *permits) pool(purpose int) *memory.Pool {
	pools := &p.c.host.cfg.Pools
	return [...]*memory.Pool{
		forSmall: pools.Small, forLarge: pools.Large, forForwarded: pools.Forwarded, forUnackedState: pools.UnackedThrottle.Pool, forSync: pools.Sync,
	}[purpose]
}

// purposeOf returns the pool that a delivery to a node counts against. counted is false for a small message to another node, which
// the link's own limit bounds.
func (p *permits) purposeOf(to protocol.NodeID, body int64) (purpose int, counted bool) {
	switch local, large := to.Name == p.c.host.cfg.Self.Name, memory.IsLarge(body); {
	case !local:
		return forForwarded, large
	case large:
		return forLarge, true
	}
	return forSmall, true
}

// HasRoom implements queue.Permits. It reports whether there is memory for a delivery of that size to a node. If not, the copy is
// woken when there may be.
func (p *permits) HasRoom(to protocol.NodeID, body int64) bool {
	purpose, counted := p.purposeOf(to, body)
	shortage := memory.NoRoomForSmall
	if memory.IsLarge(body) {
		shortage = memory.NoRoomForLarge
	}
	if purpose == forForwarded && p.held(to, shortage) {
		return false
	}
	return !counted || p.reserve(purpose, max(body, smallStep))
}

// MayExceedUnackedLimit implements queue.Permits. It reports whether a consumer on a node may be given even more unacknowledged messages. Both that node
// and the master's node keep state for each delivery, so neither may be short of memory for it.
func (p *permits) MayExceedUnackedLimit(to protocol.NodeID) bool {
	return !p.held(to, memory.NoMoreUnacked) && (!p.pool(forUnackedState).Full() || p.reserve(forUnackedState, 1))
}

// held reports whether a node has asked for deliveries to be held back because of that shortage.
func (p *permits) held(by protocol.NodeID, s memory.Shortage) bool {
	held := p.c.host.cfg.IsBackpressured
	return held != nil && held(by.Name, p.c.id, s)
}

// reserve reports whether the copy has unspent room in a pool, and tries to take the given bytes if it has none. If the pool is full,
// reserve returns false. The copy then queues for the bytes, and is woken when they are granted.
func (p *permits) reserve(purpose int, bytes int64) bool {
	r := &p.room[purpose]
	if r.taken > r.spent || r.ticket != nil && r.collect() {
		return true
	}
	if r.ticket != nil {
		return false
	}
	pool := p.pool(purpose)
	if pool.TryTake(bytes) {
		r.taken += bytes
		return true
	}
	r.ticket = pool.Enqueue(bytes, queueName(p.c.q.Vhost, p.c.q.Name), func() {
		r.granted.Store(bytes)
		if p.closed.Load() {
			pool.Release(r.granted.Swap(0))
			return
		}
		p.c.do(func() error {
			r.collect()
			return nil
		})
	})
	return false
}

func queueName(vhost, name string) string {
	return fmt.Sprintf("queue '%s' in vhost '%s'", name, vhost)
}

// collect adds the room that the pool has granted to the reservation, and reports whether there was any.
func (r *reservation) collect() bool {
	bytes := r.granted.Swap(0)
	if bytes > 0 {
		r.taken, r.ticket = r.taken+bytes, nil
	}
	return bytes > 0
}

// Charge implements queue.Permits. It counts a delivery of size bytes, and overdraws the pool if the reserved room is too small.
// The room of a large message to another node passes to that node's link.
func (p *permits) Charge(to protocol.NodeID, body, size int64) {
	purpose, counted := p.purposeOf(to, body)
	if !counted {
		return
	}
	r := &p.room[purpose]
	r.spent += size
	if r.spent > r.taken {
		p.pool(purpose).Add(r.spent - r.taken)
		r.taken = r.spent
	}
	if purpose == forForwarded {
		if p.links == nil {
			p.links = map[protocol.NodeID]forwarded{}
		}
		r.taken, r.spent = r.taken-size, r.spent-size
		p.links[to] = forwarded{p.links[to].bytes + size, p.links[to].full}
	}
}

// noteLink records how much room the link to a node has left for the queue.
func (p *permits) noteLink(to protocol.NodeID, room int64) {
	if f, ok := p.links[to]; ok {
		p.links[to] = forwarded{f.bytes, room <= 0}
	}
}

// forgetLink records that a link has ended or begun, so that no message is waiting in it.
func (p *permits) forgetLink(to protocol.NodeID) { p.noteLink(to, 1) }

// endBatch returns all room to the pools, except that of messages that are waiting for a link.
func (p *permits) endBatch() {
	for purpose := range p.room {
		if r := &p.room[purpose]; r.taken != 0 {
			taken := r.taken
			r.taken, r.spent = 0, 0
			p.pool(purpose).Release(taken)
		}
	}
	if len(p.links) == 0 {
		return
	}
	for to, f := range p.links {
		if !f.full || p.closed.Load() {
			delete(p.links, to)
			p.pool(forForwarded).Release(f.bytes)
		}
	}
}

// close returns all room to the pools when the copy ends.
func (p *permits) close() {
	p.closed.Store(true)
	for purpose := range p.room {
		if r := &p.room[purpose]; r.ticket != nil && !r.ticket.Cancel() {
			r.collect()
		}
		p.room[purpose].ticket = nil
	}
	p.endBatch()
}

// Resume wakes a queue because Config.IsBackpressured may give another answer for it now.
func (h *Host) Resume(queue backingqueue.ID) {
	if c := h.copy(queue); c != nil {
		c.post(evFlush{})
	}
}
