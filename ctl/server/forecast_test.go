package server

import (
	"context"
	"errors"
	"testing"
	"time"

	"warren/ctl/admin"
)

func TestForecastAtTheDeadlineIsWithheld(t *testing.T) {
	for left, withheld := range map[time.Duration]bool{-time.Second: true, time.Millisecond: true, time.Hour: false} {
		ctx, cancel := context.WithTimeout(t.Context(), left)
		answer, err := answerUnlessTimedOut(ctx, "no majority")
		cancel()
		if (answer == "") != withheld || withheld && admin.CodeOf(err) != admin.CodeTimeout {
			t.Errorf("with %v left: %q, %v", left, answer, err)
		}
	}
}

func TestEndOfTimeForARetirementIsNoRefusal(t *testing.T) {
	code := admin.CodeOf(vacateError(errors.Join(errors.New("copy"), context.DeadlineExceeded)))
	if code != admin.CodeTimeout {
		t.Errorf("the code is %s", code)
	}
}
