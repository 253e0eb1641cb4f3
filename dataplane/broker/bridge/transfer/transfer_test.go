package transfer

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func published(run *Transfer[uint64]) (tags []uint64) {
	for tag, ok := run.Next(); ok; tag, ok = run.Next() {
		tags = append(tags, tag)
	}
	return tags
}

// Whatever the destination refuses: it takes each message once, the source is told of a message only when it and all before it are safe, and
// exactly the limit is moved. Nothing is published while an older message waits.
func TestAcknowledgedAfterConfirmed(t *testing.T) {
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		limit := random.IntN(40)
		run := New[uint64](OnConfirm, int64(limit), random.IntN(5))
		confirmed := map[uint64]bool{}
		var open []uint64
		var delivered, acked uint64
		for !run.Done() {
			switch {
			case len(open) == 0 || random.IntN(2) == 0:
				delivered++
				run.Take(delivered, delivered)
			case random.IntN(4) == 0:
				run.Refused()
				open = open[1:]
			default:
				run.Confirmed()
				confirmed[open[0]], open = true, open[1:]
			}
			for _, tag := range published(run) {
				for n := uint64(1); n <= tag; n++ {
					if sent := confirmed[n] || slices.Contains(open, n); sent != (n < tag) {
						t.Fatalf("seed %d: %d is published; %d was sent: %t", seed, tag, n, sent)
					}
				}
				open = append(open, tag)
			}
			for up, _ := run.Acknowledge(100); acked < up; acked++ {
				if !confirmed[acked+1] {
					t.Fatalf("seed %d: message %d acknowledged before it was confirmed", seed, acked+1)
				}
			}
		}
		if int(acked) != limit || len(confirmed) != limit {
			t.Fatalf("seed %d: of %d, %d confirmed and %d acknowledged", seed, limit, len(confirmed), acked)
		}
	}
}

// After a refusal, the message and a window of others go one at a time, and then all at once again.
func TestCareAfterRefusal(t *testing.T) {
	run := New[uint64](OnConfirm, -1, 2)
	for tag := uint64(1); tag <= 6; tag++ {
		run.Take(tag, tag)
	}
	for range published(run) {
		run.Refused()
	}
	for _, want := range [][]uint64{{1}, {2}, {3}, {4, 5, 6}} {
		if got := published(run); !slices.Equal(got, want) {
			t.Fatalf("published %v, want %v", got, want)
		}
		run.Confirmed()
	}
}

func TestSkipped(t *testing.T) {
	run := New[uint64](OnConfirm, 4, 10)
	run.Skip(1)
	run.Take(2, 2)
	run.Skip(3)
	run.Take(4, 4)
	run.Take(5, 5) // beyond the limit
	run.Skip(6)
	published(run)
	for i, want := range []uint64{1, 3, 4} {
		if i > 0 {
			run.Confirmed()
		}
		if tag, _ := run.Acknowledge(100); tag != want {
			t.Errorf("after %d confirms: acknowledged up to %d, want %d", i, tag, want)
		}
	}
}

func TestOtherModesDoNotWait(t *testing.T) {
	for _, mode := range []string{"on-publish", "no-ack"} {
		run := New[uint64](ModeOf(mode), -1, 10)
		run.Take(5, 5)
		run.Take(6, 6)
		published(run)
		if tag, n := run.Acknowledge(100); tag != 6 || n != 2 || run.InFlight() != 0 || run.Done() {
			t.Errorf("%s: acknowledged %d, up to %d", mode, n, tag)
		}
	}
}
