package driver

import (
	"slices"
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
		once.MarkBusy()
		time.Sleep(busyFor)
		busy.MarkBusy()
		wake(t, h, 1000, func() { time.Sleep(time.Millisecond) })
		if d := turn(t, busy); d > 0 {
			t.Errorf("a busy actor waited for %v", d)
		}
		var runs atomic.Int32
		_ = waiting.Post(func() { runs.Add(1) })
		waiting.MarkBusy()
		synctest.Wait()
		if runs.Load() != 1 {
			t.Error("an actor that became busy stayed in the line")
		}
		if d := turn(t, once); d != 1000/baseWorkers*time.Millisecond {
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
		if d := turn(t, h.NewActor(calls{})); d > 10*growAfter {
			t.Errorf("an actor waited for %v behind others that hang", d)
		}
	})
}

// Actors that wait for each other's lock get on slowly, however many workers they have.
func TestWorkersDoNotMultiplyBehindALock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, _ := fakeHost(t, Config{})
		lock := make(chan struct{}, 1)
		var waiting, most atomic.Int32
		wake(t, h, 10_000, func() {
			most.Store(max(most.Load(), waiting.Add(1)))
			lock <- struct{}{}
			time.Sleep(3 * time.Millisecond)
			waiting.Add(-1)
			<-lock
		})
		turn(t, h.NewActor(calls{}))
		if most.Load() > slowWorkers {
			t.Errorf("%d workers waited for the lock, want at most %d", most.Load(), slowWorkers)
		}
		time.Sleep(time.Second) // for the last of them
	})
}

// heard notes the events that are posted.
type heard struct {
	calls
	events chan any
}

func (h heard) HandleEvent(ev any) { h.events <- ev }

func TestAnnouncementsReachBusyActorsFirstAndKeepTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, _ := fakeHost(t, Config{})
		listen := func() (*Actor, chan any) {
			events := make(chan any, 10)
			return h.NewActor(heard{events: events}), events
		}
		for range manyActors {
			listen()
		}
		busy, atBusy := listen()
		posted, atPosted := listen()
		_, atIdle := listen()
		busy.MarkBusy()
		h.Announce("first")
		_ = posted.Post("second")
		h.Announce("third")
		_, atLater := listen()
		synctest.Wait()
		if len(atBusy) != 2 || len(atPosted)+len(atIdle) != 0 {
			t.Errorf("at once: the busy actor has %d events and two idle ones %d, want 2 and 0", len(atBusy), len(atPosted)+len(atIdle))
		}
		time.Sleep(headStart + 2*growAfter)
		for events, want := range map[chan any][]any{atPosted: {"first", "second", "third"}, atIdle: {"first", "third"}, atLater: nil} {
			var got []any
			for len(events) > 0 {
				got = append(got, <-events)
			}
			if !slices.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		}
	})
}
