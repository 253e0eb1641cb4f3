package driver

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/gm"
)

// calls runs the functions that are posted.
type calls struct{}

func (calls) HandleEvent(ev any)     { ev.(func())() }
func (calls) HandleOutput(gm.Output) {}
func (calls) EndBatch()              {}

// wake gives n new actors the same work.
func wake(t *testing.T, h *Host, n int, work func()) {
	for range n {
		if err := h.NewActor(calls{}).Post(work); err != nil {
			t.Fatal(err)
		}
	}
}

// turn is how long an actor has to wait.
func turn(t *testing.T, a *Actor) time.Duration {
	began := time.Now()
	if err := a.Do(t.Context(), func() {}); err != nil {
		t.Fatal(err)
	}
	return time.Since(began)
}

func TestBusyActorsGoFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, _ := fakeHost(t, Config{})
		once, busy, waiting := h.NewActor(calls{}), h.NewActor(calls{}), h.NewActor(calls{})
		once.Busy()
		time.Sleep(busyFor)
		busy.Busy()
		wake(t, h, 1000, func() { time.Sleep(time.Millisecond) })
		if d := turn(t, busy); d > 0 {
			t.Errorf("a busy actor waited for %v", d)
		}
		var runs atomic.Int32
		_ = waiting.Post(func() { runs.Add(1) })
		waiting.Busy()
		if synctest.Wait(); runs.Load() != 1 {
			t.Error("an actor that became busy stayed in the line")
		}
		if d := turn(t, once); d != 1000/crowd*time.Millisecond {
			t.Errorf("an actor that was busy long ago had its turn after %v", d)
		}
	})
}

func TestActorsThatHangDoNotStopTheLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, _ := fakeHost(t, Config{})
		disk := make(chan struct{})
		defer close(disk)
		wake(t, h, 1000, func() { <-disk })
		if d := turn(t, h.NewActor(calls{})); d > 10*patience {
			t.Errorf("an actor waited for %v behind others that hang", d)
		}
	})
}
