package simulation

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/info"
	"warren/metadata/state"
)

// The master of a queue that Warren mirrors by itself fails while its only mirror is being synchronised. The queue waits for it, and needs no
// operator if it returns without its disk.
func TestStagedOwnQueueWaitsForItsCompleteCopy(t *testing.T) {
	for name, want := range map[string][]string{"with its disk": {"early", "late"}, "empty": {"early"}} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, 3, func(t *testing.T, c *Cluster) {
				leader, master, mirror := c.roles()
				must(t, setPolicy(leader, `{"ha-mode":"nodes","ha-sync-mode":"automatic","ha-params":["`+master.Name()+`","`+mirror.Name()+`"]}`))
				declareQueue(t, master.channel(), "q", rabbit.Table{state.ArgMirrored: true})
				leader.seesInSync(1)
				master.store("early")
				must(t, mirror.Stop())
				master.store("late")
				mirror.Start()
				c.logs("this node's copy follows the master")
				master.Kill()
				leader.sees("q", "is down", func(q info.Queue) bool { return q.State == "down" })
				time.Sleep(time.Minute)
				if name == "empty" {
					master.empty()
				}
				master.Start()
				leader.seesInSync(1)
				leader.delivers(want...)
			})
		})
	}
}
