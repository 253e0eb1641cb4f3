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

// senderSocket is a socket whose sender fills each window, up to the bytes that it can send in a round trip. Unless the socket is locked, its
// kernel makes the buffer four times as large as that traffic.
type senderSocket struct {
	size, canSend int64
	roundTrip     time.Duration
	locked        bool
	account       *Account
}

func (s *senderSocket) TakeOver() bool                  { s.locked = true; return true }
func (s *senderSocket) HandBack()                       { s.locked = false }
func (s *senderSocket) Size() int64                     { return s.size }
func (s *senderSocket) Traffic() (int64, time.Duration) { return min(s.size/2, s.canSend), s.roundTrip }
func (s *senderSocket) Enlarge(window int64)            { s.size = max(s.size, 2*window) }

func (s *senderSocket) isSlowed() bool { return s.size/2 < s.canSend }

func (s *senderSocket) read(roundTrips int) {
	for range roundTrips {
		bytes, _ := s.Traffic()
		if !s.locked {
			s.size = max(s.size, 4*bytes)
		}
		s.account.NoteRead(int(bytes))
	}
}

// connect makes sockets one after the other. Each is read for a while, and then stays idle.
func connect(b *Budget, count int, roundTrip time.Duration, canSend int64) (all []*senderSocket) {
	for range count {
		s := &senderSocket{size: initialSize, canSend: canSend, roundTrip: roundTrip}
		s.account = b.Open(s)
		s.read(8)
		all = append(all, s)
	}
	return all
}

func growthOf(all []*senderSocket) (sum int64) {
	for _, s := range all {
		sum += s.size - initialSize
	}
	return sum
}

func newBudget() *Budget { return NewBudget(func() int64 { return limit }) }

func TestWithinTheLimitNoSenderIsSlowed(t *testing.T) {
	b := newBudget()
	for _, s := range append(connect(b, 1, far, 3*mib), connect(b, 4, near, mib/2)...) {
		if s.isSlowed() || s.locked {
			t.Errorf("%+v", s)
		}
	}
}

func TestSlowSendersTakeNothing(t *testing.T) {
	if sum := growthOf(connect(newBudget(), 1000, far, 20<<10)); sum != 0 {
		t.Errorf("the buffers have grown by %d bytes", sum)
	}
}

func TestGrowthIsBounded(t *testing.T) {
	for roundTrip, most := range map[time.Duration]int64{0: 2 * limit, near: 2 * limit, far: 5 * limit, time.Hour: 5 * limit} {
		if sum := growthOf(connect(newBudget(), 3000, roundTrip, 3*mib)); sum > most {
			t.Errorf("with a round trip of %v, the buffers have grown by %d MiB", roundTrip, sum/mib)
		}
	}
}

// All senders begin at the same moment, so the kernel could enlarge each buffer before any growth is counted.
func TestSimultaneousBurstsStayWithinTheLimit(t *testing.T) {
	all := connect(newBudget(), 300, near, 1<<10)
	for range 8 {
		for _, s := range all {
			s.canSend = 3 * mib
			s.read(1)
		}
	}
	if sum := growthOf(all); sum > 2*limit {
		t.Errorf("the buffers have grown by %d MiB", sum/mib)
	}
}

func TestDistantSenderIsNotSlowedByManyNearOnes(t *testing.T) {
	b := newBudget()
	connect(b, 300, near, 3*mib)
	if distant := connect(b, 1, far, 3*mib)[0]; distant.isSlowed() {
		t.Errorf("%+v", distant)
	}
}

func TestClosedSocketsLeaveTheirMemoryToOthers(t *testing.T) {
	b := newBudget()
	all := connect(b, 20, far, 3*mib)
	last := all[19]
	if !last.isSlowed() || last.size < mib/2 {
		t.Errorf("as the twentieth, the socket is %+v", last)
	}
	for _, s := range all[:19] {
		s.account.Close()
		s.canSend *= 10
		s.read(5) // a late read changes nothing
	}
	last.read(5)
	if last.isSlowed() || last.locked {
		t.Errorf("alone, the socket is %+v", last)
	}
	last.account.Close()
	if b.growth != 0 || b.roundTrips != 0 {
		t.Errorf("without sockets, the budget is %+v", b)
	}
}
