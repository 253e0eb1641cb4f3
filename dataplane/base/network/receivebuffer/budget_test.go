package receivebuffer

import (
	"testing"
	"time"
)

const (
	mib         = 1 << 20
	initialSize = 128 << 10
	limit       = 32 * mib
	near, far   = 50 * time.Microsecond, 50 * time.Millisecond
)

// kernelSocket is a socket that its kernel enlarges to the wanted size while it is read, unless the size is fixed.
type kernelSocket struct {
	size, wanted int64
	roundTrip    time.Duration
	fixed        bool
	wideWindow   bool // the sender may send more than a smaller buffer would hold
	account      *Account
}

func (s *kernelSocket) Size() int64              { return s.size }
func (s *kernelSocket) RoundTrip() time.Duration { return s.roundTrip }

// Shrink acts as on a host with Linux's usual rmem_max.
func (s *kernelSocket) Shrink(bytes int64) bool {
	s.fixed = true
	if !s.wideWindow {
		s.size = min(bytes, 2*212992)
	}
	return !s.wideWindow
}

func (s *kernelSocket) Enlarge(bytes int64, free bool) { s.size, s.fixed = bytes, !free }

func (s *kernelSocket) read() {
	for range 100 {
		if !s.fixed {
			s.size = max(s.size, min(2*s.size, s.wanted))
		}
		s.account.NoteRead(mib)
	}
}

func connect(b *Budget, count int, roundTrip time.Duration, wanted int64) (all []*kernelSocket) {
	for range count {
		s := &kernelSocket{size: initialSize, wanted: wanted, roundTrip: roundTrip}
		s.account = b.Open(s)
		s.read()
		all = append(all, s)
	}
	return all
}

func growthOf(all []*kernelSocket) (sum int64) {
	for _, s := range all {
		sum += s.size - initialSize
	}
	return sum
}

func newBudget() *Budget { return NewBudget(func() int64 { return limit }) }

func TestSocketsWithinTheLimitAreLeftAlone(t *testing.T) {
	b := newBudget()
	for _, s := range append(connect(b, 1, far, 20*mib), connect(b, 4, near, 3*mib)...) {
		if s.fixed || s.size != s.wanted {
			t.Errorf("%+v", s)
		}
	}
}

// Each socket is read once and then stays idle, so only the reads of the later ones can cut it.
func TestGrowthStaysWithinTheLimit(t *testing.T) {
	for _, roundTrip := range []time.Duration{0, near, far, time.Hour} {
		all := connect(newBudget(), 3000, roundTrip, 6*mib)
		if sum := growthOf(all); sum > limit {
			t.Errorf("with a round trip of %v, the buffers have grown by %d MiB", roundTrip, sum/mib)
		}
		for _, s := range all {
			if s.size < initialSize {
				t.Fatalf("a socket has only %d bytes", s.size)
			}
		}
	}
}

func TestDistantSocketKeepsItsSizeBesideManyNearOnes(t *testing.T) {
	b := newBudget()
	distant := connect(b, 1, far, 12*mib)[0]
	crowd := connect(b, 300, near, 6*mib)
	if distant.size != distant.wanted || growthOf(append(crowd, distant)) > limit {
		t.Errorf("the distant socket has %d bytes, and the others have grown by %d", distant.size, growthOf(crowd))
	}
}

func TestSocketShrinksOnceItsWindowHas(t *testing.T) {
	b := newBudget()
	wide := connect(b, 1, near, 6*mib)[0]
	wide.wideWindow = true
	connect(b, 100, near, 6*mib)
	if !wide.fixed || wide.size != wide.wanted {
		t.Errorf("with a wide window, the socket is %+v", wide)
	}
	wide.wideWindow = false
	wide.read()
	if wide.size > mib {
		t.Errorf("with a narrow window, the socket is %+v", wide)
	}
}

func TestCutSocketFollowsItsShare(t *testing.T) {
	b := newBudget()
	all := connect(b, 20, far, 12*mib)
	first := all[0]
	first.read()
	if !first.fixed || first.size < mib || first.size > 2*mib {
		t.Errorf("as one of twenty, the socket is %+v", first)
	}
	for _, s := range all[1:] {
		s.account.Close()
		s.account.NoteRead(100 * mib) // a late read changes nothing
	}
	first.wanted = 20 * mib
	first.read()
	if first.fixed || first.size != first.wanted {
		t.Errorf("alone, the socket is %+v", first)
	}
	first.account.Close()
	if b.growth != 0 || b.roundTrips != 0 || len(b.grown) != 0 {
		t.Errorf("without sockets, the budget is %+v", b)
	}
}
