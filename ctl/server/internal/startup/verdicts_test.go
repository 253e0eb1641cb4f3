package startup

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestSlowTrialIsUnknownUntilItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var v slowCheckCache
		defer v.close()
		results, bad := make(chan error), errors.New("bad")
		expect := func(when, about string, known bool, fault error) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if k, f := v.result(ctx, about, func() error { return <-results }); k != known || !errors.Is(f, fault) {
				t.Errorf("%s: known %v, fault %v", when, k, f)
			}
		}
		expect("while the first trial runs", "a", false, nil)
		results <- bad
		expect("after it", "a", true, bad)
		time.Sleep(faultTTL)
		expect("while a fault is tried again", "a", true, bad)
		results <- nil
		synctest.Wait()
		expect("after its refutation", "a", true, nil)
		expect("after a change of the files", "b", false, nil)
		results <- nil
		time.Sleep(successTTL + time.Second)
		expect("when the approval is old", "b", false, nil)
		results <- nil
	})
}
