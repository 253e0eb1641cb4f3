package detector

import (
	"testing"
	"time"

	"warren/metadata/state"
)

func TestLateHeartbeats(t *testing.T) {
	for _, tc := range []struct {
		name       string
		status     state.NodeStatus
		contactGap time.Duration
		want       bool
	}{
		{"on time", state.NodeRunning, 600 * time.Millisecond, false},
		{"overdue", state.NodeRunning, time.Second, true},
		{"cut off for long", state.NodeRunning, time.Minute, false},
		{"declared down", state.NodeDown, time.Second, false},
	} {
		c := newCore("a", 1, DefaultTiming(), 0)
		c.setNode(0, &state.Node{Name: "b", Incarnation: 1, Status: tc.status})
		c.peer(0, "b").everHeard = true
		if got := c.late(tc.contactGap); got != tc.want {
			t.Errorf("%s: late is %t, want %t", tc.name, got, tc.want)
		}
	}
}
