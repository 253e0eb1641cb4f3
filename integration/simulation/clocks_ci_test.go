//go:build ci

package simulation

import (
	"strings"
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
	for range 4 { // by chance, a node that does not wait may get the time early enough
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
}

// A majority starts while the only node that has the time is far away. The delay of its heartbeats does not lengthen a message's life.
func TestStagedMajorityReturnsBehindASlowLine(t *testing.T) {
	const ttl = 20 * time.Second
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, master, other := c.roles()
		must(t, setPolicy(leader, `{"message-ttl":20000}`))
		c.fill(master, "q", 1)
		stored := time.Now()
		leader.Kill()
		other.Kill()
		time.Sleep(2 * time.Second) // or the master's node would be elected at once
		links := func() int { return strings.Count(c.log.text(), `msg="link up"`) }
		before := links()
		leader.ensure()
		other.ensure()
		for links() < before+6 && time.Since(stored) < ttl { // the line must be slow before the first heartbeat
			time.Sleep(time.Millisecond)
		}
		mend := c.delay(master.touches, time.Second)
		time.Sleep(6 * time.Second)
		mend()
		time.Sleep(time.Until(stored.Add(ttl + skew)))
		master.delivers()
	})
}
