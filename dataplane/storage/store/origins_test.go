package store

import "testing"

// If a chunk holds one publish at several positions, find returns the lowest of them that is not below its starting position.
func TestFindAPublishThatIsHeldTwice(t *testing.T) {
	for _, count := range []uint64{20, chunkSpan} { // a full chunk is packed
		var x index
		for seq := range count {
			x.add(seq, item{slot: slot{file: 1, off: uint32(seq), size: 1}}, 1, seq%10)
		}
		for from, want := range map[uint64]uint64{0: 5, 5: 5, 6: 15, 15: 15} {
			if got, ok := x.find(from, 1, 5); !ok || got != want {
				t.Errorf("of %d messages, from %d on: found %d (%t), want %d", count, from, got, ok, want)
			}
		}
		if got, ok := x.find(count-1, 1, 4); ok {
			t.Errorf("of %d messages: found %d, which is below the starting position", count, got)
		}
	}
}
