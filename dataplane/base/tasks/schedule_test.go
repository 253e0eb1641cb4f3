package tasks

import (
	"context"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/metadata/base/clock"
)

// alarms is a running schedule, and the times at which it woke each key.
type alarms struct {
	*Schedule[int]
	mu    sync.Mutex
	woken map[int][]clock.Even
	ahead atomic.Int64 // of the schedule's clock
	looks atomic.Int64 // at it
}

func newAlarms(ctx context.Context) *alarms {
	a := &alarms{woken: map[int][]clock.Even{}}
	a.Schedule = NewSchedule(func() clock.Even {
		a.looks.Add(1)
		return now().Add(a.ahead.Load())
	}, func(key int) {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.woken[key] = append(a.woken[key], now())
	})
	go a.Run(ctx)
	return a
}

func now() clock.Even { return clock.Exact(time.Now()).Even }

// after lets time pass and returns who was woken meanwhile.
func (a *alarms) after(d time.Duration) map[int][]clock.Even {
	time.Sleep(d)
	synctest.Wait()
	a.mu.Lock()
	defer a.mu.Unlock()
	defer clear(a.woken)
	return maps.Clone(a.woken)
}

// However times are set, moved and withdrawn, each key is woken once, exactly at its last time.
func TestScheduleAgainstAModel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, r, model := newAlarms(t.Context()), rand.New(rand.NewPCG(1, 0)), map[int]clock.Even{}
		for step := range 3000 {
			key, at := r.IntN(20), now().Add(r.Int64N(100))-5
			if r.IntN(4) == 0 {
				a.Set(key, 0)
				delete(model, key)
			} else {
				a.Set(key, at)
				model[key] = max(at, now())
			}
			got, want := a.after(time.Duration(r.IntN(8))*time.Millisecond), map[int][]clock.Even{}
			for key, at := range model {
				if at <= now() {
					want[key] = []clock.Even{at}
					delete(model, key)
				}
			}
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("step %d: woke %v, want %v", step, got, want)
			}
		}
		a.after(time.Second)
		if len(a.heap)+len(a.byKey) > 0 {
			t.Errorf("left over: %v", a.byKey)
		}
	})
}

// The cluster's clock may be set back. Nothing expires early then.
func TestClockIsSetBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAlarms(t.Context())
		a.Set(1, now()+1000)
		synctest.Wait()
		a.ahead.Store(-500)
		if early := a.after(1499 * time.Millisecond); len(early) > 0 {
			t.Errorf("woke %v", early)
		}
		if len(a.after(time.Millisecond)) != 1 {
			t.Error("not woken")
		}
	})
}

// A time beyond the range of time.Duration neither wakes its key nor keeps the goroutine busy.
func TestDistantTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		looks := 0
		s := NewSchedule(func() clock.Even {
			looks++
			if looks == 100 {
				t.Error("the schedule spins")
				cancel()
			}
			return now()
		}, func(int) { t.Error("woken") })
		s.Set(1, math.MaxInt64)
		time.AfterFunc(time.Hour, cancel)
		s.Run(ctx)
	})
}

// Ten thousand queues that set their times behind the earliest one do not wake the goroutine.
func TestLaterTimesAreCheap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAlarms(t.Context())
		for key := range 10_000 {
			a.Set(key, now()+1000+clock.Even(key))
			synctest.Wait()
		}
		if looks := a.looks.Load(); looks > 2 {
			t.Errorf("looked at the clock %d times", looks)
		}
	})
}
