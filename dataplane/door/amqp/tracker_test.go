package amqp

import (
	"math/rand/v2"
	"testing"
)

// TestConfirmsAgainstModel answers publishes in random order and plays the frames to a client that keeps a set of what is
// outstanding: each publish must be answered once, as the backend said.
func TestConfirmsAgainstModel(t *testing.T) {
	frames, publishes := 0, 0
	for seed := range uint64(500) {
		rnd := rand.New(rand.NewPCG(seed, 2))
		var c confirms
		outstanding := map[uint64]bool{} // at the client
		said := map[uint64]bool{}        // what the backend answered
		open := []uint64{}
		var last uint64
		check := func() {
			for _, f := range c.flush(nil) {
				frames++
				covered, lowest := 0, f.tag
				for seq := range outstanding {
					if seq == f.tag || f.multiple && seq < f.tag {
						covered++
						lowest = min(lowest, seq)
						ok, answered := said[seq]
						if !answered || ok == f.nack {
							t.Fatalf("seed %d: frame %+v covers %d, about which the backend said %t, %t", seed, f, seq, ok, answered)
						}
						delete(outstanding, seq)
					}
				}
				if uint64(covered) != f.tag-lowest+1 {
					t.Fatalf("seed %d: frame %+v covers %d from %d on: nothing, or some that were answered before", seed, f, covered, lowest)
				}
			}
			for seq := range said {
				if outstanding[seq] {
					t.Fatalf("seed %d: %d was answered but not sent", seed, seq)
				}
			}
			clear(said)
		}
		for range 400 {
			switch r := rnd.IntN(10); {
			case r < 5:
				seq := c.add()
				if seq != last+1 {
					t.Fatalf("seed %d: publish %d after %d", seed, seq, last)
				}
				last = seq
				publishes++
				outstanding[seq] = true
				open = append(open, seq)
			case r < 9 && len(open) > 0:
				i := rnd.IntN(min(len(open), 1+rnd.IntN(8)))
				ok := rnd.IntN(10) > 0
				if !c.answer(open[i], ok) {
					t.Fatalf("seed %d: answer to %d ignored", seed, open[i])
				}
				said[open[i]] = ok
				if c.answer(open[i], !ok) {
					t.Fatalf("seed %d: second answer to %d taken", seed, open[i])
				}
				open = append(open[:i], open[i+1:]...)
			default:
				check()
			}
		}
		check()
		if c.open != len(open) {
			t.Fatalf("seed %d: %d open, want %d", seed, c.open, len(open))
		}
	}
	if frames*4 > publishes*3 {
		t.Errorf("%d frames for %d publishes: confirms are not coalesced", frames, publishes)
	}
}
