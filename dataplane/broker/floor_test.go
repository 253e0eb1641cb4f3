package broker

import (
	"strings"
	"testing"
	"time"

	"warren/metadata/state"
)

func atFloor(m *member) (reached bool) {
	m.meta.View(func(s *state.State) { reached = s.AtFloor() })
	return reached
}

// belowFloor forms a cluster of nodes that stand for the previous release, and in which flags of the floor are disabled.
func belowFloor(t *testing.T, n []*member) {
	for _, m := range n {
		m.config.Features = []string{state.FloorFeature}
		m.launch()
	}
	until(t, "all nodes know that flags are missing", func() bool {
		for _, m := range n {
			if !m.floorWait.below.Load() {
				return false
			}
		}
		return true
	})
}

func upgrade(nodes ...*member) {
	stopAll(nodes...)
	for _, m := range nodes {
		m.config.Features = nil
		m.launch()
	}
}

func TestClusterIsConvertedOnlyWhenNoOlderMemberRuns(t *testing.T) {
	withComputers(t, 3, "", func(t *testing.T, n []*member) {
		belowFloor(t, n)
		upgrade(n[0], n[1])
		time.Sleep(time.Minute)
		if atFloor(n[0]) || n[0].Up() || !strings.Contains(n[0].WaitReason(), "rabbitmqctl -n rabbit@c enable_feature_flag all") {
			t.Fatalf("beside an older member, the node is up: %t, and waits for %q", n[0].Up(), n[0].WaitReason())
		}
		if !n[2].meta.IsLeader() {
			t.Error("a node that waits has kept the leadership")
		}
		stopAll(n[2])
		until(t, "two of the three nodes serve", func() bool { return n[0].Ready() && n[1].Ready() })
		if !atFloor(n[0]) || n[0].WaitReason() != "" {
			t.Errorf("the node serves below the floor, or waits for %q", n[0].WaitReason())
		}
		upgrade(n[2])
		until(t, "the third node serves", n[2].Ready)
	})
}
