package store

import (
	"bytes"
	"slices"
	"strings"

	"warren/dataplane/base/memory/bigcopy"
	"warren/dataplane/storage/backingqueue"
)

// sparseBelow is the number of messages in memory below which a chunk of a queue's index counts as sparse.
const sparseBelow = chunkSpan / 8

// detach frees buffers that a few leftover messages keep alive. A message in memory shares the buffer in which it arrived with its
// neighbours. If those are consumed and one message stays, for example unacknowledged, the whole buffer stays in memory. So the messages of
// a chunk that has become sparse are copied, and the chunk is marked as own.
//
// The chunks x.dir[i:j] have just had a removal. They are only remembered now, and are copied when a later removal touches other chunks. So
// a queue that is consumed in order copies nothing.
func (x *index) detach(i, j int) {
	waiting := x.sparse
	x.sparse = nil
	for _, r := range x.dir[i:j] {
		if !r.c.own && r.c.inRAM > 0 && r.c.inRAM < sparseBelow {
			x.sparse = append(x.sparse, r)
		}
	}
	for _, r := range waiting {
		touchedAgain := i < j && r.base >= x.dir[i].base && r.base <= x.dir[j-1].base
		if r.c.own || r.c.inRAM == 0 || touchedAgain {
			continue
		}
		x.bytes -= r.c.mem()
		r.c.detach()
		x.bytes += r.c.mem()
	}
}

// detach copies the chunk's slices and its messages in memory, so that they keep no memory of removed messages alive.
func (c *chunk) detach() {
	c.own = true
	c.slots, c.ram, c.origins.of = slices.Clone(c.slots), slices.Clone(c.ram), slices.Clone(c.origins.of)
	for p, e := range c.ram {
		if e != nil {
			c.ram[p] = detached(e)
		}
	}
}

// detached returns a deep copy of an entry, which shares no memory with other entries.
func detached(e *backingqueue.Entry) *backingqueue.Entry {
	c := *e
	m := &c.Message
	m.Exchange, m.RoutingKey = strings.Clone(m.Exchange), strings.Clone(m.RoutingKey)
	m.Properties, m.Body = bytes.Clone(m.Properties), bigcopy.Append(nil, m.Body)
	return &c
}
