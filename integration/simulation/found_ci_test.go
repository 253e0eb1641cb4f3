//go:build ci

package simulation

import (
	"strings"
	"testing"
	"time"

	"warren/dataplane/base/info"
)

// A copy returns with a message that the two others have lost, and the master fails while it passes that on. The
// returning copy's disk is slow, so it does not count as synchronised yet, and the older mirror is promoted.
func TestStagedMasterFailsDuringARepair(t *testing.T) {
	for name, moment := range map[string]string{
		"when it has the message": "lost messages found in another copy",
		"when it sends it on":     "this node's copy follows the master.* messages_missing=1",
	} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, 3, func(t *testing.T, c *Cluster) {
				master, mirror, whole := loseOneOfThree(c)
				whole.disk.setSpeed(Speed{Sync: 200 * time.Millisecond})
				whole.Start()
				c.logs(moment)
				master.Kill()
				mirror.sees("q", "has another master", func(q info.Queue) bool { return q.Node != master.Name() })
				master.Start()
				mirror.seesInSync(2)
				mirror.delivers("the first", "the second", "the third")
				if q := (&damaged{}).queue(mirror, "q"); q.Lost != 0 || q.LostMore {
					t.Errorf("%d messages count as lost, perhaps more: %t", q.Lost, q.LostMore)
				}
				if strings.Contains(c.log.text(), "set aside") {
					t.Error("a copy was set aside")
				}
			})
		})
	}
}

func TestStagedTaskNamesTheMessagesThatMayComeBack(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		const order = `{"select":{"body":"second"}}`
		master, _, whole := loseOneOfThree(c)
		master.ends(master.begins("delete", order), "finished: 0 deleted", "may still bring them back 1")
		whole.Start()
		master.seesInSync(2)
		master.ends(master.begins("delete", order), "finished: 1 deleted, 0 skipped, 0 failed[]")
		master.delivers("the first", "the third")
	})
}
