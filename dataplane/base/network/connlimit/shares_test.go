package connlimit

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
)

func TestShares(t *testing.T) {
	s := &Shares{Total: 6, PerUser: 4, Guaranteed: 1}
	for i, step := range []struct {
		user   string
		amount int64
		want   bool
	}{{"a", 100, true}, {"a", 1, false}, {"b", 3, false}, {"b", 2, true}, {"b", 1, false}, {"c", 1, true}, {"c", 1, false}} {
		if _, ok := s.TryTake(step.user, step.amount); ok != step.want {
			t.Errorf("step %d: %s takes %d: got %t, want %t", i, step.user, step.amount, ok, step.want)
		}
	}
}

func TestSharesWakeWaitersAndForgetThoseWhoLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Shares{Total: 1, PerUser: 1}
		release, _ := s.TryTake("a", 1)
		leaving, leave := context.WithCancel(t.Context())
		results := make(chan error)
		for _, ctx := range []context.Context{leaving, t.Context()} {
			go func() {
				release, err := s.Take(ctx, "b", 1)
				if err == nil {
					release()
				}
				results <- err
			}()
			synctest.Wait()
		}
		leave()
		if err := <-results; !errors.Is(err, context.Canceled) {
			t.Errorf("the waiter that left: got %v, want %v", err, context.Canceled)
		}
		release()
		if err := <-results; err != nil {
			t.Errorf("the waiter that stayed: %v", err)
		}
		if s.used != 0 || len(s.held) != 0 || len(s.waiting) != 0 {
			t.Errorf("left over: used %d, held %v, %d waiting", s.used, s.held, len(s.waiting))
		}
	})
}
