package record

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"warren/dataplane/storage/backingqueue"
)

// Pack identifies a pack, an immutable file with messages that have outlived the journal (package pack).
type Pack struct {
	ID     uint32
	Header uint64 // The file number in its header: that of the journal file that it was made from, or else ID.
	Size   int64
	Key    Key // zero for a file of version 1
}

// Frames returns the framing of the pack's records.
func (p Pack) Frames() Frames { return FramesOf(p.Header, p.Key) }

// Manifest lists the packs of a store. A pack with an ID below Next that is not listed has been dropped.
type Manifest struct {
	Next  uint32
	Packs []Pack
}

// AppendManifest appends a TypeManifest payload.
func AppendManifest(b []byte, m Manifest) []byte {
	b = binary.AppendUvarint(Head(b, TypeManifest, 0, 0), uint64(m.Next))
	b = binary.AppendUvarint(b, uint64(len(m.Packs)))
	for _, p := range m.Packs {
		b = appendPack(b, p)
	}
	return b
}

func appendPack(b []byte, p Pack) []byte {
	b = binary.AppendUvarint(b, uint64(p.ID))
	b = binary.AppendUvarint(b, p.Header)
	b = binary.AppendUvarint(b, uint64(p.Size))
	return append(b, p.Key[:]...)
}

// manifest decodes the payload that AppendManifest has written, after its head.
func (r *reader) manifest() *Manifest {
	m := &Manifest{Next: uint32(r.uvarint())}
	m.Packs = make([]Pack, r.count(uint64(len(Key{})))) // count is given the least size of one entry
	for i := range m.Packs {
		m.Packs[i] = r.pack()
		r.bad = r.bad || m.Packs[i].Size <= 0 // every pack has a header
	}
	return m
}

func (r *reader) pack() Pack {
	p := Pack{ID: uint32(r.uvarint()), Header: r.uvarint(), Size: int64(r.uvarint())}
	copy(p.Key[:], r.readBytes(uint64(len(p.Key))))
	return p
}

// Location says where in a file a message is, together with everything else that a queue's index keeps about the message: its position
// (Seq), its origin (Ref), its publish number, and its sizes.
type Location struct {
	Queue            backingqueue.ID
	Seq, Ref, Number uint64
	Off, Size, Body  uint32
	Priority         Priority
}

// Priority is a message's priority as an index knows it. The zero value says that the index does not know the priority.
type Priority uint16

// KnownPriority returns the Priority of a message with the given priority.
func KnownPriority(priority uint8) Priority { return Priority(priority) + 1 }

// Get returns the message's priority, and whether it is known.
func (p Priority) Get() (priority uint8, known bool) {
	if p == 0 {
		return 0, false
	}
	return uint8(p - 1), true
}

// End is the offset behind the record.
func (l Location) End() int64 { return int64(l.Off) + int64(l.Size) }

// locationFields are the values that a pack's index stores for one location.
//
// A TypeIndex payload is the type, the pack, the number of locations, and the locations. Each location is predicted from the one before. It
// is stored as a byte with a bit for each field that differs from the prediction, followed by those differences as varints. Only a
// TypePriorityIndex uses the last bit, so all priorities of a TypeIndex are unknown.
type locationFields [8]uint64

// fields returns the values that an index stores. The size is stored without the body, because that part rarely changes between messages.
func (l Location) fields() locationFields {
	return locationFields{uint64(l.Queue), l.Seq, l.Ref, l.Number, uint64(l.Off), uint64(l.Size - l.Body), uint64(l.Body), uint64(l.Priority)}
}

// predictNext returns the fields of the most likely successor: the queue's next message, of the same origin, size and priority, right
// behind this one.
func (l Location) predictNext() locationFields {
	l.Seq++
	l.Number++
	l.Off += l.Size
	return l.fields()
}

// Locations is a list of locations in the encoding of an index. It takes a few bytes for each, so that a file of a million small
// messages can be listed in memory. The zero value is an empty list.
type Locations struct {
	encoded []byte
	count   int
	last    Location
}

// Add appends a location.
func (ls *Locations) Add(l Location) {
	predicted, mask := ls.last.predictNext(), len(ls.encoded)
	b := append(ls.encoded, 0)
	for i, value := range l.fields() {
		if value != predicted[i] {
			b[mask] |= 1 << i
			b = binary.AppendVarint(b, int64(value-predicted[i]))
		}
	}
	ls.encoded, ls.last = b, l
	ls.count++
}

// Len is the number of locations.
func (ls *Locations) Len() int { return ls.count }

// Memory is how many bytes the list takes.
func (ls *Locations) Memory() int64 { return int64(cap(ls.encoded)) }

// All yields the locations in the order in which they were added.
func (ls *Locations) All(yield func(Location) bool) {
	for c := ls.Cursor(); c.Next(); {
		if !yield(c.Location) {
			return
		}
	}
}

// MarshalBinary implements encoding.BinaryMarshaler.
func (ls *Locations) MarshalBinary() ([]byte, error) {
	return append(binary.AppendUvarint(nil, uint64(ls.count)), ls.encoded...), nil
}

// UnmarshalBinary implements encoding.BinaryUnmarshaler. Nothing may be added to the list afterwards.
func (ls *Locations) UnmarshalBinary(b []byte) error {
	r := reader{b: b}
	count := r.count(1)
	if r.bad {
		return fmt.Errorf("list of locations is truncated: %w", backingqueue.ErrDamaged)
	}
	*ls = Locations{count: count, encoded: bytes.Clone(r.b)}
	return nil
}

// Cursor walks over Locations. Its Location is valid after Next has returned true.
type Cursor struct {
	Location
	rest reader
	left int
}

// Cursor returns a cursor that stands before the first location.
func (ls *Locations) Cursor() *Cursor { return &Cursor{rest: reader{b: ls.encoded}, left: ls.count} }

// Next moves to the next location, and reports whether there is one.
func (c *Cursor) Next() bool {
	if c.left == 0 {
		return false
	}
	c.left--
	f, mask := c.predictNext(), c.rest.byte()
	for i := range f {
		if mask&(1<<i) != 0 {
			f[i] += uint64(c.rest.varint())
		}
	}
	c.Location = Location{
		Queue: backingqueue.ID(f[0]), Seq: f[1], Ref: f[2], Number: f[3], Off: uint32(f[4]), Size: uint32(f[5] + f[6]), Body: uint32(f[6]),
		Priority: Priority(f[7]),
	}
	return !c.rest.bad
}

// AppendIndex appends a TypePriorityIndex payload.
func AppendIndex(b []byte, of Pack, locations *Locations) []byte {
	return appendIndex(b, TypePriorityIndex, of, locations)
}

// AppendIndexWithoutPriorities appends a TypeIndex payload, which releases before 0.8 can read.
func AppendIndexWithoutPriorities(b []byte, of Pack, locations *Locations) []byte {
	var plain Locations
	for l := range locations.All {
		l.Priority = 0
		plain.Add(l)
	}
	return appendIndex(b, TypeIndex, of, &plain)
}

func appendIndex(b []byte, t Type, of Pack, locations *Locations) []byte {
	b = appendPack(append(b, byte(t)), of)
	b = binary.AppendUvarint(b, uint64(locations.count))
	return append(b, locations.encoded...)
}

// IsIndexOf says whether a payload is the index of this pack.
func IsIndexOf(payload []byte, p Pack) bool {
	r := reader{b: payload}
	t := Type(r.byte())
	return (t == TypeIndex || t == TypePriorityIndex) && r.pack() == p
}

// DecodeIndex checks the payload of an index of either type, and returns its locations, which alias the payload.
func DecodeIndex(payload []byte) (*Locations, error) {
	r := reader{b: payload}
	_, of := r.byte(), r.pack()
	locations := &Locations{count: r.count(1)}
	locations.encoded = r.b
	c := locations.Cursor()
	for c.Next() {
		if c.End() > of.Size || c.Body > c.Size {
			return nil, fmt.Errorf("index lists a message that does not fit into its pack: %w", backingqueue.ErrDamaged)
		}
		locations.last = c.Location
	}
	if r.bad || c.rest.bad {
		return nil, fmt.Errorf("index is truncated: %w", backingqueue.ErrDamaged)
	}
	return locations, nil
}

// Locate returns the location of a message from its decoded record, and the record's offset and size.
func Locate(rec *Record, off int64, size int) Location {
	e := &rec.Entry
	return Location{
		Queue: rec.Queue, Seq: e.Seq, Ref: e.Ref, Number: e.Number, Off: uint32(off), Size: uint32(size), Body: uint32(len(e.Message.Body)),
		Priority: KnownPriority(e.Message.Priority),
	}
}
