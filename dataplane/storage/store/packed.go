package store

import (
	"math"
	"slices"
	"unsafe"
)

// packed is the compressed form of a full chunk of the index whose messages are all on disk and not in memory. It stores the chunk's slots
// (places on disk) and origins as columns, with one row for each message. Messages that follow each other in a file differ little, so a
// stream or a long backlog takes one to five bytes of memory for each. It is immutable: a chunk is unpacked before it is changed.
type packed struct {
	columns [columnCount]column
	data    []byte
}

// The columns of a packed chunk.
const (
	fileColumn   = iota
	offsetColumn // has one more row: where the last record ends
	gapColumn    // between a record and the next
	headColumn   // the record's size without the body
	lineColumn   // a message's index in origins.lines, which names its publishing channel
	numberColumn // a message's publish number minus the base of that line
	columnCount
)

// column describes the encoding of one column. The value in a row is base + row*step + rest, modulo 2^32. Only the rests are stored: they
// take width bytes each, from data[at] on.
type column struct {
	base, step uint32
	at         uint16
	width      uint8
}

// value decodes the value in one row of a column.
func (p *packed) value(column, row int) uint32 {
	c := &p.columns[column]
	var rest uint32
	for i, b := range p.data[int(c.at)+row*int(c.width):][:c.width] {
		rest |= uint32(b) << (8 * i)
	}
	return c.base + uint32(row)*c.step + rest
}

// put encodes the column with the given index. It subtracts row*step and a common base from each value, and stores the rests in as few
// bytes as the largest one needs.
func (p *packed) put(index, rows int, step uint32, value func(row int) uint32) {
	rest := func(row int) uint32 { return value(row) - uint32(row)*step }
	low, high := int64(math.MaxInt32), int64(math.MinInt32)
	for row := range rows {
		d := int64(int32(rest(row) - rest(0)))
		low, high = min(low, d), max(high, d)
	}
	c := column{base: rest(0) + uint32(low), step: step, at: uint16(len(p.data))}
	for span := high - low; span > 0; span >>= 8 {
		c.width++
	}
	for row := range rows {
		for i, r := uint8(0), rest(row)-c.base; i < c.width; i, r = i+1, r>>8 {
			p.data = append(p.data, byte(r))
		}
	}
	p.columns[index] = c
}

// slot decodes the slot of the message in a row.
func (p *packed) slot(row int) slot {
	off := p.value(offsetColumn, row)
	size := p.value(offsetColumn, row+1) - off - p.value(gapColumn, row)
	return slot{file: p.value(fileColumn, row), off: off, size: size, body: size - p.value(headColumn, row)}
}

// codes decodes the chunk's origin codes, as origins.of holds them in an unpacked chunk.
func (p *packed) codes() []uint32 {
	of := make([]uint32, chunkSpan)
	for row := range of {
		of[row] = p.value(lineColumn, row)<<lineShift | p.value(numberColumn, row)
	}
	return of
}

// mayHave reports whether the publish with the given origin (ref) and number may be in the chunk, without unpacking the chunk. The number's
// distance from the base of one of that origin's lines must be below the highest value that numberColumn can encode.
func (p *packed) mayHave(lines []originLine, ref, number uint64) bool {
	c := p.columns[numberColumn]
	return slices.ContainsFunc(lines, func(l originLine) bool { return l.ref == ref && number-l.base < uint64(c.base)+1<<(8*c.width) })
}

func (p *packed) mem() int64 {
	if p == nil {
		return 0
	}
	return int64(unsafe.Sizeof(*p)) + int64(cap(p.data))
}

// pack packs the chunk if it is full and none of its messages is in memory.
func (c *chunk) pack() {
	s := c.slots
	if len(s) < chunkSpan || c.inRAM > 0 {
		return
	}
	offset := func(row int) uint32 {
		if row == chunkSpan {
			return s[row-1].off + s[row-1].size
		}
		return s[row].off
	}
	p := &packed{}
	p.put(fileColumn, chunkSpan, 0, func(row int) uint32 { return s[row].file })
	// Offsets grow by about the same amount in each row, so the column's step is the average distance between records.
	p.put(offsetColumn, chunkSpan+1, (offset(chunkSpan)-offset(0))/chunkSpan, offset)
	p.put(gapColumn, chunkSpan, 0, func(row int) uint32 { return offset(row+1) - s[row].off - s[row].size })
	p.put(headColumn, chunkSpan, 0, func(row int) uint32 { return s[row].size - s[row].body })
	if of := c.origins.of; of != nil { // nil if the origins follow a pattern that needs no codes
		p.put(lineColumn, chunkSpan, 0, func(row int) uint32 { return of[row] >> lineShift })
		p.put(numberColumn, chunkSpan, 0, func(row int) uint32 { return of[row] & (1<<lineShift - 1) })
	}
	p.data = slices.Clone(p.data) // drops the spare capacity
	c.packed, c.slots, c.origins.of = p, nil, nil
}

// unpack turns a packed chunk back into slots and codes, so that it can be changed. Any other chunk stays as it is.
func (c *chunk) unpack() {
	p := c.packed
	if p == nil {
		return
	}
	c.packed, c.slots = nil, make([]slot, chunkSpan)
	for row := range c.slots {
		c.slots[row] = p.slot(row)
	}
	if c.origins.lines != nil {
		c.origins.of = p.codes()
	}
}

// len is how many messages the chunk holds.
func (c *chunk) len() int {
	if c.packed != nil {
		return chunkSpan
	}
	return len(c.slots)
}
