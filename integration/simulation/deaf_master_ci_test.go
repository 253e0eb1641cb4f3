//go:build ci

package simulation

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// The link of a node that hears nothing gets full, and then lets only heartbeats pass. So the mirror notices no silence.
func TestStagedDeafMasterMayHaveDelivered(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, master, mirror := c.roles()
		must(t, setPolicy(leader, placed(master, mirror)))
		c.fill(master, "q", 1)
		master.seesInSync(1)
		ch := master.channel()
		time.Sleep(2 * time.Second) // for the leases
		c.cut(func(_, to string) bool { return to == master.Machine.Name })
		must(t, ch.Publish("", "q", false, false, rabbit.Publishing{Body: make([]byte, 200_000)}))
		time.Sleep(100 * time.Millisecond)
		master.takes("0", false)
		time.Sleep(1200 * time.Millisecond)
		master.Kill()
		mirror.takes("0", true)
	})
}
