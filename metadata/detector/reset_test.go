package detector

import (
	"testing"
	"time"

	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// A node that catches up by a snapshot never sees the commands that have stopped and removed another node.
func TestNodeThatSnapshotLacksIsNotDeclaredDown(t *testing.T) {
	d := New(Config{Self: "a", Incarnation: 1, Clock: func() time.Duration { return 0 }, Wall: func() clock.Real { return 1 }})
	up := func(name string) *state.Node {
		return &state.Node{Name: name, Incarnation: 1, Status: state.NodeRunning}
	}
	d.SetNodes([]*state.Node{up("a"), up("removed"), up("silent")})
	d.SetNodes([]*state.Node{up("a"), up("silent")})
	down := d.core.downVerdicts(time.Minute, group{voters: []string{"a"}, leader: "a", leads: true})
	if len(down) != 1 || down[0].Node != "silent" {
		t.Errorf("the leader declares %v down, want only the silent member", down)
	}
}
