package store

import (
	"math/bits"
	"slices"
)

// origins lets a queue find a message by its publish without reading the disk (Queue.Find), as a master does when a publish is sent again.
// It records who published each message of a chunk of the index: the Ref of the origin, and the number of the publish within that origin. A
// chunk covers chunkSpan consecutive positions, and its bitmap present has a bit for each position that holds a message.
//
// Two common patterns need no memory for each message: consecutive numbers of one origin, and one number of consecutive origins, as with
// dead letters and moved messages. Otherwise each message has a code, which consists of the index of an originLine and the distance of the
// message's number from that line's base.
type origins struct {
	ref, base          uint64 // If the field of is nil, the message at bit i has the origin ref and the number base+i.
	consecutiveOrigins bool   // The second pattern applies: the message at bit i has the origin ref+i and the number base.
	lines              []originLine
	of                 []uint32 // The codes, parallel to the chunk's slots: line<<lineShift | (number - the line's base).
}

// originLine is an origin's Ref with a publish number, the line's base. A message's code names a line, and says by how much the message's
// publish number exceeds that base.
type originLine struct{ ref, base uint64 }

// lineShift is the bit at which the line's index begins in a code. Eight bits suffice, because a chunk has at most chunkSpan lines.
const lineShift = 24

// add records the publish of the message at a bit, which becomes the chunk's p-th message. present does not have the bit yet. If the
// publish fits neither pattern, all messages get codes.
func (o *origins) add(present *bitmap, bit, p int, ref, number uint64) {
	first := present.next(0)
	if first == chunkSpan { // the chunk is empty
		*o = origins{ref: ref, base: number - uint64(bit)}
		return
	}
	if o.of == nil {
		if o.implied(bit) == (originLine{ref, number}) {
			return
		}
		// A single message fits both patterns, so the chunk's second message may still switch to the second pattern.
		second := origins{ref: ref - uint64(bit), base: number, consecutiveOrigins: true}
		if second.implied(first) == o.implied(first) && present.next(first+1) == chunkSpan {
			*o = second
			return
		}
		for b := first; b < chunkSpan; b = present.next(b + 1) {
			l := o.implied(b)
			o.of = append(o.of, o.code(l.ref, l.base))
		}
	}
	o.of = slices.Insert(o.of, p, o.code(ref, number))
}

// implied returns the origin and the number of the message at a bit, in a chunk that follows one of the two patterns.
func (o *origins) implied(bit int) originLine {
	if o.consecutiveOrigins {
		return originLine{o.ref + uint64(bit), o.base}
	}
	return originLine{o.ref, o.base + uint64(bit)}
}

// code returns the code for a publish, and adds a line if no existing line can express it.
func (o *origins) code(ref, number uint64) uint32 {
	for i, l := range o.lines {
		if l.ref == ref && number-l.base < 1<<lineShift {
			return uint32(i)<<lineShift | uint32(number-l.base)
		}
	}
	if len(o.lines) == chunkSpan {
		o.compact()
	}
	o.lines = append(o.lines, originLine{ref, number})
	return uint32(len(o.lines)-1) << lineShift
}

// compact drops the lines that only removed messages used. That always frees a line, because a chunk that accepts another message has fewer
// than chunkSpan messages.
func (o *origins) compact() {
	old := o.lines
	o.lines = nil
	for i, code := range o.of {
		l := old[code>>lineShift]
		at := slices.Index(o.lines, l)
		if at < 0 {
			at = len(o.lines)
			o.lines = append(o.lines, l)
		}
		o.of[i] = uint32(at)<<lineShift | code&(1<<lineShift-1)
	}
}

// remove drops the codes of the chunk's messages from the p-th up to, but not including, the q-th.
func (o *origins) remove(p, q int) {
	if o.of != nil {
		o.of = slices.Delete(o.of, p, q)
	}
}

// find returns the lowest bit, from the bit from on, whose message is the publish with that number of the origin ref.
func (o *origins) find(present *bitmap, from int, ref, number uint64) (bit int, ok bool) {
	if o.of == nil {
		at := number - o.base
		if o.consecutiveOrigins {
			at = ref - o.ref
		}
		inRange := uint64(from) <= at && at < chunkSpan
		return int(at), inRange && o.implied(int(at)) == originLine{ref, number} && present.has(int(at))
	}
	skipped := present.rank(from)
	codes := o.of[skipped:]
	for i, l := range o.lines {
		if l.ref != ref || number-l.base >= 1<<lineShift {
			continue
		}
		if p := slices.Index(codes, uint32(i)<<lineShift|uint32(number-l.base)); p >= 0 {
			bit, ok, codes = present.at(skipped+p), true, codes[:p] // another line may have the publish at a lower bit
		}
	}
	return bit, ok
}

// at returns the position of the p-th set bit, counting from 0.
func (b *bitmap) at(p int) int {
	for w, v := range b {
		if n := bits.OnesCount64(v); p >= n {
			p -= n
			continue
		}
		for ; p > 0; p-- {
			v &= v - 1
		}
		return w<<6 + bits.TrailingZeros64(v)
	}
	return chunkSpan
}

// find returns the lowest position, not below from, that holds the publish with that number of the origin ref.
func (x *index) find(from, ref, number uint64) (seq uint64, ok bool) {
	for _, r := range x.dir[x.locate(from):] {
		o := r.c.origins
		// A packed chunk stores its codes compressed, so they are decoded only if the chunk may have the publish.
		if p := r.c.packed; p != nil && o.lines != nil {
			if !p.mayHave(o.lines, ref, number) {
				continue
			}
			o.of = p.codes()
		}
		if bit, ok := o.find(&r.c.present, int(max(from, r.base)-r.base), ref, number); ok {
			return r.base + uint64(bit), true
		}
	}
	return 0, false
}

// origin returns the origin and the publish number of the message at a bit.
func (c *chunk) origin(bit int) (ref, number uint64) {
	o := &c.origins
	var code uint32
	switch {
	case c.packed != nil && o.lines != nil:
		code = c.packed.value(lineColumn, bit)<<lineShift | c.packed.value(numberColumn, bit)
	case o.of != nil:
		code = o.of[c.present.rank(bit)]
	default:
		l := o.implied(bit)
		return l.ref, l.base
	}
	l := o.lines[code>>lineShift]
	return l.ref, l.base + uint64(code&(1<<lineShift-1))
}
