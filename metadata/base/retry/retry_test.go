package retry

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestBackoff(t *testing.T) {
	b := Backoff{First: 3, Max: 20}
	var got, chained []time.Duration
	for last := time.Duration(0); len(got) < 5; {
		last = b.After(last)
		got, chained = append(got, b.Next()), append(chained, last)
	}
	if want := []time.Duration{3, 6, 12, 20, 20}; !slices.Equal(got, want) || !slices.Equal(chained, want) {
		t.Errorf("Next gives %v and After %v, want %v", got, chained, want)
	}
	b.Reset()
	if b.Next() != 3 || b.Delay(1<<30) != 20 {
		t.Error("the series does not begin anew, or has no limit")
	}
}

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		began, wake := time.Now(), make(chan struct{})
		close(wake)
		got := []bool{Sleep(ctx, time.Second), SleepOr(ctx, time.Hour, wake), Sleep(ctx, time.Hour), Sleep(ctx, 0)}
		if !slices.Equal(got, []bool{true, true, false, false}) || time.Since(began) != 3*time.Second {
			t.Errorf("%v after %v", got, time.Since(began))
		}
	})
}

func TestWhile(t *testing.T) {
	errFailed := errors.New("failed")
	answersAfter := func(d time.Duration, failures int) func(context.Context) error {
		return func(ctx context.Context) error {
			failures--
			if !Sleep(ctx, d) || failures >= 0 {
				return errFailed
			}
			return nil
		}
	}
	for name, c := range map[string]struct {
		attempt         func(context.Context) error
		wantedFor, ends time.Duration
		want            error
	}{
		"a late answer counts":   {answersAfter(30*time.Second, 0), time.Hour, 30 * time.Second, nil},
		"failures are repeated":  {answersAfter(time.Second, 2), time.Hour, 3 * time.Second, nil},
		"it is no longer wanted": {answersAfter(time.Hour, 0), time.Second, time.Second, nil},
		"it was never wanted":    {nil, 0, 0, nil},
		"the caller gives up":    {answersAfter(time.Hour, 0), time.Hour, time.Minute, errFailed},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			began := time.Now()
			err := WhileWanted(ctx, func() bool { return time.Since(began) < c.wantedFor }, c.attempt)
			if took := time.Since(began); err != c.want || took < c.ends || took > c.ends*9/8 {
				t.Errorf("%s: %v after %v", name, err, took)
			}
		})
	}
}

func TestUntil(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		if !Until(ctx, func() bool { return time.Since(began) > time.Second }) || time.Since(began) > 9*time.Second/8 {
			t.Errorf("it ended after %v", time.Since(began))
		}
		if Until(ctx, func() bool { return false }) {
			t.Error("a condition that never holds has held")
		}
	})
}

// Callers that come while a question is under way share the next one.
func TestQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q Coalescer
		var begun, finished atomic.Int64
		var callers sync.WaitGroup
		for range 10 {
			callers.Go(func() {
				before := begun.Load()
				_ = q.Ask(t.Context(), func() bool { return finished.Load() > before }, func() error {
					own := begun.Add(1)
					time.Sleep(time.Second)
					finished.Store(own)
					return nil
				})
			})
			time.Sleep(time.Millisecond)
		}
		callers.Wait()
		if begun.Load() != 2 {
			t.Errorf("%d questions were asked, want 2", begun.Load())
		}
	})
}
