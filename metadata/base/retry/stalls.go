package retry

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// StallTimer accumulates the time in which no work could be done, as while all disks stall, so that timeouts can exclude it. WithTimeout
// accepts a nil *StallTimer, which has no stalls.
type StallTimer struct{ total atomic.Int64 }

// Add adds d to the stalled time.
func (s *StallTimer) Add(d time.Duration) { s.total.Add(int64(d)) }

// WithTimeout is like context.WithTimeout, but stalled time does not count towards the timeout. The context has no deadline of its own.
func (s *StallTimer) WithTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if s == nil {
		return context.WithTimeout(ctx, timeout)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var mu sync.Mutex
	var timer *time.Timer
	mu.Lock()
	defer mu.Unlock()
	// When the timer fires, it is extended by the stalled time that has accrued since it was last set. granted is the total at that moment.
	granted := s.total.Load()
	timer = time.AfterFunc(timeout, func() {
		mu.Lock()
		defer mu.Unlock()
		owed := s.total.Load() - granted
		if owed == 0 || ctx.Err() != nil {
			cancel(context.DeadlineExceeded)
			return
		}
		granted += owed
		timer.Reset(time.Duration(owed))
	})
	return expiring{ctx}, func() {
		mu.Lock()
		defer mu.Unlock()
		cancel(nil)
		timer.Stop()
	}
}

// expiring is a context whose Err is context.DeadlineExceeded if the timeout has cancelled it.
type expiring struct{ context.Context }

// Err implements context.Context.
func (c expiring) Err() error {
	err := c.Context.Err()
	if err != nil && errors.Is(context.Cause(c.Context), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return err
}
