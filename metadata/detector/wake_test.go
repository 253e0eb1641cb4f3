package detector

import (
	"testing"
	"time"
)

// After a suspension, the heartbeats that have waited in the socket may be read before the first tick.
func TestHeartbeatBeforeFirstTickDoesNotOutlastItsNode(t *testing.T) {
	timing := DefaultTiming()
	c := newCore("a", 1, timing, 0)
	c.handleHeartbeat(time.Hour, "b", heartbeat{Incarnation: 1, Seq: 1})
	c.wake(time.Hour)
	later := time.Hour + timing.Unreachable
	if contactGap := c.contactGap(later, c.peers["b"]); c.heardRecently(later, "b") || contactGap != timing.Unreachable {
		t.Errorf("a node that has been silent for %v counts as heard: %t, and as quiet for %v", timing.Unreachable, c.heardRecently(later, "b"), contactGap)
	}
}
