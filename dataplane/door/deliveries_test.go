package door

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestUnackedAgainstModel(t *testing.T) {
	for seed := range uint64(300) {
		rnd := rand.New(rand.NewPCG(seed, 3))
		var u Deliveries
		model := []uint64{}
		tag := uint64(0)
		for range 500 {
			switch rnd.IntN(4) {
			case 0, 1:
				tag += 1 + rnd.Uint64N(2) // no-ack deliveries leave gaps
				u.Add(tag, Token{Pos: tag})
				model = append(model, tag)
			case 2:
				want, multiple := rnd.Uint64N(tag+2), rnd.IntN(6) == 0
				var expect, rest []uint64
				found := want == 0 && multiple
				for _, m := range model {
					found = found || m == want
					if m == want || multiple && (m < want || want == 0) {
						expect = append(expect, m)
					} else {
						rest = append(rest, m)
					}
				}
				got, ok := u.Take(want, multiple, nil)
				if ok != found || found && len(got) != len(expect) || !ok && len(got) > 0 {
					t.Fatalf("seed %d: take %d %t: %v %t, want %v %t", seed, want, multiple, got, ok, expect, found)
				}
				if !ok {
					continue
				}
				for i, e := range got {
					if e.Tag != expect[i] || e.Token.Pos != e.Tag {
						t.Fatalf("seed %d: got %v, want %v", seed, got, expect)
					}
				}
				model = rest
				if rnd.IntN(5) == 0 {
					u.PutBack(got)
					model = append(expect, model...)
					slices.Sort(model)
				}
			}
			if u.Len() != len(model) || len(u.entries) > 2*len(model)+64 {
				t.Fatalf("seed %d: %d entries, %d slots, want %d", seed, u.Len(), len(u.entries), len(model))
			}
		}
	}
}

func TestUnackedStaysSmallBehindAnOldOne(t *testing.T) {
	var u Deliveries
	u.Add(1, Token{})
	for tag := uint64(2); tag < 100_000; tag++ {
		u.Add(tag, Token{})
		if _, ok := u.Take(tag, false, nil); !ok {
			t.Fatal("not taken")
		}
	}
	if u.Len() != 1 || cap(u.entries) > 256 {
		t.Errorf("%d waiting in %d slots", u.Len(), cap(u.entries))
	}
}

func TestAcknowledgementWithMultipleBeginsWhereTheLastOneEnded(t *testing.T) {
	var u Deliveries
	for tag := range uint64(1000) {
		u.Add(tag+1, Token{})
	}
	for tag := range uint64(1000) {
		if taken, _ := u.Take(tag+1, true, nil); len(taken) != 1 || u.settledBefore != u.holes {
			t.Fatalf("tag %d takes %d deliveries, and the next one skips %d of %d holes", tag+1, len(taken), u.settledBefore, u.holes)
		}
	}
}
