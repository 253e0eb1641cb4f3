//go:build ci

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

// A master whose clock was set while its node was down waits for the cluster's time before anything expires.
func TestStagedMasterReturnsWithAWrongClock(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, master, away := c.roles()
		must(t, setPolicy(leader, `{"message-ttl":600000}`))
		c.fill(master, "q", 1)
		master.Kill()
		c.fill(leader, "newer", 0) // with the longer log, the leader is elected again
		leader.Kill()
		away.Kill()
		master.ahead.Store(int64(time.Hour))
		leader.ensure()
		master.ensure()
		time.Sleep(20 * time.Second)
		master.takes("0", true)
	})
}
