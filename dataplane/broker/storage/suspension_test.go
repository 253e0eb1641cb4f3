package storage

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSuspendedProcessDoesNotBlameItsDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Storage
		s.Unfit(0)
		time.Sleep(time.Minute)
		if why := s.Unfit(time.Minute); why != "" {
			t.Errorf("right after the suspension: %s", why)
		}
		time.Sleep(afterSuspension)
		if s.Unfit(time.Minute+afterSuspension) == "" {
			t.Error("a write that still does not return is excused")
		}
		time.Sleep(time.Minute)
		if s.Unfit(2*time.Minute) == "" {
			t.Error("a write that hung before the suspension is excused")
		}
	})
}
