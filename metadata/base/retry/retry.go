// Package retry has Warren's helpers for waiting and retrying: a sleep that a context cancels, an exponential backoff, a retry loop that
// runs as long as its result is wanted, and a request that concurrent callers share.
package retry

import (
	"context"
	"sync"
	"time"
)

// Sleep waits for d. It returns false if ctx has ended.
func Sleep(ctx context.Context, d time.Duration) bool { return SleepOr(ctx, d, nil) }

// SleepOr is Sleep that also ends, with true, when something is received from wake.
func SleepOr(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Backoff is a series of delays that double from First to Max. It is not safe for concurrent use.
type Backoff struct {
	First, Max time.Duration
	taken      int
}

// Delay is the nth delay of the series, counted from 0. It reads no clock, so pure code may call it.
func (b Backoff) Delay(n int) time.Duration {
	d := b.First
	for ; n > 0 && 0 < d && d < b.Max; n-- {
		d *= 2
	}
	return min(d, b.Max)
}

// After returns the delay that follows the delay last, or First if last is 0. It reads no clock.
func (b Backoff) After(last time.Duration) time.Duration { return min(max(2*last, b.First), b.Max) }

// Next takes the next delay.
func (b *Backoff) Next() time.Duration {
	b.taken++
	return b.Delay(b.taken - 1)
}

// Wait sleeps for the next delay; see Sleep.
func (b *Backoff) Wait(ctx context.Context) bool { return Sleep(ctx, b.Next()) }

// Reset begins the series anew.
func (b *Backoff) Reset() { b.taken = 0 }

// pollInterval grows with a wait, so that a short wait ends promptly and a long one costs little.
func pollInterval(waited time.Duration) time.Duration {
	return min(max(waited/8, 10*time.Millisecond), 250*time.Millisecond)
}

// Until polls a condition, and reports whether it held before ctx ended.
func Until(ctx context.Context, holds func() bool) bool {
	for began := time.Now(); !holds(); {
		if !Sleep(ctx, pollInterval(time.Since(began))) {
			return false
		}
	}
	return true
}

// ContextWhile returns a context that ends soon after wanted has become false. wanted is polled on other goroutines, first
// after 10 ms, and never after stop has returned.
func ContextWhile(ctx context.Context, wanted func() bool) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	began := time.Now()
	var mu sync.Mutex
	var timer *time.Timer
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(pollInterval(0), func() {
		mu.Lock()
		defer mu.Unlock()
		if ctx.Err() == nil && wanted() {
			timer.Reset(pollInterval(time.Since(began)))
		} else {
			cancel()
		}
	})
	return ctx, func() {
		mu.Lock()
		defer mu.Unlock()
		cancel()
		timer.Stop()
	}
}

// WhileWanted repeats an attempt until it succeeds or is no longer wanted, and returns nil then. An attempt has no timeout,
// so a late answer counts; its context ends when wanted has become false. If ctx ends first, the last attempt's error
// is returned. wanted is called as by ContextWhile.
func WhileWanted(ctx context.Context, wanted func() bool, attempt func(context.Context) error) error {
	if !wanted() {
		return nil
	}
	watched, stop := ContextWhile(ctx, wanted)
	defer stop()
	for backoff := (Backoff{First: 5 * time.Millisecond, Max: 250 * time.Millisecond}); ; {
		err := attempt(watched)
		if err == nil {
			return nil
		}
		if !backoff.Wait(watched) {
			if ctx.Err() == nil {
				return nil
			}
			return err
		}
	}
}
