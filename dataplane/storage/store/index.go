package store

import (
	"math/bits"
	"slices"
	"unsafe"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
)

// chunkSpan is how many positions a chunk of the index covers. A position, or seq, is the sequence number of a message in its queue.
const chunkSpan = 256

// slot is the place of one message on disk, in 16 bytes: the file's ID, the record's offset and size, and the length of the body. If file
// is 0, the message is only in memory, and size is the entry's size.
type slot struct{ file, off, size, body uint32 }

// bitmap has a bit per sequence number of a chunk.
type bitmap [chunkSpan / 64]uint64

func (b *bitmap) has(i int) bool { return b[i>>6]>>(i&63)&1 != 0 }
func (b *bitmap) set(i int)      { b[i>>6] |= 1 << (i & 63) }
func (b *bitmap) clear(i int)    { b[i>>6] &^= 1 << (i & 63) }

func (b *bitmap) put(i int, v bool) {
	if v {
		b.set(i)
	} else {
		b.clear(i)
	}
}

// rank is how many bits below i are set.
func (b *bitmap) rank(i int) int {
	n := 0
	for w := range i >> 6 {
		n += bits.OnesCount64(b[w])
	}
	if i&63 != 0 {
		n += bits.OnesCount64(b[i>>6] << (64 - i&63))
	}
	return n
}

// next is the first set bit at or above i, or chunkSpan.
func (b *bitmap) next(i int) int {
	for w := i >> 6; w < len(b); w++ {
		v := b[w]
		if w == i>>6 {
			v &= ^uint64(0) << (i & 63)
		}
		if v != 0 {
			return w<<6 + bits.TrailingZeros64(v)
		}
	}
	return chunkSpan
}

// nextClear is the first bit at or above i that is not set, or chunkSpan.
func (b *bitmap) nextClear(i int) int {
	for w := i >> 6; w < len(b); w++ {
		v := ^b[w]
		if w == i>>6 {
			v &= ^uint64(0) << (i & 63)
		}
		if v != 0 {
			return w<<6 + bits.TrailingZeros64(v)
		}
	}
	return chunkSpan
}

// chunk holds the messages of chunkSpan consecutive positions. Its slots have no gaps: they are in the order of the set bits of present.
type chunk struct {
	present, persistent, delivered bitmap
	slots                          []slot
	packed                         *packed // if not nil, a compressed form that replaces slots and origins.of
	origins                        origins
	priorities                     priorities
	ram                            []*backingqueue.Entry // nil, or parallel to slots; an element is nil if its message is only on disk
	inRAM                          int
	cached                         int  // how many of the messages in memory are also on disk
	own                            bool // The messages in memory have been copied, so they share no buffers with other messages.
}

// chunkRef is a chunk with base, the first position that it covers.
type chunkRef struct {
	base uint64
	c    *chunk
}

// index maps each position of a queue to its message: to its place on disk, and to its copy in memory if there is one. It takes at most 32
// bytes for each message of a backlog (about 17 for a dense one, and less once it is packed).
type index struct {
	dir    []chunkRef // the chunks, sorted by their first position
	recent int        // caches the last result of locate, because walks ask for one chunk many times
	count  int
	bytes  int64      // memory of the chunks
	sparse []chunkRef // Chunks with so few messages left that these may soon be all that keeps their network buffers alive (detach.go).
}

// mem returns how many bytes of memory the chunk takes, without the messages themselves.
func (c *chunk) mem() int64 {
	return int64(unsafe.Sizeof(*c)) + int64(unsafe.Sizeof(chunkRef{})) + c.packed.mem() + c.priorities.mem() +
		int64(cap(c.slots))*int64(unsafe.Sizeof(slot{})) + int64(cap(c.ram))*8 +
		int64(cap(c.origins.of))*4 + int64(cap(c.origins.lines))*int64(unsafe.Sizeof(originLine{}))
}

// locate returns the position in dir of the first chunk that ends above seq.
func (x *index) locate(seq uint64) int {
	base := seq &^ (chunkSpan - 1)
	n := len(x.dir)
	if n == 0 || x.dir[0].base >= base {
		return 0
	}
	if x.dir[n-1].base <= base {
		if x.dir[n-1].base == base {
			return n - 1
		}
		return n
	}
	if x.recent < n && x.dir[x.recent].base == base {
		return x.recent
	}
	x.recent, _ = slices.BinarySearchFunc(x.dir, base, func(r chunkRef, b uint64) int {
		switch {
		case r.base < b:
			return -1
		case r.base > b:
			return 1
		}
		return 0
	})
	return x.recent
}

// at returns the chunk and the bit of seq, and whether the index has a message at that position.
func (x *index) at(seq uint64) (*chunk, int, bool) {
	i := x.locate(seq)
	bit := int(seq & (chunkSpan - 1))
	if i == len(x.dir) || x.dir[i].base != seq-uint64(bit) || !x.dir[i].c.present.has(bit) {
		return nil, 0, false
	}
	return x.dir[i].c, bit, true
}

// item is all the index knows of one message.
type item struct {
	slot
	ram                   *backingqueue.Entry
	persistent, delivered bool
	priority              record.Priority
}

// cached reports whether the message is in memory and also on disk, or will be on disk with the next commit.
func (it *item) cached() bool { return it.ram != nil && it.file != 0 }

// item returns the index's data for the message at a bit, which must be present.
func (c *chunk) item(bit int) item {
	it := item{persistent: c.persistent.has(bit), delivered: c.delivered.has(bit), priority: c.priorities.get(bit)}
	if c.packed != nil {
		it.slot = c.packed.slot(bit)
		return it
	}
	p := c.present.rank(bit)
	it.slot = c.slots[p]
	if c.ram != nil {
		it.ram = c.ram[p]
	}
	return it
}

// get returns the index's data for the message at seq, and whether there is one.
func (x *index) get(seq uint64) (item, bool) {
	c, bit, ok := x.at(seq)
	if !ok {
		return item{}, false
	}
	return c.item(bit), true
}

// add puts a message at seq, which must be free. ref and number identify its origin and its publish.
func (x *index) add(seq uint64, it item, ref, number uint64) {
	i := x.locate(seq)
	bit := int(seq & (chunkSpan - 1))
	base := seq - uint64(bit)
	if i == len(x.dir) || x.dir[i].base != base {
		c := &chunk{}
		// after a full chunk, the next one is likely to fill up too
		if i > 0 && x.dir[i-1].c.len() == chunkSpan && x.dir[i-1].base == base-chunkSpan {
			c.slots = make([]slot, 0, chunkSpan)
		}
		x.dir = slices.Insert(x.dir, i, chunkRef{base: base, c: c})
		x.bytes += c.mem()
	}
	c := x.dir[i].c
	x.bytes -= c.mem()
	p := c.present.rank(bit)
	c.origins.add(&c.present, bit, p, ref, number)
	c.present.set(bit)
	c.persistent.put(bit, it.persistent)
	c.delivered.put(bit, it.delivered)
	c.priorities.put(bit, it.priority)
	c.slots = slices.Insert(c.slots, p, it.slot)
	if it.ram != nil && c.ram == nil {
		c.ram = make([]*backingqueue.Entry, len(c.slots)-1, cap(c.slots))
	}
	if c.ram != nil {
		c.ram = slices.Insert(c.ram, p, it.ram)
	}
	if it.ram != nil {
		c.inRAM++
		c.own = false
	}
	if it.cached() {
		c.cached++
	}
	c.pack() // only if it is full and has no message in memory
	x.count++
	x.bytes += c.mem()
}

// move records a new place on disk for the message at seq, which must exist, and returns the old place.
func (x *index) move(seq uint64, to slot) (from slot) {
	c, bit, _ := x.at(seq)
	x.bytes -= c.mem()
	c.unpack()
	p := c.present.rank(bit)
	from, c.slots[p] = c.slots[p], to
	if bit == chunkSpan-1 { // Messages are moved in order, so the chunk is finished after its last one.
		c.pack()
	}
	x.bytes += c.mem()
	return from
}

// evict drops the in-memory copy of the message at seq, which must exist.
func (x *index) evict(seq uint64) {
	c, bit, _ := x.at(seq)
	x.bytes -= c.mem()
	p := c.present.rank(bit)
	if c.slots[p].file != 0 {
		c.cached--
	}
	c.ram[p] = nil
	c.inRAM--
	if c.inRAM == 0 {
		c.ram = nil
		c.pack()
	}
	x.bytes += c.mem()
}

// remove drops the messages from position first to last, and calls f for each, in order.
func (x *index) remove(first, last uint64, f func(seq uint64, it item)) {
	if last < first {
		return
	}
	i := x.locate(first)
	from := i
	for ; i < len(x.dir) && x.dir[i].base <= last; i++ {
		r := x.dir[i]
		lo, hi := 0, chunkSpan-1
		if first > r.base {
			lo = int(first - r.base)
		}
		if last-r.base < chunkSpan {
			hi = int(last - r.base)
		}
		x.bytes -= r.c.mem()
		x.count -= r.c.remove(r.base, lo, hi, f)
		x.bytes += r.c.mem()
	}
	x.detach(from, i) // frees the network buffers that sparse chunks keep alive
	x.sweep(from, i)
}

// sweep takes the empty chunks from position i to j out of dir.
func (x *index) sweep(i, j int) {
	keep := i
	for k := i; k < j; k++ {
		if x.dir[k].c.len() == 0 {
			x.bytes -= x.dir[k].c.mem()
			continue
		}
		x.dir[keep] = x.dir[k]
		keep++
	}
	if keep == j {
		return
	}
	if keep == i && i == 0 {
		clear(x.dir[:j])
		x.dir = x.dir[j:]
		return
	}
	x.dir = slices.Delete(x.dir, keep, j)
}

// remove drops the messages from the bit lo to the bit hi, calls f for each, and returns their count. base is the position of the chunk's
// bit 0.
func (c *chunk) remove(base uint64, lo, hi int, f func(uint64, item)) int {
	p, q := c.present.rank(lo), c.present.rank(hi)
	if c.present.has(hi) {
		q++
	}
	if p == q {
		return 0
	}
	c.unpack()
	for bit := c.present.next(lo); bit <= hi; bit = c.present.next(bit + 1) {
		it := c.item(bit)
		if it.ram != nil {
			c.inRAM--
		}
		if it.cached() {
			c.cached--
		}
		f(base+uint64(bit), it)
		if bit == chunkSpan-1 {
			break
		}
	}
	for w := range c.present {
		m := maskFromTo(w, lo, hi)
		c.present[w] &^= m
		c.persistent[w] &^= m
		c.delivered[w] &^= m
	}
	c.origins.remove(p, q)
	if p == 0 {
		c.slots = c.slots[q:]
	} else {
		c.slots = slices.Delete(c.slots, p, q)
	}
	switch {
	case c.inRAM == 0:
		c.ram = nil
	case p == 0:
		clear(c.ram[:q])
		c.ram = c.ram[q:]
	default:
		c.ram = slices.Delete(c.ram, p, q)
	}
	return q - p
}

// maskFromTo returns the mask of the bits in word w that lie between the bits lo and hi of the whole bitmap.
func maskFromTo(w, lo, hi int) uint64 {
	lo, hi = max(lo-w<<6, 0), min(hi-w<<6, 63)
	if lo > hi {
		return 0
	}
	return ^uint64(0) << lo & (^uint64(0) >> (63 - hi))
}

// markDelivered marks the messages from first to last as delivered, and calls f for each that was not marked before. It reports whether
// there was any.
func (x *index) markDelivered(first, last uint64, f func(item)) bool {
	changed := false
	for i := x.locate(first); i < len(x.dir) && x.dir[i].base <= last && first <= last; i++ {
		r := x.dir[i]
		bit := 0
		if first > r.base {
			bit = int(first - r.base)
		}
		for bit = r.c.present.next(bit); bit < chunkSpan && r.base+uint64(bit) <= last; bit = r.c.present.next(bit) {
			if !r.c.delivered.has(bit) {
				r.c.delivered.set(bit)
				f(r.c.item(bit))
				changed = true
			}
			bit++
			if bit == chunkSpan {
				break
			}
		}
	}
	return changed
}

// next returns the lowest position at or above from that has a message.
func (x *index) next(from uint64) (uint64, bool) {
	i := x.locate(from)
	if i == len(x.dir) {
		return 0, false
	}
	if base := x.dir[i].base; base <= from {
		if bit := x.dir[i].c.present.next(int(from - base)); bit < chunkSpan {
			return base + uint64(bit), true
		}
		i++
		if i == len(x.dir) {
			return 0, false
		}
	}
	return x.dir[i].base + uint64(x.dir[i].c.present.next(0)), true
}

// free returns the lowest position at or above from that has no message.
func (x *index) free(from uint64) uint64 {
	for i := x.locate(from); i < len(x.dir) && x.dir[i].base <= from; i++ {
		base := x.dir[i].base
		bit := x.dir[i].c.present.nextClear(int(from - base))
		from = base + uint64(bit)
		if bit < chunkSpan {
			return from
		}
	}
	return from
}

// clearPersistent marks all messages as transient.
func (x *index) clearPersistent() {
	for _, r := range x.dir {
		r.c.persistent = bitmap{}
	}
}

// persistentRuns returns the positions of the persistent messages, as ranges. It returns false if there are more than most ranges.
func (x *index) persistentRuns(most int) (rs []backingqueue.Range, ok bool) {
	for _, r := range x.dir {
		for bit := r.c.persistent.next(0); bit < chunkSpan; {
			end := r.c.persistent.nextClear(bit)
			rs = backingqueue.JoinRanges(rs, backingqueue.Range{First: r.base + uint64(bit), Last: r.base + uint64(end-1)})
			if len(rs) > most {
				return nil, false
			}
			bit = end
			if bit < chunkSpan {
				bit = r.c.persistent.next(bit)
			}
		}
	}
	return rs, true
}

// bounds returns the lowest and the highest position that have a message, or zeros if the index is empty.
func (x *index) bounds() (first, last uint64) {
	if x.count == 0 {
		return 0, 0
	}
	first, _ = x.next(0)
	r := x.dir[len(x.dir)-1]
	for w := len(r.c.present) - 1; w >= 0; w-- {
		if v := r.c.present[w]; v != 0 {
			return first, r.base + uint64(w<<6+63-bits.LeadingZeros64(v))
		}
	}
	return first, first
}

// eachInRAMFromEnd calls f for each message that is in memory, from the highest position down, until f returns false. inRAM is the number of such
// messages, which lets the walk end early. f may evict the message that it is called for. With cached, chunks are skipped in which no
// message is both in memory and on disk.
func (x *index) eachInRAMFromEnd(inRAM int, cached bool, f func(seq uint64, it item) bool) {
	for i := len(x.dir) - 1; i >= 0 && inRAM > 0; i-- {
		r := x.dir[i]
		if r.c.inRAM == 0 || (cached && r.c.cached == 0) {
			inRAM -= r.c.inRAM
			continue
		}
		for bit := chunkSpan - 1; bit >= 0; bit-- {
			if !r.c.present.has(bit) {
				continue
			}
			it := r.c.item(bit)
			if it.ram == nil {
				continue
			}
			inRAM--
			if !f(r.base+uint64(bit), it) {
				return
			}
		}
	}
}
