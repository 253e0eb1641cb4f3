//go:build ci

package simulation

import (
	"slices"
	"testing"
	"time"

	"warren/dataplane/broker/queues/mastership"
)

// The two candidates cannot compare their histories, so the outage lasts long enough for the nodes to be asked about it.
func TestStagedOutageEndsWithinSeconds(t *testing.T) {
	stageOn(t, 5, func(t *testing.T, c *Cluster) {
		leader, master, mirror := c.roles()
		must(t, setPolicy(leader, placed(master, mirror)))
		c.fill(master, "q", 0)
		master.seesInSync(1)
		master.store("one")
		master.Kill()
		mirror.Kill()
		leader.explainsOutage("waits for ")
		defer c.cutBetween(master, mirror)()
		mirror.Start()
		leader.explainsOutage("continues by itself from the copy on %s after", mirror.Name())
		master.Start()
		leader.explainsOutage("continues by itself within seconds, from the copy on ")
		c.continuesOn(master, 0, mastership.WaitAlone+proposalTime)
	})
}

func TestStagedOutageEndsWithALoss(t *testing.T) {
	withOnlyCompleteCopy(t, func(t *testing.T, c *Cluster, other *Node, _ func()) {
		q, _ := c.witness.record("q")
		fallback := c.Nodes[slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.Name() == q.Fallback() })]
		other.explainsOutage("is about to continue with a loss: unless a complete copy returns within warren.recovery_wait, "+
			"the unsynchronised mirror on %s is promoted", fallback.Name())
		wait := other.conf.Timing.RecoveryWait
		c.continuesOn(fallback, wait/2, wait)
		if lossy := c.witness.lossyPromotions(); len(lossy) != 1 {
			t.Errorf("the promotions with a loss are %q", lossy)
		}
	})
}

// The only complete copy is away, and then returns without its messages. The queue waits for the mirror that had fallen behind, and
// under when-synced also for an operator.
func TestStagedOutageAwaitsNodesAndTheOperator(t *testing.T) {
	for _, onFailure := range []string{"always", "when-synced"} {
		t.Run(onFailure, func(t *testing.T) {
			stageOn(t, 5, func(t *testing.T, c *Cluster) {
				leader, master, mirror := c.roles()
				must(t, setPolicy(leader, `{"ha-mode":"nodes","ha-params":["`+master.Name()+`","`+mirror.Name()+`"],`+
					`"ha-sync-mode":"automatic","ha-promote-on-failure":"`+onFailure+`"}`))
				c.fill(master, "q", 0)
				master.seesInSync(1)
				master.store("early")
				must(t, mirror.Stop())
				master.store("late")
				master.Kill()
				leader.explainsOutage("waits for %s, because no running node is known to have all its messages", master.Name())
				leader.seesQueueWait()

				must(t, master.disk.mem.RemoveAll(dataDir+"/queues"))
				master.Start()
				if onFailure == "always" {
					leader.explainsOutage("waits for %s, whose copy may be incomplete", mirror.Name())
					leader.seesQueueWait()
					mirror.Start()
				} else {
					leader.explainsOutage("waits for an operator to promote a copy")
					mirror.Start()
					leader.seesQueueWait()
					must(t, leader.promote())
				}
				c.continuesOn(mirror, 0, 10*time.Second)
				leader.delivers("early")
			})
		})
	}
}
