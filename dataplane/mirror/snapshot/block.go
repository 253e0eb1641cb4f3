package snapshot

import (
	"errors"
	"fmt"
	"sync"

	"warren/dataplane/base/fastmsgpack"
	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
)

const (
	// BlockBytes is the size at which a block ends. Its last message may be of any size.
	BlockBytes = 1 << 20
	// PieceBytes is how much of a block one request or answer carries.
	PieceBytes = 4 << 20
	// MaxBlock is an upper bound on the size of a block, since a body has at most 512 MiB.
	MaxBlock = 1 << 30
	// maxLookups bounds the time for which a queue waits for one Collect.
	maxLookups = 8192
	// usualCount is how many messages of 1 KiB a block has at most.
	usualCount = BlockBytes >> 10

	// A record is an array of a position and a message. recordOverhead is the room for its bytes besides the message.
	recordFields   = 2
	recordOverhead = 16
)

// Block is the unit in which a backup reads and stores messages. It holds messages of one queue and one epoch, by ascending position.
type Block struct {
	Epoch     uint64 `msgpack:"epoch"`
	Positions Set    `msgpack:"positions"`
	// Next is the position at which reading continues. The positions below it that are not in the block were removed from the queue, or are
	// Damaged.
	Next uint64 `msgpack:"next"`
	// Damaged are positions whose messages this copy's disk has lost.
	Damaged Set `msgpack:"damaged,omitempty"`
	// Data is a record for each message, or a piece of the records if Size is greater than PieceBytes.
	Data []byte `msgpack:"data"`
	Size int    `msgpack:"size"`

	entries []backingqueue.Entry // the messages between Collect and Encode
}

// Detach separates Data from the other fields, so that it can cross a connection beside them; see package admin.
func (b Block) Detach() (rest any, data []byte) {
	data, b.Data = b.Data, nil
	return b, data
}

// Attach is the reverse of Detach.
func (b *Block) Attach(data []byte) { b.Data = data }

// bufferBytes has room for a full block of small messages.
const bufferBytes = BlockBytes + BlockBytes/8

var buffers = sync.Pool{New: func() any { return new([bufferBytes]byte) }}

// Buffer returns memory for the data of a block. Its last user may pass it to Recycle.
func Buffer(size int) []byte {
	if size < bufferBytes/8 || size > bufferBytes { // a small block would waste most of a pooled buffer
		return make([]byte, size)
	}
	return buffers.Get().(*[bufferBytes]byte)[:size]
}

// Recycle takes back the data of a block.
func Recycle(data []byte) {
	if cap(data) == bufferBytes {
		buffers.Put((*[bufferBytes]byte)(data[:bufferBytes]))
	}
}

// Getter finds the message at a position; see backingqueue.Queue.
type Getter func(position uint64) (e backingqueue.Entry, ok bool, err error)

// Collect gathers a block that begins at the first of the wanted positions, which must not be empty. The caller then calls Encode. That
// copies the messages, so the queue's goroutine leaves it to another one.
func Collect(get Getter, epochs Epochs, wanted Set) (Block, error) {
	b := Block{Epoch: epochs.Of(wanted.First())}
	b.entries = make([]backingqueue.Entry, 0, min(wanted.Count(), usualCount))
	lookups := 0
	for _, r := range wanted.Intersect(epochs.Span(b.Epoch)) {
		for position := r.First; position <= r.Last; position++ {
			lookups++
			if lookups > maxLookups || b.Size >= BlockBytes {
				return b, nil
			}
			e, ok, err := get(position)
			if errors.Is(err, backingqueue.ErrDamaged) {
				b.Damaged.Add(position)
			} else if err != nil {
				return Block{}, fmt.Errorf("read the message at position %d: %w", position, err)
			}
			b.Next = position + 1
			if ok {
				b.entries, b.Size = append(b.entries, e), b.Size+recordOverhead+message.Size(&e.Message)
				b.Positions.Add(position)
			}
		}
	}
	return b, nil
}

// NoteLosses adds to Damaged the wanted positions that Collect has skipped because the queue has lost their messages. The store reports
// damage only to the first reader that meets it. To all others the message looks as if it had been consumed.
func (b *Block) NoteLosses(wanted Set, of *Losses) {
	passed := wanted.Intersect(Between(0, b.Next)).Without(b.Positions)
	b.Damaged = Union(b.Damaged, passed.Intersect(of.Positions))
}

// Encode encodes the messages that Collect has gathered into Data.
func (b *Block) Encode() {
	b.Data = Buffer(b.Size)[:0]
	for i := range b.entries {
		e := &b.entries[i]
		b.Data = AppendRecord(b.Data, e.Seq, &e.Message)
	}
	b.Size, b.entries = len(b.Data), nil
}

// Decode calls each for the records of a block whose positions are in a set. The messages alias data. Fields that a later version
// has added to a record are skipped.
func Decode(data []byte, wanted Set, each func(position uint64, m message.Message)) error {
	found := uint64(0)
	for r, last := fastmsgpack.NewReader(data), uint64(0); r.Len() > 0; {
		fields, position := r.Array(), r.Uint()
		m, err := message.Decode(&r)
		if err != nil {
			return fmt.Errorf("read a block: %w", err)
		}
		r.SkipN(fields - recordFields)
		if r.Err() != nil || fields < recordFields || position <= last {
			return fmt.Errorf("read a block: record at position %d: %w", position, fastmsgpack.ErrMalformed)
		}
		last = position
		if wanted.Has(position) {
			found++
			each(position, m)
		}
	}
	if n := wanted.Count(); found != n {
		return fmt.Errorf("read a block: it has %d of %d messages: %w", found, n, fastmsgpack.ErrMalformed)
	}
	return nil
}
