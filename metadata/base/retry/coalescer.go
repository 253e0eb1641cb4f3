package retry

import (
	"context"
	"sync"
)

// Coalescer merges concurrent requests: one caller at a time asks on behalf of all. Unlike with singleflight, each caller decides for itself
// whether an answer is recent enough, since a request that began before its call may not be. The zero value is ready for use.
type Coalescer struct {
	once   sync.Once
	permit chan struct{}
}

// Ask returns nil at once if answered returns true. Otherwise it waits for the caller that is asking, checks answered again, and calls ask
// if it is still false. The error is that of ask or of ctx.
func (q *Coalescer) Ask(ctx context.Context, answered func() bool, ask func() error) error {
	if answered() {
		return nil
	}
	q.once.Do(func() { q.permit = make(chan struct{}, 1) })
	select {
	case q.permit <- struct{}{}:
		defer func() { <-q.permit }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if answered() {
		return nil
	}
	return ask()
}
