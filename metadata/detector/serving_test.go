package detector

import (
	"testing"
	"time"

	"warren/metadata/state"
)

// A node with a short lease counts for a peer what that peer counts.
func TestPeerWithALongerLease(t *testing.T) {
	short := Timing{Interval: 200 * time.Millisecond, Grant: time.Second, Lease: 900 * time.Millisecond, Unreachable: time.Second}
	const now = time.Minute
	record := &state.Node{Name: "b", Incarnation: 1, Status: state.NodeRunning}
	for name, c := range map[string]struct {
		peer          Timing
		grant, serves time.Duration
	}{
		"the same": {short, time.Second, 1600 * time.Millisecond},
		"longer":   {DefaultTiming(), 3 * time.Second, 4500 * time.Millisecond},
	} {
		a := newCore("a", 1, short, 0)
		a.setNode(now, record)
		a.handleHeartbeat(now, "b", newCore("b", 1, c.peer, 0).composeHeartbeat(now, "a", "", 0, 0, false))
		a.composeHeartbeat(now, "b", "", 0, 0, false)
		if got := a.outstanding(now, state.NodeIncarnation{Node: "b", Incarnation: 1}); got != c.grant {
			t.Errorf("%s: the grant runs for %v", name, got)
		}
		if !a.mayServe(time.Hour, record) {
			t.Errorf("%s: it is taken for paused while it is up", name)
		}
		down := &state.Node{Name: "b", Incarnation: 1, Status: state.NodeDown}
		if !a.mayServe(now+c.serves-1, down) || a.mayServe(now+c.serves, down) {
			t.Errorf("%s: it does not count as serving for %v", name, c.serves)
		}
	}
}
