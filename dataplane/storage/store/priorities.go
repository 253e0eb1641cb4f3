package store

import (
	"unsafe"

	"warren/dataplane/storage/record"
)

// The index keeps each message's priority, so that the new master of a priority queue can sort a backlog without reading it.

// priorities holds the priorities of a chunk's messages. A chunk is the part of the index for chunkSpan consecutive positions, and a
// message's bit is its offset in the chunk. Most queues need neither field.
type priorities struct {
	of      *[chunkSpan]uint8 // indexed by bit; nil as long as all priorities are 0
	unknown *bitmap           // the messages from a pack whose index has no priorities; nil as long as there are none
}

// get returns the priority of the message at a bit. The zero record.Priority means that it is unknown.
func (p *priorities) get(bit int) record.Priority {
	switch {
	case p.unknown != nil && p.unknown.has(bit):
		return 0
	case p.of == nil:
		return record.KnownPriority(0)
	}
	return record.KnownPriority(p.of[bit])
}

// put records the priority of the message at a bit, and allocates each part when it is first needed.
func (p *priorities) put(bit int, priority record.Priority) {
	value, known := priority.Get()
	if p.unknown == nil && !known {
		p.unknown = new(bitmap)
	}
	if p.unknown != nil {
		p.unknown.put(bit, !known)
	}
	if p.of == nil && value != 0 {
		p.of = new([chunkSpan]uint8)
	}
	if p.of != nil {
		p.of[bit] = value
	}
}

// mem returns how many bytes the priorities take beside their chunk.
func (p *priorities) mem() (bytes int64) {
	if p.of != nil {
		bytes += int64(unsafe.Sizeof(*p.of))
	}
	if p.unknown != nil {
		bytes += int64(unsafe.Sizeof(*p.unknown))
	}
	return bytes
}

// IndexPriorities has the store write the messages' priorities into the indexes of new packs, so that it still knows them after a restart.
func (s *Store) IndexPriorities() { s.packs.IndexPriorities() }

// Priority implements backingqueue.Queue.
func (h *handle) Priority(seq uint64) (priority uint8, known bool) {
	h.q.mu.Lock()
	defer h.q.mu.Unlock()
	c, bit, held := h.q.idx.at(seq)
	if !held {
		return 0, false
	}
	return c.priorities.get(bit).Get()
}

// learnPriority records the priority of a message that was read from the given slot, so that it need not be read for that again.
func (q *queue) learnPriority(seq uint64, from slot, priority uint8) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if c, bit, held := q.idx.at(seq); held && c.item(bit).slot == from {
		q.idx.bytes -= c.mem()
		c.priorities.put(bit, record.KnownPriority(priority))
		q.idx.bytes += c.mem()
	}
}
