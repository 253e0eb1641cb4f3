//go:build ci

package simulation

import (
	"slices"
	"testing"
	"time"

	"warren/ctl/admin"
)

func TestStagedDoctorKnowsAQueueWhoseMasterMoves(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		must(t, setPolicy(n, mirrored))
		c.fill(n, "q", 1)
		n.seesInSync(2)
		for i := range 20 {
			moved := make(chan error)
			go func() {
				moved <- order(n, admin.TransferQueue, admin.QueueOnNode{VHost: "/", Name: "q", Node: c.Nodes[(i+1)%3].Name()})
			}()
			time.Sleep(time.Duration(i) * 200 * time.Microsecond)
			found := n.findings()
			must(t, <-moved)
			if slices.Contains(found, "queues_unknown") {
				t.Fatalf("during move %d the doctor finds %v", i, found)
			}
		}
	})
}
