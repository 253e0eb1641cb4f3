package simulation

import (
	"testing"
	"time"
)

// A leader that comes back at once with a wrong clock is still the leader to the others. Its clock ends no message's life.
func TestStagedLeaderReturnsWithAWrongClock(t *testing.T) {
	for name, end := range map[string]func(*Node){"on its disk": (*Node).PowerOff, "empty": (*Node).wipe} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, 3, func(t *testing.T, c *Cluster) {
				leader, master, _ := c.roles()
				must(t, setPolicy(leader, `{"message-ttl":600000}`))
				c.fill(master, "q", 1)
				end(leader)
				leader.ahead.Store(int64(time.Hour))
				leader.ensure()
				time.Sleep(20 * time.Second)
				master.takes("0", false)
			})
		})
	}
}
