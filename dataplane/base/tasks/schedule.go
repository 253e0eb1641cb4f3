package tasks

import (
	"container/heap"
	"context"
	"sync"
	"time"

	"warren/metadata/base/clock"
)

// Schedule wakes each of many keys at a time of its own, with one goroutine and one timer for all. Times are in milliseconds.
type Schedule[K comparable] struct {
	now  func() clock.Even
	wake func(K)
	kick chan struct{} // the earliest call has changed

	mu    sync.Mutex
	heap  wakeHeap[K]
	byKey map[K]*wakeCall[K]
}

type wakeCall[K any] struct {
	key   K
	at    clock.Even
	index int // in the heap
}

// NewSchedule returns an empty schedule on the clock now. wake must neither block nor call Set.
func NewSchedule[K comparable](now func() clock.Even, wake func(K)) *Schedule[K] {
	return &Schedule[K]{now: now, wake: wake, byKey: map[K]*wakeCall[K]{}, kick: make(chan struct{}, 1)}
}

// Set replaces the time at which key is woken; 0: never. Any goroutine may call it.
func (s *Schedule[K]) Set(key K, at clock.Even) {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.byKey[key]
	switch {
	case at == 0 && known == nil:
		return
	case at == 0:
		heap.Remove(&s.heap, known.index)
		delete(s.byKey, key)
		return
	case known == nil:
		known = &wakeCall[K]{key: key, at: at}
		s.byKey[key] = known
		heap.Push(&s.heap, known)
	default:
		known.at = at
		heap.Fix(&s.heap, known.index)
	}
	if s.heap[0] == known {
		select {
		case s.kick <- struct{}{}:
		default: // it was kicked already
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
		case <-s.kick:
		case <-timer.C:
		}
		if next := s.ring(s.now()); next >= 0 {
			timer.Reset(time.Duration(min(next, time.Hour.Milliseconds())) * time.Millisecond) // a Duration may overflow
		}
	}
}

// ring wakes those whose time has come and returns how many milliseconds are left to the next, -1: there is none.
func (s *Schedule[K]) ring(now clock.Even) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.heap) > 0 && s.heap[0].at <= now {
		due := heap.Pop(&s.heap).(*wakeCall[K])
		delete(s.byKey, due.key)
		s.wake(due.key)
	}
	if len(s.heap) == 0 {
		return -1
	}
	return s.heap[0].at.Sub(now)
}

type wakeHeap[K any] []*wakeCall[K]

func (h wakeHeap[K]) Len() int           { return len(h) }
func (h wakeHeap[K]) Less(i, j int) bool { return h[i].at < h[j].at }
func (h wakeHeap[K]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}
func (h *wakeHeap[K]) Push(x any) {
	call := x.(*wakeCall[K])
	call.index = len(*h)
	*h = append(*h, call)
}
func (h *wakeHeap[K]) Pop() any {
	old := *h
	last := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	return last
}
