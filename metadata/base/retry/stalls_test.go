package retry

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestTimeoutLeavesStallsOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stalls StallTimer
		stalls.Add(time.Hour) // it is over before the wait begins
		began := time.Now()
		ctx, cancel := stalls.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		for range 20 {
			stalls.Add(time.Second)
			time.Sleep(time.Second)
		}
		<-ctx.Done()
		if took := time.Since(began); took != 25*time.Second || !errors.Is(ctx.Err(), context.DeadlineExceeded) {
			t.Errorf("the wait ends after %v with %v", took, ctx.Err())
		}
	})
}
