package copyaccess

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/link"
)

// The tests that visit the copies of a running cluster are in package queuehost, which provides Copies.Visit.

func TestScanIsExtendedOnlyWhileItIsRecentAndItsViewLasts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, step := range []struct {
			age  time.Duration
			view uint64
			kept bool
		}{{scanKept, 1, true}, {scanKept + 1, 1, false}, {0, 2, false}} {
			var notes Notes
			before := notes.scanOf(1)
			time.Sleep(step.age)
			if kept := notes.scanOf(step.view) == before; kept != step.kept {
				t.Errorf("after %v, in view %d: the scan is extended: %t", step.age, step.view, kept)
			}
		}
	})
}

func TestNodeThatIsNotUpHasNoCopyForAnyVisitor(t *testing.T) {
	question, err := link.Marshal(struct{}{})
	calls := 0
	Register(func(method string, handle link.CallHandler) {
		calls++
		if _, err := handle(context.Background(), link.PeerID{}, question); !errors.Is(err, ErrNoCopy) {
			t.Errorf("%s: %v", method, err)
		}
	}, func() *Copies { return nil })
	if err != nil || calls == 0 {
		t.Errorf("%d calls are registered: %v", calls, err)
	}
}
