package store

import (
	"bytes"
	"slices"
	"strings"

	"warren/dataplane/backingqueue"
	"warren/dataplane/large"
)

// sparseBelow is how many messages of a chunk are few.
const sparseBelow = chunkSpan / 8

// detach gives messages memory of their own that are left over where others were removed: they came in a frame that they would keep as a
// whole. A queue that is consumed in order empties a chunk before the next one is touched, so nothing is copied there. The chunks of dir
// from position i to j have just been touched.
func (x *index) detach(i, j int) {
	waiting := x.sparse
	x.sparse = nil
	for _, r := range x.dir[i:j] {
		if !r.c.own && r.c.inRAM > 0 && r.c.inRAM < sparseBelow {
			x.sparse = append(x.sparse, r)
		}
	}
	for _, r := range waiting {
		if r.c.own || r.c.inRAM == 0 || i < j && r.base >= x.dir[i].base && r.base <= x.dir[j-1].base {
			continue
		}
		x.bytes -= r.c.mem()
		r.c.detach()
		x.bytes += r.c.mem()
	}
}

// detach gives up the memory that the chunk had for other messages, and shares with them.
func (c *chunk) detach() {
	c.own = true
	c.slots, c.ram, c.origins.of = slices.Clone(c.slots), slices.Clone(c.ram), slices.Clone(c.origins.of)
	for p, e := range c.ram {
		if e != nil {
			c.ram[p] = detached(e)
		}
	}
}

// detached is a copy of an entry that shares memory with no other.
func detached(e *backingqueue.Entry) *backingqueue.Entry {
	c := *e
	m := &c.Message
	m.Exchange, m.RoutingKey = strings.Clone(m.Exchange), strings.Clone(m.RoutingKey)
	m.Properties, m.Body = bytes.Clone(m.Properties), large.Append(nil, m.Body)
	return &c
}
