package detector

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"warren/metadata/base/clock"
)

func TestWaitApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := New(Config{Self: "a", Wall: func() clock.Real { return 1 }, Clock: func() time.Duration { return 0 }})
		time.AfterFunc(time.Second, func() { d.Applied(4) })
		time.AfterFunc(2*time.Second, func() { d.Applied(6) })
		began := time.Now()
		if err := d.WaitApplied(t.Context(), 5); err != nil || time.Since(began) != 2*time.Second {
			t.Errorf("entry 5 is there after %v, error %v", time.Since(began), err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if d.WaitApplied(ctx, 7) == nil {
			t.Error("an entry is there that never came")
		}
	})
}
