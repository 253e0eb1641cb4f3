package record

import (
	"encoding/binary"
	"fmt"

	"warren/dataplane/storage/backingqueue"
)

// A digest summarises the records of a journal file without the messages, so that recovery knows what a damaged file held. For an entry,
// which is a record with a message, it keeps the position in the queue (seq). For any other record it keeps the whole payload. A TypeDigest
// payload is the type, the offset in the journal file at which the described records end, and items of two kinds:
//
//	0  queue, number, seq, count: entries at seq, seq+1, … that are the queue's records number, number+1, …
//	1  length, payload of a record without an entry
const (
	itemEntries = iota
	itemRecord
)

// Op is one item of a digest.
type Op struct {
	Queue  backingqueue.ID
	Number uint64 // the first record's number within its queue
	Count  uint64 // the number of records; 1 if Payload is set
	Seq    uint64 // the first entry's position in its queue
	// Payload is the whole payload of a record that holds no message, and nil for a run of entries.
	Payload []byte
}

// Digester builds the items of a digest from records. It is not safe for concurrent use.
type Digester struct {
	items []byte
	run   Op // the run of entries that is not in items yet; none if Count is 0
}

// Add adds the next record of the journal file to the digest. Of a record with a message, the payload is needed only up to the sequence
// number. Consecutive messages of one queue share one item.
func (d *Digester) Add(payload []byte) {
	r := reader{b: payload}
	if t := Type(r.byte()); t != TypeAppend && t != TypeInsert {
		d.endRun()
		d.items = appendString(append(d.items, itemRecord), payload)
		return
	}
	queue, number, seq := backingqueue.ID(r.uvarint()), r.uvarint(), r.uvarint()
	if g := &d.run; g.Count > 0 && g.Queue == queue && g.Number+g.Count == number && g.Seq+g.Count == seq {
		g.Count++
		return
	}
	d.endRun()
	d.run = Op{Queue: queue, Number: number, Count: 1, Seq: seq}
}

// endRun writes the current run of consecutive messages as one item, if there is a run.
func (d *Digester) endRun() {
	g := d.run
	d.run = (Op{})
	if g.Count == 0 {
		return
	}
	d.items = binary.AppendUvarint(append(d.items, itemEntries), uint64(g.Queue))
	d.items = binary.AppendUvarint(d.items, g.Number)
	d.items = binary.AppendUvarint(d.items, g.Seq)
	d.items = binary.AppendUvarint(d.items, g.Count)
}

// Take returns the items for all records that were added since the last Take. The Digester reuses the memory of spare for further items.
func (d *Digester) Take(spare []byte) (items []byte) {
	d.endRun()
	items, d.items = d.items, spare[:0]
	return items
}

// DigestHead returns the beginning of a digest's payload, which the items follow. The records that the items describe end at the offset end
// of the journal file.
func DigestHead(end int64) []byte { return binary.AppendUvarint([]byte{byte(TypeDigest)}, uint64(end)) }

// DecodeDigest decodes a TypeDigest payload. It calls ops for each item, unless ops is nil, and returns the offset in the journal file at which
// the described records end. The payloads in the items alias the input.
func DecodeDigest(payload []byte, ops func(Op)) (end int64, err error) {
	r := reader{b: payload}
	if t := Type(r.byte()); t != TypeDigest {
		return 0, fmt.Errorf("digest begins with type %d: %w", t, backingqueue.ErrDamaged)
	}
	end = int64(r.uvarint())
	for ops != nil && len(r.b) > 0 {
		switch kind := r.byte(); kind {
		case itemEntries:
			op := Op{Queue: backingqueue.ID(r.uvarint()), Number: r.uvarint(), Seq: r.uvarint(), Count: r.uvarint()}
			if !r.bad {
				ops(op)
			}
		case itemRecord:
			p := r.bytes()
			in := reader{b: p}
			in.byte()
			op := Op{Queue: backingqueue.ID(in.uvarint()), Number: in.uvarint(), Count: 1, Payload: p}
			r.bad = r.bad || in.bad
			if !r.bad {
				ops(op)
			}
		default:
			return end, fmt.Errorf("digest holds item %d: %w", kind, ErrFormat)
		}
	}
	if r.bad {
		return end, fmt.Errorf("digest is truncated: %w", backingqueue.ErrDamaged)
	}
	return end, nil
}
