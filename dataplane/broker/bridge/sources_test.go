package bridge

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"

	"warren/dataplane/broker/brokertest"
	"warren/metadata/state"
)

// The first job leaves its queue to the second, which is edited away before it has run, and whose messages then stay for a while.
func TestSourceOfAJobThatNeverRanIsNoted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		meta, r := brokertest.NewMetadata(t), NewRunner(slog.New(slog.DiscardHandler))
		defer r.Close()
		record := func(s *state.State) *state.Parameter {
			p, _ := s.Parameter("/", "shovel", "s")
			return p
		}
		edit := func(value string, clean func(context.Context, *Progress) error) {
			meta.Must(&state.SetParameter{Vhost: "/", Component: "shovel", Name: "s", Value: value})
			var p *state.Parameter
			meta.View(func(s *state.State) { p = record(s) })
			j := Job{Key: Key{"shovel", "/", "s"}, Version: value, Clean: clean}
			j.Run = func(ctx context.Context, _ *Progress) error { <-ctx.Done(); return ctx.Err() }
			inUse := func(s *state.State) bool { return record(s).Value == value }
			r.Set([]Job{Sources{View: meta.View, Propose: meta.Propose}.Record(j, p, state.JobSource{Value: value}, inUse)})
			synctest.Wait()
		}
		handedOver, done := make(chan struct{}), func(context.Context, *Progress) error { return nil }
		edit(`{"n":1}`, func(context.Context, *Progress) error { <-handedOver; return nil })
		edit(`{"n":2}`, func(context.Context, *Progress) error { return ErrNotEmpty })
		edit(`{"n":3}`, done)
		close(handedOver)
		synctest.Wait()
		meta.View(func(s *state.State) {
			if got, want := record(s).Sources, []state.JobSource{{Value: `{"n":2}`}, {Value: `{"n":3}`}}; !slices.Equal(got, want) {
				t.Errorf("the sources are %v, want %v", got, want)
			}
		})
	})
}
