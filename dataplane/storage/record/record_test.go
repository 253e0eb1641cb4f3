package record

import (
	"bytes"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
)

var update = flag.Bool("update", false, "write the golden file of the current version")

func samples() []Record {
	origin := backingqueue.Origin{
		Ref: 4, Number: 77, ID: backingqueue.OriginID{Node: "rabbit@a", Incarnation: 1, Connection: 2, Channel: 3},
	}
	return []Record{
		{Type: TypeState, Queue: 9, Number: 1, State: State{
			NextSeq: 5, NextSegment: 3, Origins: []backingqueue.Origin{origin}, Meta: []byte("meta"), Damaged: "lost",
			Segments: []Segment{{File: 1<<31 | 2, Size: 4096, Key: Key{1, 2, 3}}},
			Lost:     []backingqueue.Range{{First: 3, Last: 3}}, MayHaveLostMore: true,
			Held: []backingqueue.Range{{First: 1, Last: 2}, {First: 4, Last: 4}}, HeldValid: true,
		}},
		{Type: TypeAppend, Queue: 9, Number: 2, Entry: backingqueue.Entry{
			Seq: 1 << 40, Ref: 4, Number: 78, Delivered: true, Message: message.Message{
				Exchange: "amq.topic", RoutingKey: "a.b", Properties: []byte{0x80, 0}, Body: []byte("body"),
				Persistent: true, Priority: 7, Expiry: -5,
			},
		}},
		{Type: TypeInsert, Queue: 9, Number: 3, Entry: backingqueue.Entry{Seq: 2, Message: message.Message{Properties: []byte{}}}},
		{Type: TypeRemove, Queue: 9, Number: 4, Ranges: []backingqueue.Range{{First: 1, Last: 1}, {First: 5, Last: ^uint64(0)}}},
		{Type: TypeDelivered, Queue: 9, Number: 5, Ranges: []backingqueue.Range{{First: 3, Last: 8}}},
		{Type: TypeTruncate, Queue: 9, Number: 6, At: 12},
		{Type: TypeSkip, Queue: 9, Number: 7, At: 13},
		{Type: TypeTransientAppend, Queue: 9, Number: 8, At: 14, Origin: backingqueue.Origin{Ref: 4, Number: 79}},
		{Type: TypeOrigin, Queue: 9, Number: 9, Origin: origin},
		{Type: TypeCloseOrigin, Queue: 9, Number: 10, At: 4},
		{Type: TypeMeta, Queue: 9, Number: 11, Meta: []byte("other")},
		{Type: TypeDelete, Queue: 9, Number: 12},
	}
}

// encode is what the store writes for a record.
func encode(r Record) []byte {
	b := Head(nil, r.Type, r.Queue, r.Number)
	switch r.Type {
	case TypeState:
		return AppendState(b, r.State)
	case TypeAppend, TypeInsert:
		return append(AppendEntry(b, &r.Entry), r.Entry.Message.Body...)
	case TypeRemove, TypeDelivered:
		return AppendRanges(b, r.Ranges)
	case TypeTruncate, TypeSkip, TypeCloseOrigin:
		return appendUvarint(b, r.At)
	case TypeTransientAppend:
		return appendUvarint(appendUvarint(appendUvarint(b, r.At), r.Origin.Ref), r.Origin.Number)
	case TypeOrigin:
		return AppendOrigin(b, r.Origin)
	case TypeMeta:
		return appendString(b, r.Meta)
	}
	return b
}

func appendUvarint(b []byte, v uint64) []byte {
	for v >= 0x80 {
		b = append(b, byte(v)|0x80)
		v >>= 7
	}
	return append(b, byte(v))
}

// file is a file of the samples, a mark before every third.
func file(version int) (content []byte, f Frames, offs []int64) {
	f = NewFrames(version, 7)
	b := f.AppendHeader(nil)
	for i, r := range samples() {
		if i%3 == 0 {
			b = f.AppendMark(b, int64(len(b)))
		}
		offs = append(offs, int64(len(b)))
		b = f.Append(b, int64(len(b)), encode(r), nil)
	}
	return b, f, offs
}

func TestRoundTrip(t *testing.T) {
	for _, want := range samples() {
		got, err := Decode(encode(want))
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%v\ngot      %+v\nexpected %+v", err, got, want)
		}
		p := encode(want)
		for n := range len(p) - len(want.Entry.Message.Body) {
			got, err := Decode(p[:n])
			if earlier := want.Type == TypeState && got.State.Damaged != "" && (got.State.Lost == nil || !got.State.HeldValid); err == nil && !earlier {
				t.Errorf("type %d cut to %d of %d bytes is accepted", want.Type, n, len(p))
			}
		}
	}
}

// TestGolden: this build reads the file that each version wrote, for ever.
func TestGolden(t *testing.T) {
	for _, version := range []int{Version1, Version2} {
		path := fmt.Sprintf("testdata/v%d/journal", version)
		if *update && version == Version2 {
			content, _, _ := file(version)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o644)); err != nil {
				t.Fatal(err)
			}
		}
		golden, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		f, err := ReadHeader(golden, 7)
		if err != nil || f.Version() != version {
			t.Fatalf("version %d: header %+v, %v", version, f, err)
		}
		want := samples()
		want[0].State.Held, want[0].State.HeldValid = nil, false // both were written before States said so
		if version == Version1 {                                 // its State ended earlier still
			g := &want[0].State.Segments[0]
			want[0].State.Lost, want[0].State.MayHaveLostMore, *g = nil, false, Segment{File: g.File, Size: g.Size}
		}
		var got []Record
		holes, end, err := f.Scan(golden, 0, func(_ int64, _ int, p []byte) error {
			r, err := Decode(p)
			got = append(got, r)
			return err
		})
		if err != nil || len(holes) > 0 || end != int64(len(golden)) || !reflect.DeepEqual(got, want) {
			t.Fatalf("version %d: %v %v, end %d\ngot      %+v\nexpected %+v", version, err, holes, end, got, want)
		}
	}
}

func scan(t *testing.T, f Frames, content []byte, synced int64) (found []int64, holes []Hole, end int64) {
	t.Helper()
	holes, end, err := f.Scan(content, synced, func(off int64, _ int, _ []byte) error { found = append(found, off); return nil })
	if err != nil {
		t.Fatal(err)
	}
	return found, holes, end
}

// TestScanDamage flips each bit of a file. Only the record that is hit is lost, unless the flip is in the last batch, which may be
// torn: there the file ends, if it is not known that it had been on disk.
func TestScanDamage(t *testing.T) {
	content, f, offs := file(Version2)
	size := int64(len(content))
	lastMark := offs[9] - frameSize2 - 1
	hit := func(at int64) (i int) { // the record; -1: a mark
		for i = len(offs) - 1; i > 0 && offs[i] > at; i-- {
		}
		if at >= offs[i] && (i == len(offs)-1 || (i+1)%3 != 0 || at < offs[i+1]-frameSize2-1) {
			return i
		}
		return -1
	}
	for bit := f.HeaderSize() * 8; bit < size*8; bit++ {
		at := bit / 8
		b := bytes.Clone(content)
		b[at] ^= 1 << (bit % 8)
		want := slices.Clone(offs)
		if i := hit(at); i >= 0 {
			want = slices.Delete(want, i, i+1)
		}
		if found, holes, end := scan(t, f, b, size); !slices.Equal(found, want) || len(holes) != 1 || at < holes[0].From || at >= holes[0].To || end != size {
			t.Fatalf("bit %d at %d: found %v, expected %v, holes %v, end %d", bit%8, at, found, want, holes, end)
		}
		found, holes, end := scan(t, f, b, 0)
		if torn := at >= lastMark; torn != (len(holes) == 0) || torn != (end < size) {
			t.Fatalf("bit %d at %d: holes %v, end %d; the last mark is at %d", bit%8, at, holes, end, lastMark)
		} else if !torn && !slices.Equal(found, want) {
			t.Fatalf("bit %d at %d: found %v, expected %v", bit%8, at, found, want)
		}
	}
}

// TestScanTorn cuts a file anywhere: what is whole is found, and there the file ends.
func TestScanTorn(t *testing.T) {
	for _, version := range []int{Version1, Version2} {
		content, f, offs := file(version)
		for n := f.HeaderSize(); n < int64(len(content)); n++ {
			whole := 0
			for whole < len(offs) && offs[whole]+int64(f.FrameSize()+len(encode(samples()[whole]))) <= n {
				whole++
			}
			found, holes, end := scan(t, f, content[:n], 0)
			if len(found) != whole || len(holes) > 0 || end > n {
				t.Fatalf("version %d cut at %d: %d records of %d, holes %v, end %d", version, n, len(found), whole, holes, end)
			}
		}
	}
}

// TestForgedBody: a body that holds a whole file, in either version and wherever it lies, is never read as records.
func TestForgedBody(t *testing.T) {
	for _, version := range []int{Version1, Version2} {
		content, f, offs := file(version)
		b := content[:offs[3]]
		body := bytes.Repeat(content, 3)
		e := backingqueue.Entry{Seq: 9, Message: message.Message{Persistent: true}}
		damaged := int64(len(b))
		b = f.Append(b, damaged, AppendEntry(Head(nil, TypeAppend, 9, 4), &e), body)
		next := int64(len(b))
		b = f.AppendMark(f.Append(b, next, encode(samples()[4]), nil), next)
		b[damaged+100] ^= 1
		found, holes, _ := scan(t, f, b, int64(len(b)))
		if want := append(slices.Clone(offs[:3]), next); !slices.Equal(found, want) || !slices.Equal(holes[:1], []Hole{{damaged, next}}) {
			t.Errorf("version %d: found %v, expected %v; holes %v", version, found, want, holes)
		}
	}
}

// TestForgedTail: the same, if the disk had no room for all of it.
func TestForgedTail(t *testing.T) {
	for _, version := range []int{Version1, Version2} {
		content, f, offs := file(version)
		b := content[:offs[3]]
		forged := make([]byte, 0, 1<<16)
		for len(forged) < 1<<15 {
			forged = AppendMark(forged, 7, int64(len(b)+frameSize1+len(forged)))
			forged = NewFrames(Version1, 7).Append(forged, 0, encode(Record{Type: TypeDelete, Queue: 9, Number: 1}), nil)
		}
		b = f.Append(b, int64(len(b)), []byte{byte(TypeAppend)}, forged)
		found, _, _ := scan(t, f, b[:len(b)-100], 0)
		if !slices.Equal(found, offs[:3]) {
			t.Errorf("version %d: found %v", version, found)
		}
	}
}

// TestDigest: a digest gives back what was added, with consecutive entries as one.
func TestDigest(t *testing.T) {
	var d Digester
	entry := func(queue backingqueue.ID, number, seq uint64) {
		d.Add(encode(Record{Type: TypeAppend, Queue: queue, Number: number, Entry: backingqueue.Entry{Seq: seq}}))
	}
	removal := encode(Record{Type: TypeRemove, Queue: 1, Number: 4, Ranges: []backingqueue.Range{{First: 1, Last: 2}}})
	entry(1, 1, 10)
	entry(1, 2, 11)
	entry(1, 3, 13)
	d.Add(removal)
	entry(2, 1, 1)
	want := []Op{
		{Queue: 1, Number: 1, Count: 2, Seq: 10}, {Queue: 1, Number: 3, Count: 1, Seq: 13}, {Queue: 1, Number: 4, Count: 1, Payload: removal},
		{Queue: 2, Number: 1, Count: 1, Seq: 1},
	}
	payload := append(DigestHead(1000), d.Take(nil)...)
	var got []Op
	if end, err := DecodeDigest(payload, func(op Op) { got = append(got, op) }); err != nil || end != 1000 || !reflect.DeepEqual(got, want) {
		t.Errorf("end %d, %v\ngot      %+v\nexpected %+v", end, err, got, want)
	}
	if _, err := DecodeDigest(payload[:len(payload)-1], func(Op) {}); err == nil {
		t.Error("a digest that is cut short is accepted")
	}
}

// TestDecodeGarbage: no payload makes Decode panic or allocate what it does not hold.
func TestDecodeGarbage(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		var p []byte
		if r.IntN(2) == 0 {
			s := samples()
			p = encode(s[r.IntN(len(s))])
			for range 1 + r.IntN(4) {
				p[r.IntN(len(p))] = byte(r.Uint32())
			}
		} else {
			p = make([]byte, r.IntN(40))
			for i := range p {
				p[i] = byte(r.Uint32())
			}
		}
		_, _ = Decode(p)
		_, _ = DecodeForIndex(p)
	}
}

func TestHeader(t *testing.T) {
	for _, version := range []int{Version1, Version2} {
		f := NewFrames(version, 3)
		b := f.AppendHeader(nil)
		if got, err := ReadHeader(b, 3); err != nil || got != f || int64(len(b)) != f.HeaderSize() {
			t.Fatalf("version %d: %+v, %v", version, got, err)
		}
		for name, c := range map[string][]byte{
			"cut": b[:10], "other number": NewFrames(version, 4).AppendHeader(nil), "magic": append([]byte("x"), b[1:]...),
		} {
			if _, err := ReadHeader(c, 3); !errors.Is(err, backingqueue.ErrDamaged) {
				t.Errorf("version %d, %s: %v", version, name, err)
			}
		}
	}
	if _, err := ReadHeader(NewFrames(3, 3).AppendHeader(nil), 3); !errors.Is(err, ErrFormat) {
		t.Errorf("a newer version: %v", err)
	}
}

// TestCheck: what a frame ends with is the checksum of its beginning and its offset, and costs no allocation.
func TestCheck(t *testing.T) {
	f := NewFrames(Version2, 7)
	head := []byte{1, 2, 3, 4, 5, 6, 7, 200}
	for _, off := range []int64{0, 1, 255, 1 << 20, 1<<62 + 12345} {
		want := crc32.Update(binary.LittleEndian.Uint32(f.key[:]), castagnoli, binary.LittleEndian.AppendUint64(slices.Clone(head), uint64(off)))
		if got := f.frameCheckValue(head, off); got != want {
			t.Errorf("at %d: %x, want %x", off, got, want)
		}
	}
	b := make([]byte, 0, 100)
	if n := testing.AllocsPerRun(100, func() { _ = f.AppendFrame(b, 1000, 5, 9) }); n > 0 {
		t.Errorf("%v allocations for each frame", n)
	}
}
