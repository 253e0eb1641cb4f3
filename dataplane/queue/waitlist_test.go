package queue

import (
	"maps"
	"math/rand/v2"
	"testing"

	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

type dueTimes map[uint64]clock.Even

func (d dueTimes) RetryTime(seq uint64) clock.Even { return d[seq] }

func TestWaitlistAgreesWithAMap(t *testing.T) {
	rng, model := rand.New(rand.NewPCG(1, 2)), dueTimes{}
	w := waitlist{times: model}
	for step := range 10_000 {
		seq, at := 1+rng.Uint64N(500), 1+clock.Even(rng.Int64N(50))
		switch n := rng.IntN(40); {
		case n == 0:
			w.shorten(at, func(seq uint64, due clock.Even) { model[seq] = due })
		case n < 8:
			last := seq + rng.Uint64N(1<<rng.IntN(11))
			w.remove([]backingqueue.Range{{First: seq, Last: last}})
			maps.DeleteFunc(model, func(s uint64, _ clock.Even) bool { return s >= seq && s <= last })
		case model[seq] == 0:
			model[seq] = at
			w.add(seq, at)
		}
		first, _ := w.first()
		if w.count != len(model) || model[first.seq] != first.at {
			t.Fatalf("step %d: %d wait, the first is %v; want %v", step, w.count, first, model)
		}
		for seq, due := range model {
			if !w.has(seq) || due < first.at || due > w.latest {
				t.Fatalf("step %d: %d, which is due at %d, is missing or not from %d to %d", step, seq, due, first.at, w.latest)
			}
		}
	}
}
