package deadletter

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// fakeQueues are queue 1, which remembers letters, and their sources.
type fakeQueues struct {
	remembers []backingqueue.OriginID
	forgotten map[backingqueue.ID][]protocol.Position // by source
	asked     []string
	busy      bool
}

func (f *fakeQueues) Masters() []backingqueue.ID { return []backingqueue.ID{1} }

func (f *fakeQueues) Sources(context.Context, backingqueue.ID) ([]backingqueue.OriginID, error) {
	if f.busy {
		return nil, errors.New("busy")
	}
	return slices.Clone(f.remembers), nil
}

func (f *fakeQueues) Forgotten(_ context.Context, source backingqueue.ID, letters []protocol.Position) ([]protocol.Position, error) {
	f.asked = append(f.asked, fmt.Sprintf("%d about %d", source, len(letters)))
	gone, known := f.forgotten[source]
	if !known {
		return nil, errors.New("unreachable")
	}
	return gone, nil
}

func (f *fakeQueues) Forget(_ backingqueue.ID, letters []backingqueue.OriginID) {
	f.remembers = slices.DeleteFunc(f.remembers, func(id backingqueue.OriginID) bool { return slices.Contains(letters, id) })
}

func from(source, epoch, seq uint64) backingqueue.OriginID {
	return backingqueue.OriginID{Incarnation: source, Connection: epoch, Channel: seq}
}

// A letter is asked about when it was there in the round before, and forgotten only when its source says that it will not come again.
func TestSweep(t *testing.T) {
	f := &fakeQueues{
		remembers: []backingqueue.OriginID{from(5, 1, 10), from(5, 1, 11), from(6, 3, 1)},
		forgotten: map[backingqueue.ID][]protocol.Position{5: {{Epoch: 1, Seq: 11}}},
	}
	s := NewSweeper(f, slog.New(slog.DiscardHandler))
	s.round(t.Context())
	if len(f.asked) != 0 {
		t.Errorf("asked %v about letters that may be under way", f.asked)
	}
	f.remembers = append(f.remembers, from(5, 1, 12))
	s.round(t.Context())
	slices.Sort(f.asked)
	if want := []string{"5 about 2", "6 about 1"}; !slices.Equal(f.asked, want) {
		t.Errorf("asked %v, want %v", f.asked, want)
	}
	if want := []backingqueue.OriginID{from(5, 1, 10), from(6, 3, 1), from(5, 1, 12)}; !slices.Equal(f.remembers, want) {
		t.Errorf("still remembered: %v, want %v", f.remembers, want)
	}
	f.busy, f.asked = true, nil
	s.round(t.Context())
	if len(f.asked) != 0 {
		t.Errorf("asked %v though the target did not answer", f.asked)
	}
}

// A question has a limit; the rest is asked about later.
func TestSweepAsksInParts(t *testing.T) {
	f := &fakeQueues{forgotten: map[backingqueue.ID][]protocol.Position{5: nil}}
	for i := range uint64(MaxPositions + 10) {
		f.remembers = append(f.remembers, from(5, 1, i))
	}
	s := NewSweeper(f, slog.New(slog.DiscardHandler))
	s.round(t.Context())
	s.round(t.Context())
	if want := []string{fmt.Sprintf("5 about %d", MaxPositions)}; !slices.Equal(f.asked, want) {
		t.Errorf("asked %v, want %v", f.asked, want)
	}
}

// The sweeper works by itself, and leaves a letter alone for one round.
func TestSweeperRuns(t *testing.T) {
	for rounds, left := range map[time.Duration]int{1: 1, 2: 0} {
		synctest.Test(t, func(t *testing.T) {
			f := &fakeQueues{
				remembers: []backingqueue.OriginID{from(5, 1, 1)}, forgotten: map[backingqueue.ID][]protocol.Position{5: {{Epoch: 1, Seq: 1}}},
			}
			ctx, cancel := context.WithTimeout(t.Context(), rounds*sweepPause+time.Second)
			defer cancel()
			NewSweeper(f, slog.New(slog.DiscardHandler)).Run(ctx)
			if len(f.remembers) != left {
				t.Errorf("after %d rounds it remembers %v", rounds, f.remembers)
			}
		})
	}
}
