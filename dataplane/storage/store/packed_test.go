package store

import (
	"math/rand/v2"
	"testing"

	"warren/dataplane/storage/record"
	"warren/dataplane/storage/segment"
)

// A packed chunk answers as it did before, whatever its slots are, and is small where they are regular.
func TestPackedChunks(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for name, tc := range map[string]struct {
		next       func(before slot) slot
		publishers uint64
		most       int64 // bytes of memory for each message
	}{
		"equal messages":  {func(s slot) slot { return slot{s.file, s.off + s.size, 150, 100} }, 1, 2},
		"many publishers": {func(s slot) slot { return slot{s.file, s.off + s.size, 150, 100} }, 5, 4},
		"various sizes": {func(s slot) slot {
			body := rng.Uint32N(2000)
			return slot{s.file, s.off + s.size, body + 50 + rng.Uint32N(50), body}
		}, 1, 5},
		"anything": {func(slot) slot { return slot{rng.Uint32() | segment.IDBit, rng.Uint32(), rng.Uint32(), rng.Uint32()} }, 300, 40},
	} {
		const count = 8 * chunkSpan
		var x index
		var slots []slot
		numbers, published := map[uint64]uint64{}, map[uint64][2]uint64{}
		for seq, s := uint64(0), (slot{file: segment.IDBit}); seq < count; seq++ {
			ref := rng.Uint64N(tc.publishers)
			numbers[ref]++
			s, published[seq] = tc.next(s), [2]uint64{ref, numbers[ref]}
			slots = append(slots, s)
			x.add(seq, item{slot: slot{file: 1}, priority: record.KnownPriority(0)}, ref, numbers[ref])
		}
		for seq, s := range slots {
			x.move(uint64(seq), s)
		}
		if x.bytes > tc.most*count {
			t.Errorf("%s: %.1f bytes for each message, want at most %d", name, float64(x.bytes)/count, tc.most)
		}
		x.remove(300, 600, func(seq uint64, it item) {
			if it.slot != slots[seq] {
				t.Fatalf("%s: removed %+v at %d, want %+v", name, it.slot, seq, slots[seq])
			}
		})
		for seq, p := range published {
			it, held := x.get(seq)
			found, ok := x.find(0, p[0], p[1])
			if want := seq < 300 || seq > 600; held != want || ok != want || want && (it.slot != slots[seq] || found != seq) {
				t.Fatalf("%s: position %d has %+v (%t), and its publish is found at %d (%t); want %+v", name, seq, it.slot, held, found, ok, slots[seq])
			}
		}
		x.remove(0, count, func(uint64, item) {})
		if x.bytes != 0 {
			t.Errorf("%s: an empty index counts %d bytes", name, x.bytes)
		}
	}
}

// Each dead letter and each moved message has an origin of its own, which must not cost memory for as long as the message stays.
func TestLettersTakeNoMoreMemoryThanPublishes(t *testing.T) {
	const count, firstRef, publisher, published = 8 * chunkSpan, 1000, 7, 3*chunkSpan + 9
	var x, plain index
	for seq := uint64(1); seq < count; seq++ {
		ref := firstRef + seq
		if seq == published {
			ref = publisher
		}
		x.add(seq, item{slot: slot{file: 1}, priority: record.KnownPriority(0)}, ref, 1)
		plain.add(seq, item{slot: slot{file: 1}}, publisher, seq)
	}
	if more := x.bytes - plain.bytes; more > 32*chunkSpan {
		t.Errorf("letters take %d bytes more than publishes, although only one chunk has both", more)
	}
	x.remove(300, 600, func(uint64, item) {})
	for seq := uint64(1); seq < count; seq++ {
		want := (seq < 300 || seq > 600) && seq != published
		if at, ok := x.find(0, firstRef+seq, 1); ok != want || ok && at != seq {
			t.Fatalf("letter %d is found at %d (%t)", seq, at, ok)
		}
		if _, ok := x.find(0, firstRef+seq, 2); ok {
			t.Fatalf("letter %d has a second message", seq)
		}
	}
	if at, ok := x.find(0, publisher, 1); !ok || at != published {
		t.Errorf("the publish among the letters is found at %d (%t)", at, ok)
	}
	var want bitmap
	want.set(5)
	if x.dir[0].c.publishedBy(firstRef+5) != want {
		t.Errorf("the origin of letter 5 has published %v", x.dir[0].c.publishedBy(firstRef+5))
	}
}
