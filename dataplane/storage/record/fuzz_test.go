package record

import (
	"bytes"
	"encoding/binary"
	"reflect"
	"runtime"
	"slices"
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
)

// These targets take payloads, which is what a decoder gets after the checksums have matched.

// checkAllocation fails the test if parse allocates out of proportion to an input of the given size.
func checkAllocation(t *testing.T, size int, parse func()) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	parse()
	runtime.ReadMemStats(&after)
	if got := after.TotalAlloc - before.TotalAlloc; got > 4<<20+256*uint64(size) {
		t.Errorf("an input of %d bytes made the parser allocate %d bytes", size, got)
	}
}

// encodeRecord is the inverse of Decode.
func encodeRecord(rec Record) []byte {
	b := Head(nil, rec.Type, rec.Queue, rec.Number)
	switch rec.Type {
	case TypeAppend, TypeInsert:
		return append(AppendEntry(b, &rec.Entry), rec.Entry.Message.Body...)
	case TypeRemove, TypeDelivered:
		return AppendRanges(b, rec.Ranges)
	case TypeTruncate, TypeSkip, TypeCloseOrigin, TypeOldest:
		return binary.AppendUvarint(b, rec.At)
	case TypeTransientAppend:
		return binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(b, rec.At), rec.Origin.Ref), rec.Origin.Number)
	case TypeOrigin:
		return AppendOrigin(b, rec.Origin)
	case TypeMeta:
		return appendString(b, rec.Meta)
	case TypeState:
		return AppendState(b, rec.State)
	}
	return b
}

// seedPayloads returns a valid payload of each type that belongs to a queue.
func seedPayloads() (payloads [][]byte) {
	ranges := []backingqueue.Range{{First: 1, Last: 3}, {First: 300, Last: 300}}
	origin := backingqueue.Origin{Ref: 2, ID: backingqueue.OriginID{Node: "a", Incarnation: 1, Connection: 2, Channel: 3}, Number: 9}
	rec := Record{Queue: 7, Ranges: ranges, At: 5, Origin: origin, Meta: []byte("meta")}
	rec.Entry = backingqueue.Entry{Seq: 4, Ref: 2, Number: 9, Delivered: true, Message: message.Message{
		Persistent: true, Priority: 3, Expiry: 1000, Exchange: "x", RoutingKey: "k", Properties: []byte{0, 0}, Body: []byte("body"),
	}}
	rec.State = State{
		NextSeq: 301, NextSegment: 2, Segments: []Segment{{File: 1, Size: 99, Key: Key{1}}}, Origins: []backingqueue.Origin{origin},
		Meta: rec.Meta, Damaged: "why", Lost: ranges, MayHaveLostMore: true, Held: ranges, HeldValid: true, Exact: true, Delivered: ranges, FirstPack: 3,
	}
	for rec.Type = TypeAppend; rec.Type <= TypeDelete; rec.Type++ {
		rec.Number++
		payloads = append(payloads, encodeRecord(rec))
	}
	return payloads
}

// FuzzDecode checks that a decoded record survives a round trip, and that the three decoders agree.
func FuzzDecode(f *testing.F) {
	for _, payload := range seedPayloads() {
		f.Add(payload)
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		var rec Record
		var err error
		checkAllocation(t, len(payload), func() { rec, err = Decode(payload) })
		slim, slimErr := DecodeForIndex(payload)
		if (err == nil) != (slimErr == nil) {
			t.Fatalf("Decode says %v, and DecodeSlim says %v", err, slimErr)
		}
		if err != nil || rec.Type == TypeManifest {
			return
		}
		if Locate(&slim, 0, 0) != Locate(&rec, 0, 0) {
			t.Errorf("Decode returns %+v, and DecodeSlim returns %+v", rec, slim)
		}
		var entry backingqueue.Entry
		if queue, err := DecodeEntry(payload, &NameCache{}, &entry); err == nil && (queue != rec.Queue || !reflect.DeepEqual(entry, rec.Entry)) {
			t.Errorf("Decode returns %+v, and DecodeEntry returns %+v of queue %d", rec, entry, queue)
		}
		if !rec.State.HeldValid { // the writer stores the fields of an exact State only together with Held
			rec.State.Exact, rec.State.Delivered, rec.State.FirstPack = false, nil, 0
		}
		if again, err := Decode(encodeRecord(rec)); err != nil || !reflect.DeepEqual(again, rec) {
			t.Errorf("%+v came back as %+v, %v", rec, again, err)
		}
	})
}

// FuzzManifest checks that a decoded manifest survives a round trip.
func FuzzManifest(f *testing.F) {
	f.Add(AppendManifest(nil, Manifest{Next: 1})[1:])
	f.Add(AppendManifest(nil, Manifest{Next: 9, Packs: []Pack{{ID: 1, Header: 4, Size: 100}, {ID: 8, Header: 8, Size: 1 << 26, Key: Key{1, 2}}}})[1:])
	f.Fuzz(func(t *testing.T, afterType []byte) {
		var rec Record
		var err error
		checkAllocation(t, len(afterType), func() { rec, err = Decode(append([]byte{byte(TypeManifest)}, afterType...)) })
		if err != nil {
			return
		}
		if again, err := Decode(AppendManifest(nil, *rec.Manifest)); err != nil || !reflect.DeepEqual(again.Manifest, rec.Manifest) {
			t.Errorf("%+v came back as %+v, %v", rec.Manifest, again.Manifest, err)
		}
	})
}

// FuzzIndex checks that a decoded index lists as many locations as it says, and that they survive a round trip.
func FuzzIndex(f *testing.F) {
	var seed Locations
	f.Add(AppendIndex(nil, Pack{ID: 1, Size: 40}, &seed))
	seed.Add(Location{Queue: 1, Seq: 1, Ref: 1, Number: 1, Off: 40, Size: 50, Body: 20})
	seed.Add(Location{Queue: 1, Seq: 2, Ref: 1, Number: 2, Off: 90, Size: 50, Body: 20})
	seed.Add(Location{Queue: 9, Seq: 1 << 40, Off: 500, Size: 30})
	f.Add(AppendIndex(nil, Pack{ID: 1, Header: 2, Size: 1000, Key: Key{3}}, &seed))
	f.Fuzz(func(t *testing.T, payload []byte) {
		var locations *Locations
		var err error
		checkAllocation(t, len(payload), func() { locations, err = DecodeIndex(payload) })
		if err != nil {
			return
		}
		all := slices.Collect(locations.All)
		if len(all) != locations.Len() {
			t.Errorf("an index of %d locations lists %d", locations.Len(), len(all))
		}
		var rebuilt Locations
		for _, l := range all {
			rebuilt.Add(l)
		}
		of := (&reader{b: payload[1:]}).pack()
		again, err := DecodeIndex(AppendIndex(nil, of, &rebuilt))
		if err != nil || !slices.Equal(slices.Collect(again.All), all) {
			t.Errorf("%+v did not survive a round trip: %v", all, err)
		}
	})
}

// FuzzDigest parses arbitrary items, and checks that the digest of a valid record names that record.
func FuzzDigest(f *testing.F) {
	var all Digester
	for _, payload := range seedPayloads() {
		all.Add(payload)
		f.Add(payload)
	}
	f.Add(all.Take(nil))
	f.Fuzz(func(t *testing.T, input []byte) {
		checkAllocation(t, len(input), func() { _, _ = DecodeDigest(append(DigestHead(9), input...), func(Op) {}) })
		rec, err := Decode(input)
		if err != nil {
			return
		}
		want := Op{Queue: rec.Queue, Number: rec.Number, Count: 1, Seq: rec.Entry.Seq}
		if rec.Type != TypeAppend && rec.Type != TypeInsert {
			want.Payload = input
		}
		var digester Digester
		digester.Add(input)
		var got []Op
		end, err := DecodeDigest(append(DigestHead(9), digester.Take(nil)...), func(op Op) { got = append(got, op) })
		if err != nil || end != 9 || !reflect.DeepEqual(got, []Op{want}) {
			t.Errorf("the digest says %+v up to %d, %v; want %+v", got, end, err, want)
		}
	})
}

// FuzzScan overwrites a part of a valid file. Scan must find every record that the damage has not touched, and must report
// the others as holes. In version 1, only the records before the damage are certain to be found.
func FuzzScan(f *testing.F) {
	f.Add(true, uint16(0), []byte{})
	f.Add(true, uint16(70), make([]byte, 30))
	f.Add(false, uint16(100), []byte{0xff, 0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, keyed bool, at uint16, damage []byte) {
		frames := NewFrames(Version1, 1)
		if keyed {
			frames = NewFrames(Version2, 1) // the random key keeps the fuzzer from writing a valid record
		}
		written := frames.AppendHeader(nil)
		ends := map[int64]int64{}
		for _, payload := range seedPayloads() {
			written = frames.AppendMark(written, int64(len(written)))
			off := int64(len(written))
			written = frames.Append(written, off, payload, nil)
			ends[off] = int64(len(written))
		}
		content, from := slices.Clone(written), int64(at)%int64(len(written))
		copy(content[from:], damage)
		_, _ = ReadHeader(content, 1)
		_, _ = frames.IsTornWrite(content, from), HasVersion1Mark(content, 1)
		found := map[int64]bool{}
		holes, err := frames.ScanAll(content, int64(len(content)), func(off int64, size int, _ []byte) error {
			if _, err := frames.Payload(content[off:][:size], off); err != nil {
				t.Errorf("Scan accepts the record at %d, and Payload says %v", off, err)
			}
			found[off] = true
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		for off, end := range ends {
			untouched := bytes.Equal(content[off:end], written[off:end])
			certain := end <= from || (keyed && untouched)
			inHole := slices.ContainsFunc(holes, func(h Hole) bool { return h.From < end && off < h.To })
			if certain && !found[off] {
				t.Errorf("the whole record at %d was not found; the holes are %v", off, holes)
			}
			if keyed && found[off] == inHole {
				t.Errorf("the record at %d: found %t, in a hole %t", off, found[off], inHole)
			}
		}
	})
}
