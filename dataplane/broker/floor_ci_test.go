//go:build ci

package broker

import (
	"strings"
	"testing"
	"time"

	"warren/metadata/state"
)

func TestTooOldMemberIsRefused(t *testing.T) {
	withComputers(t, 3, "", func(t *testing.T, n []*member) {
		belowFloor(t, n)
		stopAll(n...)
		n[2].config.Features = []string{state.FeatureLifecycle}
		n[2].launch()
		upgrade(n[0], n[1])
		time.Sleep(time.Minute)
		if atFloor(n[0]) || n[0].IsResponsive(n[2].cfg.Node) || !strings.Contains(n[0].WaitReason(), "runs on rabbit@c") {
			t.Errorf("beside a member that is too old, the node waits for %q", n[0].WaitReason())
		}
		if leader, _ := n[2].meta.Leader(); leader != "" {
			t.Errorf("the old member follows %s in Raft", leader)
		}
	})
}
