package tasks

import (
	"context"
	"sync"
	"time"

	"warren/dataplane/base/minheap"
	"warren/metadata/base/clock"
)

// Schedule is a set of timers, one per key, that share one goroutine and one system timer. Times are [clock.Even].
type Schedule[K comparable] struct {
	now             func() clock.Even
	wake            func(K)
	earliestChanged chan struct{} // signalled when the earliest time has changed

	mu    sync.Mutex
	heap  []*timerEntry[K]
	order minheap.Order[*timerEntry[K]]
	byKey map[K]*timerEntry[K]
}

type timerEntry[K any] struct {
	key   K
	at    clock.Even
	index int // in the heap
}

// NewSchedule returns an empty schedule that reads the time from now, and calls wake when a key's time has come. wake must neither block
// nor call Set.
func NewSchedule[K comparable](now func() clock.Even, wake func(K)) *Schedule[K] {
	earliestFirst := minheap.Order[*timerEntry[K]]{
		Less:   func(a, b *timerEntry[K]) bool { return a.at < b.at },
		OnMove: func(call *timerEntry[K], index int) { call.index = index },
	}
	return &Schedule[K]{now: now, wake: wake, order: earliestFirst, byKey: map[K]*timerEntry[K]{}, earliestChanged: make(chan struct{}, 1)}
}

// Set replaces the time at which key is woken; 0 cancels the timer. Any goroutine may call it.
func (s *Schedule[K]) Set(key K, at clock.Even) {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.byKey[key]
	switch {
	case at == 0 && known == nil:
		return
	case at == 0:
		s.order.Remove(&s.heap, known.index)
		delete(s.byKey, key)
		return
	case known == nil:
		known = &timerEntry[K]{key: key, at: at}
		s.byKey[key] = known
		s.order.Push(&s.heap, known)
	default:
		known.at = at
		s.order.Fix(s.heap, known.index)
	}
	if s.heap[0] == known {
		select {
		case s.earliestChanged <- struct{}{}:
		default: // a signal is already pending
		}
	}
}

// Run wakes the keys until ctx ends.
func (s *Schedule[K]) Run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.earliestChanged:
		case <-timer.C:
		}
		if next := s.wakeDue(s.now()); next >= 0 {
			timer.Reset(time.Duration(min(next, time.Hour.Milliseconds())) * time.Millisecond) // capped, because a Duration could overflow
		}
	}
}

// wakeDue wakes the keys whose time has come. It returns the milliseconds until the next one, or -1 if there is none.
func (s *Schedule[K]) wakeDue(now clock.Even) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.heap) > 0 && s.heap[0].at <= now {
		due := s.order.Pop(&s.heap)
		delete(s.byKey, due.key)
		s.wake(due.key)
	}
	if len(s.heap) == 0 {
		return -1
	}
	return s.heap[0].at.Sub(now)
}
