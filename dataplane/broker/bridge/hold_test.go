package bridge

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"

	"warren/metadata/state"
)

func TestRestoredJobNeitherRunsNorCleansUntilItIsStarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRunner(slog.New(slog.DiscardHandler))
		defer r.Close()
		runs, cleans := 0, 0
		j := Job{
			Key: Key{Kind: "shovel", VHost: "/", Name: "s"}, Version: "1",
			Run:   func(ctx context.Context, _ *Progress) error { runs++; <-ctx.Done(); return ctx.Err() },
			Clean: func(context.Context, *Progress) error { cleans++; return nil },
		}
		set := func(jobs ...Job) { r.Set(jobs); synctest.Wait() }
		held := j.HeldIfRestored(&state.Parameter{Held: true})
		set(held)
		if s := r.Statuses("shovel")[0]; s.State != Terminated || s.Reason != RestoredReason {
			t.Errorf("the held job has the status %+v", s)
		}
		set() // the job is deleted
		set(held)
		if runs+cleans > 0 {
			t.Errorf("the held job has run %d times, and has cleaned up %d times", runs, cleans)
		}
		set(j.HeldIfRestored(&state.Parameter{}))
		if runs != 1 {
			t.Errorf("the started job has run %d times", runs)
		}
	})
}
