package door

import (
	"fmt"
	"testing"
	"time"
)

func TestRefusalsAreLoggedAtALimitedRate(t *testing.T) {
	var log refusalLog
	now, lines := time.Unix(1000, 0), 0
	for i := range 4 * maxRefusalLines {
		if _, ok := log.admit(fmt.Sprint("error ", i/2), now); ok {
			lines++
		}
	}
	if lines != maxRefusalLines {
		t.Errorf("%d lines were logged in one period, want %d", lines, maxRefusalLines)
	}
	if skipped, ok := log.admit("error 0", now.Add(refusalLogPeriod)); !ok || skipped != 2*maxRefusalLines+1 {
		t.Errorf("in the next period, the error is logged: %t, after %d that were skipped", ok, skipped)
	}
}
