package raftstore

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/metadata/state"
)

// Of two deletions of a queue at once, the second is proposed only if the first has failed.
func TestTwinsAreProposedOnce(t *testing.T) {
	for name, c := range map[string]struct {
		second    uint64 // the queue that it deletes
		firstErr  error
		proposals int32
		refusal   error
	}{
		"the same queue":  {7, nil, 1, state.ErrNotFound},
		"another queue":   {8, nil, 2, nil},
		"the first fails": {7, ErrClosed, 2, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			var all proposalDeduplicator
			var proposals atomic.Int32
			remove := func(queue uint64, fails error) (state.Result, error) {
				return all.once(t.Context(), &state.DeleteQueue{ID: queue}, func() (state.Result, error) {
					proposals.Add(1)
					time.Sleep(time.Second)
					return state.Result{Index: 20}, fails
				})
			}
			var first sync.WaitGroup
			first.Go(func() { _, _ = remove(7, c.firstErr) })
			synctest.Wait()
			r, err := remove(c.second, nil)
			first.Wait()
			if err != nil || !errors.Is(r.Refusal(), c.refusal) || proposals.Load() != c.proposals || len(all.underWay) > 0 {
				t.Errorf("%s: %+v, %v after %d proposals", name, r, err, proposals.Load())
			}
		})
	}
}
