//go:build ci

package broker

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// A node that waits for the others names them, and answers operators without waiting.
func TestBeforeTheClusterForms(t *testing.T) {
	withComputers(t, 3, "", func(t *testing.T, n []*member) {
		a := n[0]
		a.launch()
		n[1].launch()
		time.Sleep(10 * time.Second)
		if !strings.Contains(a.WaitReason(), "rabbit@c") || a.Ready() || a.CaughtUp() || a.Leader() != "" || a.Jobs() != nil {
			t.Errorf("waits for %q; ready %v, leader %q", a.WaitReason(), a.Ready(), a.Leader())
		}
		_, sessions := a.Sessions()
		for i, err := range []error{sessions, a.Maintenance.Drain(t.Context()), a.Maintenance.Forget(t.Context(), "rabbit@c")} {
			if !errors.Is(err, ErrNotUp) {
				t.Errorf("request %d: %v", i, err)
			}
		}
		stopAll(n[1])
		startAll(n[1], n[2])
		until(t, "it serves", func() bool { return a.Ready() && a.CaughtUp() && a.WaitReason() == "" })
	})
}
