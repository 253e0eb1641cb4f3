package mirror

import (
	"errors"
	"slices"
	"testing"

	"warren/dataplane/queue"
)

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestReadersOfAMirrorLearnHowFarAStreamIsSafe(t *testing.T) {
	p := newPair(t, 3, SyncPolicy{}, nil)
	_, first := p.b.rep.SafePosition()
	_, second := p.b.rep.SafePosition()
	p.a.rep.Backing().(queue.LogBacking).SetSafe(3)
	p.a.flush()
	p.ring()
	end, next := p.b.rep.SafePosition()
	if end != 3 || !isClosed(first) || !isClosed(second) {
		t.Errorf("safe before %d; the readers are woken: %t and %t", end, isClosed(first), isClosed(second))
	}
	p.a.flush()
	p.ring()
	if isClosed(next) {
		t.Error("a reader is woken although nothing has changed")
	}
}

func TestStreamIsStoredWhenAllCopiesHavePersistedIt(t *testing.T) {
	p := newPair(t, 3, SyncPolicy{}, nil)
	var stored []uint64
	p.a.rep.Backing().(queue.LogBacking).WatchLog(func(end uint64) { stored = append(stored, end) })
	p.a.sync()
	if len(stored) > 0 {
		t.Errorf("stored before %v, although the mirror has persisted nothing", stored)
	}
	p.a.progress(p.a.number, p.a.number)
	if len(stored) == 0 || slices.Max(stored) != 4 {
		t.Errorf("stored before %v, want 4", stored)
	}
}

func TestAllCopiesSkipThePositionsThatTheMasterSkips(t *testing.T) {
	p := newPair(t, 0, SyncPolicy{}, nil)
	if err := p.b.rep.Backing().(queue.LogBacking).SkipTo(5); !errors.Is(err, ErrNotActing) {
		t.Errorf("a mirror skips by itself: %v", err)
	}
	p.a.must(p.a.rep.Backing().(queue.LogBacking).SkipTo(10))
	p.a.publish(1, queue.PublishStored)
	p.ring()
	p.a.holds("the master", 10)
	p.b.holds("the mirror", 10)
}
