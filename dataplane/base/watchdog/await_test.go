package watchdog

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestAwaitGivesUpOnlyAfterItsContext(t *testing.T) {
	errCall, errStuck := errors.New("the call has ended"), errors.New("the call is stuck")
	for callTakes, want := range map[time.Duration]error{time.Second: errCall, time.Hour + 9*time.Second: errCall, 2 * time.Hour: errStuck} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			stuck := func(waited time.Duration) error { return map[bool]error{true: errStuck}[waited >= 10*time.Second] }
			if err := Await(ctx, stuck, func() error { time.Sleep(callTakes); return errCall }); err != want {
				t.Errorf("after a call of %v: %v", callTakes, err)
			}
			time.Sleep(callTakes) // lets an abandoned call end
		})
	}
}
