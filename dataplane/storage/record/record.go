package record

import (
	"encoding/binary"
	"fmt"

	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// Type is the type of a record. The numbers are stored on disk, so they must never be reused.
type Type uint8

const (
	// TypeMark is an empty record which proves that everything before it was on disk when it was written.
	TypeMark Type = iota + 1
	// TypeAppend and TypeInsert hold an entry, which is a message with its position in a queue. An append extends the queue, and an insert
	// fills a free position below its end.
	TypeAppend
	TypeInsert
	// TypeRemove and TypeDelivered hold ranges of positions that were removed, or marked as delivered.
	TypeRemove
	TypeDelivered
	// TypeTruncate and TypeSkip hold a sequence number.
	TypeTruncate
	TypeSkip
	// TypeTransientAppend stands for the append of a transient message, which is not stored. It holds the sequence number, the Ref of the
	// origin, and the publish number.
	TypeTransientAppend
	// TypeOrigin adds or replaces an origin, and TypeCloseOrigin holds the Ref of an origin to remove.
	TypeOrigin
	TypeCloseOrigin
	// TypeMeta replaces the small state that the queue's owner keeps in the store, which does not interpret it.
	TypeMeta
	// TypeState holds a State. The first record of a queue has this type.
	TypeState
	// TypeDelete records the deletion of the queue.
	TypeDelete
	// TypeDigest is the type of the records in a digest file (digest.go).
	TypeDigest
	// TypeManifest lists the packs, and TypeOldest holds the number of the oldest journal file that is needed. They belong to no queue.
	TypeManifest
	TypeOldest
	// TypeIndex is the content of a pack's index (pack.go).
	TypeIndex
	// TypePriorityIndex is a TypeIndex that also has the messages' priorities. Releases before 0.8 do not know it.
	TypePriorityIndex
)

// Segment describes, in a State, one of the files that hold messages of that queue alone (package segment). At least Size bytes of the file
// are durable.
type Segment struct {
	File uint32
	Size int64
	Key  Key // zero for version 1, and in a State of an earlier build
}

// State describes a queue completely, except for the messages themselves. It is logged repeatedly, so that older journal files can be
// dropped.
type State struct {
	NextSeq         uint64
	NextSegment     uint32
	Segments        []Segment // sorted by File
	Origins         []backingqueue.Origin
	Meta            []byte
	Damaged         string               // describes the damage, until the queue's owner has taken note
	Lost            []backingqueue.Range // positions of messages that the disk lost
	MayHaveLostMore bool                 // More messages may be lost than Lost lists; set until the queue's owner has taken note.
	// Held lists the positions of the queue's entries, ascending. It is valid only if HeldValid is set, because it is left out if it would
	// need too many ranges.
	Held      []backingqueue.Range
	HeldValid bool
	// Exact says that Held is valid however many ranges it needs, and that Delivered and FirstPack are valid too. The State then supersedes
	// all earlier removals and delivered marks.
	Exact     bool
	Delivered []backingqueue.Range
	FirstPack uint32 // Older packs hold only messages of earlier queues with the same ID.
}

// Record is a decoded payload. Which fields are set follows from Type.
type Record struct {
	Type     Type
	Queue    backingqueue.ID
	Number   uint64 // Counts the queue's journal records, without gaps; 0 in segments.
	Entry    backingqueue.Entry
	Ranges   []backingqueue.Range
	At       uint64 // a sequence number, an origin's Ref or a journal file's number
	Origin   backingqueue.Origin
	Meta     []byte
	State    State
	Manifest *Manifest
}

// Head appends type, queue and number, with which every payload begins.
func Head(b []byte, t Type, q backingqueue.ID, number uint64) []byte {
	b = append(b, byte(t))
	b = binary.AppendUvarint(b, uint64(q))
	return binary.AppendUvarint(b, number)
}

const (
	flagDelivered  = 1
	flagPersistent = 2
	hopsShift      = 2 // the other bits are Message.Hops
)

// AppendEntry appends an entry without its body, which must follow as the end of the payload.
func AppendEntry(b []byte, e *backingqueue.Entry) []byte {
	b = binary.AppendUvarint(b, e.Seq)
	b = binary.AppendUvarint(b, e.Ref)
	b = binary.AppendUvarint(b, e.Number)
	flags := e.Message.Hops << hopsShift
	if e.Delivered {
		flags |= flagDelivered
	}
	if e.Message.Persistent {
		flags |= flagPersistent
	}
	b = append(b, flags, e.Message.Priority)
	b = binary.AppendVarint(b, int64(e.Message.Expiry))
	b = appendString(b, e.Message.Exchange)
	b = appendString(b, e.Message.RoutingKey)
	return appendString(b, e.Message.Properties)
}

func appendString[T string | []byte](b []byte, s T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// AppendRanges appends ranges.
func AppendRanges(b []byte, rs []backingqueue.Range) []byte {
	b = binary.AppendUvarint(b, uint64(len(rs)))
	for _, r := range rs {
		b = binary.AppendUvarint(b, r.First)
		b = binary.AppendUvarint(b, r.Last-r.First)
	}
	return b
}

// AppendOrigin appends one row of a queue's table of origins (publishing channels).
func AppendOrigin(b []byte, o backingqueue.Origin) []byte {
	b = binary.AppendUvarint(b, o.Ref)
	b = appendString(b, o.ID.Node)
	b = binary.AppendUvarint(b, o.ID.Incarnation)
	b = binary.AppendUvarint(b, o.ID.Connection)
	b = binary.AppendUvarint(b, o.ID.Channel)
	return binary.AppendUvarint(b, o.Number)
}

// AppendState appends a State.
func AppendState(b []byte, s State) []byte {
	b = binary.AppendUvarint(b, s.NextSeq)
	b = binary.AppendUvarint(b, uint64(s.NextSegment))
	b = binary.AppendUvarint(b, uint64(len(s.Segments)))
	for _, g := range s.Segments {
		b = binary.AppendUvarint(b, uint64(g.File))
		b = binary.AppendUvarint(b, uint64(g.Size))
	}
	b = binary.AppendUvarint(b, uint64(len(s.Origins)))
	for _, o := range s.Origins {
		b = AppendOrigin(b, o)
	}
	b = appendString(b, s.Meta)
	b = appendString(b, s.Damaged)
	// Earlier builds read up to here.
	b = AppendRanges(b, s.Lost)
	b = append(b, 0)
	if s.MayHaveLostMore {
		b[len(b)-1] = 1
	}
	for _, g := range s.Segments {
		b = append(b, g.Key[:]...)
		b = append(b, 1, 0) // An earlier build described the file's entries here. These bytes tell it that there are some, without saying which.
	}
	// Another earlier build reads up to here.
	if !s.HeldValid {
		return append(b, 0)
	}
	b = AppendRanges(append(b, 1), s.Held)
	if !s.Exact {
		return b
	}
	return binary.AppendUvarint(AppendRanges(append(b, 1), s.Delivered), uint64(s.FirstPack))
}

// reader decodes a payload from its start. A read beyond the end returns zero values and sets bad, which stays set, so callers check only
// once at the end.
type reader struct {
	b   []byte
	bad bool
}

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.bad, r.b = true, nil
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *reader) varint() int64 {
	v, n := binary.Varint(r.b)
	if n <= 0 {
		r.bad, r.b = true, nil
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *reader) byte() byte {
	if len(r.b) == 0 {
		r.bad = true
		return 0
	}
	v := r.b[0]
	r.b = r.b[1:]
	return v
}

// bytes reads a length and then that many bytes, which alias the payload.
func (r *reader) bytes() []byte { return r.readBytes(r.uvarint()) }

// readBytes reads the next n bytes, which alias the payload.
func (r *reader) readBytes(n uint64) []byte {
	if n > uint64(len(r.b)) {
		r.bad, r.b = true, nil
		return nil
	}
	v := r.b[:n:n]
	r.b = r.b[n:]
	return v
}

// count reads the length of a list whose elements take at least size bytes each. It refuses a length that the rest of the payload cannot
// hold, which bounds the caller's allocation.
func (r *reader) count(size uint64) int {
	n := r.uvarint()
	if n > uint64(len(r.b))/size {
		r.bad, r.b = true, nil
		return 0
	}
	return int(n)
}

// Decode parses a payload. Byte slices of the result alias p.
func Decode(p []byte) (Record, error) {
	r := reader{b: p}
	rec := Record{Type: Type(r.byte())}
	rec.Queue, rec.Number = backingqueue.ID(r.uvarint()), r.uvarint()
	switch rec.Type {
	case TypeAppend, TypeInsert:
		r.entry(&NameCache{}, &rec.Entry)
	case TypeRemove, TypeDelivered:
		rec.Ranges = r.ranges()
	case TypeTruncate, TypeSkip, TypeCloseOrigin, TypeOldest:
		rec.At = r.uvarint()
	case TypeTransientAppend:
		rec.At = r.uvarint()
		rec.Origin.Ref, rec.Origin.Number = r.uvarint(), r.uvarint()
	case TypeOrigin:
		rec.Origin = r.origin()
	case TypeMeta:
		rec.Meta = r.bytes()
	case TypeState:
		rec.State = r.state()
	case TypeManifest:
		rec.Manifest = r.manifest()
	case TypeDelete:
	default:
		return rec, fmt.Errorf("record type %d: %w", rec.Type, ErrFormat)
	}
	if r.bad {
		return rec, fmt.Errorf("record of type %d is truncated: %w", rec.Type, backingqueue.ErrDamaged)
	}
	return rec, nil
}

// NameCache caches the exchange and the routing key of the last decoded entry, because the next entry mostly has the same.
type NameCache struct{ exchange, key string }

// isEntry reports whether a payload has one of the types that hold a message.
func isEntry(p []byte) bool {
	return len(p) > 0 && (Type(p[0]) == TypeAppend || Type(p[0]) == TypeInsert)
}

// DecodeEntry decodes the record of an entry into e, and returns the entry's queue. It runs for each message that is read from disk, so it
// builds no Record, and names saves allocations.
func DecodeEntry(p []byte, names *NameCache, e *backingqueue.Entry) (backingqueue.ID, error) {
	if !isEntry(p) {
		return 0, fmt.Errorf("record is not an entry: %w", backingqueue.ErrDamaged)
	}
	r := reader{b: p[1:]}
	queue := backingqueue.ID(r.uvarint())
	r.uvarint() // the record's number
	r.entry(names, e)
	if r.bad {
		return 0, fmt.Errorf("record of an entry is truncated: %w", backingqueue.ErrDamaged)
	}
	return queue, nil
}

// DecodeForIndex is Decode for callers that only build an index. An entry's message gets only Persistent, Hops, Priority and the body, so no
// strings are allocated.
func DecodeForIndex(p []byte) (Record, error) {
	if !isEntry(p) {
		return Decode(p)
	}
	r := reader{b: p[1:]}
	rec := Record{Type: Type(p[0]), Queue: backingqueue.ID(r.uvarint()), Number: r.uvarint()}
	r.entry(nil, &rec.Entry)
	if r.bad {
		return rec, fmt.Errorf("record of an entry is truncated: %w", backingqueue.ErrDamaged)
	}
	return rec, nil
}

// entry reads an entry, whose body is the rest of the payload. If names is nil, the routing, the properties and the expiry
// are left out.
func (r *reader) entry(names *NameCache, e *backingqueue.Entry) {
	e.Seq, e.Ref, e.Number = r.uvarint(), r.uvarint(), r.uvarint()
	flags := r.byte()
	prio := r.byte()
	expiry := r.varint()
	exchange, key, props := r.bytes(), r.bytes(), r.bytes()
	e.Delivered = flags&flagDelivered != 0
	e.Message = message.Message{Persistent: flags&flagPersistent != 0, Hops: flags >> hopsShift, Priority: prio, Body: r.b[:len(r.b):len(r.b)]}
	r.b = nil
	if len(e.Message.Body) == 0 {
		e.Message.Body = nil
	}
	if names != nil {
		if names.exchange != string(exchange) {
			names.exchange = string(exchange)
		}
		if names.key != string(key) {
			names.key = string(key)
		}
		e.Message.Exchange, e.Message.RoutingKey = names.exchange, names.key
		e.Message.Properties, e.Message.Expiry = props, clock.Even(expiry)
	}
}

func (r *reader) ranges() []backingqueue.Range {
	n := r.count(2)
	if n == 0 {
		return nil
	}
	rs := make([]backingqueue.Range, n)
	for i := range rs {
		rs[i].First = r.uvarint()
		rs[i].Last = rs[i].First + r.uvarint()
	}
	return rs
}

func (r *reader) origin() (o backingqueue.Origin) {
	o.Ref = r.uvarint()
	o.ID.Node = string(r.bytes())
	o.ID.Incarnation, o.ID.Connection, o.ID.Channel = r.uvarint(), r.uvarint(), r.uvarint()
	o.Number = r.uvarint()
	return o
}

// state reads a State. Later releases have appended fields to the encoding, so the payload may end before each group of them.
func (r *reader) state() (s State) {
	s.NextSeq, s.NextSegment = r.uvarint(), uint32(r.uvarint())
	s.Segments = make([]Segment, r.count(2))
	for i := range s.Segments {
		s.Segments[i] = Segment{File: uint32(r.uvarint()), Size: int64(r.uvarint())}
	}
	// An origin has six fields of at least one byte each.
	s.Origins = make([]backingqueue.Origin, r.count(6))
	for i := range s.Origins {
		s.Origins[i] = r.origin()
	}
	s.Meta = r.bytes()
	s.Damaged = string(r.bytes())
	if len(r.b) == 0 {
		return s // an earlier build wrote it
	}
	s.Lost, s.MayHaveLostMore = r.ranges(), r.byte() != 0
	for i := range s.Segments {
		g := &s.Segments[i]
		copy(g.Key[:], r.readBytes(uint64(len(g.Key))))
		// Skip the description of the file's entries, which only an earlier build uses.
		_, _ = r.uvarint(), r.ranges()
	}
	if len(r.b) > 0 && r.byte() != 0 {
		s.Held, s.HeldValid = r.ranges(), true
	}
	if len(r.b) > 0 && r.byte() != 0 {
		s.Exact, s.Delivered, s.FirstPack = true, r.ranges(), uint32(r.uvarint())
	}
	return s
}
