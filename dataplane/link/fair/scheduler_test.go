package fair

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
)

const turn = 1000

func frame(size int) Frame { return Frame{Kind: 20, Parts: [][]byte{make([]byte, size)}} }

// sent takes out pieces of at least so many bytes and counts them by the first byte of their frames' kind.
func sent(s *Scheduler, bytes int) map[uint8]int {
	got := map[uint8]int{}
	for bytes > 0 {
		p, ok := s.Next()
		if !ok {
			break
		}
		got[p.Kind] += p.Len
		bytes -= p.Len
	}
	return got
}

// Whatever the sizes of their frames, and in however many lanes, queues that always have something to send send the same.
func TestQueuesShareEqually(t *testing.T) {
	s := New(turn)
	sizes := []int{10, 999, 5_000, 1_000_000, 64}
	fill := func() {
		for q, size := range sizes {
			for lane := range uint8(1 + q%2) {
				for s.Push(Flow{uint64(q), lane}, Frame{Kind: uint8(q), Parts: [][]byte{make([]byte, size)}}) > 0 {
				}
			}
		}
	}
	total := map[uint8]int{}
	for range 200 {
		fill()
		for q, n := range sent(s, 20*turn) {
			total[q] += n
		}
	}
	var costs []int
	for q, size := range sizes {
		costs = append(costs, total[uint8(q)]*(size+overhead)/size)
	}
	if least, most := slices.Min(costs), slices.Max(costs); most > least*11/10 {
		t.Errorf("with frames of %v bytes they sent %v", sizes, costs)
	}
}

// A queue that has been quiet does not wait for the backlog of others, however large their frames.
func TestQuietQueueGoesFirst(t *testing.T) {
	s, mebibyte := New(turn), make([]byte, 1<<20)
	for q := range uint64(50) {
		s.Push(Flow{Queue: q}, Frame{Kind: 1, Parts: slices.Repeat([][]byte{mebibyte}, 500)})
	}
	sent(s, 200*turn)
	s.Push(Flow{Queue: 99}, Frame{Kind: 9, Parts: [][]byte{make([]byte, 100)}})
	if got := sent(s, turn); got[9] != 100 {
		t.Errorf("sent first: %v", got)
	}
	// It cannot have the link for itself by always sending a little.
	own := 0
	for range 1000 {
		s.Push(Flow{Queue: 99}, Frame{Kind: 9, Parts: [][]byte{make([]byte, 900)}})
		own += sent(s, turn)[9]
	}
	if own > 2*1000*turn/51 {
		t.Errorf("%d of %d bytes were its own", own, 1000*turn)
	}
}

// The lanes of a queue share its turns: one does not hold up the other.
func TestLanesTakeTurns(t *testing.T) {
	s := New(turn)
	s.Push(Flow{1, 0}, Frame{Kind: 1, Parts: [][]byte{make([]byte, 1<<20)}})
	s.Push(Flow{1, 3}, Frame{Kind: 2, Parts: [][]byte{make([]byte, 1<<20)}})
	if got := sent(s, 100*turn); got[1] < 40*turn || got[2] < 40*turn {
		t.Errorf("%v", got)
	}
}

func TestFullFlowIsToldOfRoom(t *testing.T) {
	s := New(turn)
	f, other := Flow{Queue: 7, Lane: 1}, Flow{Queue: 7, Lane: 2}
	n := 1
	for ; s.Push(f, frame(100)) > 0; n++ {
	}
	if most := s.FlowLimit() / 100; n > most {
		t.Fatalf("%d frames until the flow was full, at most %d fit", n, most)
	}
	s.Push(other, frame(100))
	if len(s.Drained()) != 0 {
		t.Fatal("there is no room yet")
	}
	var drained []Flow
	for s.Waiting() > s.FlowLimit()/3 {
		s.Next()
		drained = append(drained, s.Drained()...)
	}
	if !slices.Equal(drained, []Flow{f}) {
		t.Errorf("drained: %v", drained)
	}
	if room := s.Push(f, frame(100)); room <= 0 {
		t.Errorf("room for %d bytes", room)
	}
}

// With many queues each may have less waiting, so that together they do not wait for long.
func TestShareShrinks(t *testing.T) {
	s := New(100_000)
	s.Push(Flow{Queue: 1}, frame(1))
	one := s.FlowLimit()
	for q := range uint64(20) {
		s.Push(Flow{Queue: q}, frame(1))
	}
	if s.FlowLimit() != one/20 {
		t.Errorf("one alone may have %d bytes, each of 20 %d", one, s.FlowLimit())
	}
}

// Random frames come out whole, those of a flow in order.
func TestFramesAreWhole(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	s := New(turn)
	want, got := map[Flow][][]byte{}, map[Flow][][]byte{}
	open := map[uint64][]byte{}
	deliver := func(body []byte) {
		f := Flow{uint64(body[0]), body[1]}
		got[f] = append(got[f], body)
	}
	for i := 0; i < 5000 || s.Waiting() > 0; i++ {
		if i < 5000 && rng.IntN(3) > 0 {
			f := Flow{rng.Uint64N(20), uint8(rng.IntN(Lanes))}
			body := []byte{byte(f.Queue), f.Lane}
			parts := [][]byte{body}
			for range rng.IntN(4) {
				p := make([]byte, rng.IntN(1<<rng.IntN(14)))
				for i := range p {
					p[i] = byte(rng.Uint32())
				}
				parts = append(parts, p)
				body = append(body, p...)
			}
			want[f] = append(want[f], slices.Clone(body))
			s.Push(f, Frame{Kind: 20, Parts: parts})
		}
		s.SetTurn(500 + rng.IntN(1000))
		p, ok := s.Next()
		if !ok {
			continue
		}
		b := bytes.Join(p.Parts, nil)
		if len(b) != p.Len || len(b) > 1500*9/8 {
			t.Fatalf("piece of %d bytes: %+v", len(b), p)
		}
		if p.Stream == 0 {
			deliver(b)
			continue
		}
		if len(open[p.Stream]) != p.Offset {
			t.Fatalf("stream %d has %d bytes, the next piece begins at %d", p.Stream, len(open[p.Stream]), p.Offset)
		}
		open[p.Stream] = append(open[p.Stream], b...)
		if p.Last() {
			deliver(open[p.Stream])
			delete(open, p.Stream)
		}
	}
	for f := range want {
		if !slices.EqualFunc(want[f], got[f], bytes.Equal) {
			t.Errorf("flow %v: %d frames in, %d out, or others", f, len(want[f]), len(got[f]))
		}
	}
	if len(open) > 0 || len(s.queues) > 20 {
		t.Errorf("%d frames are incomplete, %d queues are left", len(open), len(s.queues))
	}
	if _, ok := s.Next(); ok || len(s.queues) != 0 {
		t.Errorf("%d queues are left of nothing", len(s.queues))
	}
}

func TestPace(t *testing.T) {
	var p WriteSizer
	wrote := func(p *WriteSizer, nanoseconds int64, delivered uint64) {
		if p.Wrote(p.WriteSize(), nanoseconds) {
			p.Adapt(delivered)
		}
	}
	for _, c := range []struct{ mbit, want int }{{10, 16 << 10}, {50, 16 << 10}, {200, 32 << 10}, {1000, 128 << 10}, {20_000, 256 << 10}, {100, 16 << 10}} {
		for _, delivered := range []uint64{0, uint64(c.mbit) * 1e6 / 8} {
			for range 1000 {
				wrote(&p, int64(p.WriteSize())*8000/int64(c.mbit), delivered)
			}
			if p.WriteSize() != c.want {
				t.Errorf("%d Mbit/s: writes of %d bytes, want %d", c.mbit, p.WriteSize(), c.want)
			}
		}
	}
	// Fast links to nodes that read slowly, or to a proxy in front of a slow link.
	for _, c := range []struct{ mbit, want int }{{1, 16 << 10}, {10, 32 << 10}, {50, 128 << 10}, {100, 256 << 10}} {
		for range 1000 {
			wrote(&p, int64(p.WriteSize())*8000/int64(c.mbit), 10e9)
		}
		if p.WriteSize() != c.want {
			t.Errorf("a fast link, of which %d Mbit/s are read: writes of %d bytes, want %d", c.mbit, p.WriteSize(), c.want)
		}
	}
	// Writes that are not full say nothing, however fast or slow, and neither do bursts that the kernel takes at once.
	for _, took := range []int64{1000, 10e6} {
		var q WriteSizer
		for range 100 {
			if q.Wrote(10_000, took) {
				t.Error("writes that were not full measured the link")
			}
		}
		for range 100 {
			wrote(&q, 10e6, 0)
			q.Idle()
		}
		if q.WriteSize() != MaxWrite {
			t.Errorf("writes of %d bytes after some that were not full and took %d ns", q.WriteSize(), took)
		}
	}
}

func BenchmarkScheduler(b *testing.B) {
	s := New(64 << 10)
	body := make([]byte, 1000)
	b.ReportAllocs()
	for i := range b.N {
		s.Push(Flow{Queue: uint64(i % 50)}, Frame{Kind: 20, Parts: [][]byte{body, body}})
		if i > 1000 {
			s.Next()
			s.Drained()
		}
	}
}
