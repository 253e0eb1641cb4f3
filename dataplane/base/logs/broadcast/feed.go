package broadcast

import (
	"context"
	"sync"
)

// MaxQueue is the number of values that are buffered for one follower. While the buffer is full, the follower misses new values.
const MaxQueue = 1000

// Feed broadcasts values to its followers, or subscribers. The zero value is ready for use from any goroutine.
type Feed[T any] struct {
	mu        sync.Mutex
	followers map[*Follower[T]]struct{}
}

type item[T any] struct {
	value  T
	missed int
}

// Follower is a subscription to a Feed. It receives the values that are sent while it is open.
type Follower[T any] struct {
	feed   *Feed[T]
	queue  chan item[T]
	missed int // guarded by feed.mu
}

// Send gives v to all followers; it does not wait.
func (f *Feed[T]) Send(v T) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for w := range f.followers {
		select {
		case w.queue <- item[T]{v, w.missed}:
			w.missed = 0
		default:
			w.missed++
		}
	}
}

// HasFollowers reports whether the feed has followers, so that a sender can skip building values that nobody receives.
func (f *Feed[T]) HasFollowers() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.followers) > 0
}

// Follow subscribes to the values that are sent from now on. The caller must close the follower.
func (f *Feed[T]) Follow() *Follower[T] {
	w := &Follower[T]{feed: f, queue: make(chan item[T], MaxQueue)}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.followers == nil {
		f.followers = map[*Follower[T]]struct{}{}
	}
	f.followers[w] = struct{}{}
	return w
}

// Each calls row for each value, with the number of values that were missed just before it. It returns the first error of row, or nil when
// ctx ends.
func (w *Follower[T]) Each(ctx context.Context, row func(v T, missed int) error) error {
	for {
		select {
		case i := <-w.queue:
			if err := row(i.value, i.missed); err != nil {
				return err
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// Close ends the subscription. It may be called more than once.
func (w *Follower[T]) Close() {
	w.feed.mu.Lock()
	defer w.feed.mu.Unlock()
	delete(w.feed.followers, w)
}
