//go:build ci

package simulation

import (
	"strings"
	"testing"
	"time"
)

const mastersLeave = "moving its masters to nodes with sound links"

// publishSteadily sends 250 kB a second to q until the test ends, which is enough for a node's links to count as busy.
func publishSteadily(t *testing.T, c *Cluster, through *Node) {
	ch := through.channel()
	c.all.Go(func() {
		for publishConfirmed(ch, "q", make([]byte, 5000), 5) == nil && sleep(t.Context(), 100*time.Millisecond) == nil {
		}
	})
}

// No packet is lost twice here. TCP doubles its pause with each loss of a packet, so a link would sometimes be silent for seconds, and the
// node would rightly be taken out. TestStagedLossyMasterIsReplacedInTime has such losses.
func TestStagedMasterLeavesALossyNodeThatKeepsItsClients(t *testing.T) {
	for _, busy := range []bool{false, true} {
		inThree(t, withDetours, shortQueue, func(t *testing.T, c *Cluster, _, master, other *Node) {
			master.seesInSync(2)
			ch := other.channel()
			if busy {
				publishSteadily(t, c, other)
			}
			c.paths(master.touches, func(p *Path, _ bool) { p.Loss, p.MaxLosses = 0.12, 1 })
			for began := time.Now(); time.Since(began) < 20*time.Second; time.Sleep(50 * time.Millisecond) {
				confirmTime(t, ch)
			}
			if !strings.Contains(c.log.text(), mastersLeave) {
				t.Fatal("the master has not been moved")
			}
			if took := confirmTime(t, ch); took > 150*time.Millisecond {
				t.Errorf("a confirm still takes %v", took)
			}
			if strings.Contains(c.log.text(), "declaring nodes down") {
				t.Error("the node was declared down although its master has left")
			}
		})
	}
}

func TestStagedMastersStayWhenAllNodesHaveTheSameTrouble(t *testing.T) {
	for name, begin := range map[string]func(*Node){
		"loss":                func(n *Node) { n.losePackets(0.1) },
		"outgoing rate limit": func(n *Node) { n.limitRate(leastRate, false) },
		"incoming rate limit": func(n *Node) { n.limitRate(leastRate, true) },
	} {
		inThree(t, withDetours, shortQueue, func(t *testing.T, c *Cluster, _, master, other *Node) {
			master.seesInSync(2)
			for _, n := range c.Nodes {
				begin(n)
			}
			flood(c, other, 2, 20_000)(time.Minute)
			if moves := strings.Count(c.log.text(), mastersLeave); moves > 0 {
				t.Errorf("%s: masters were moved %d times", name, moves)
			}
		})
	}
}

// The losses follow the master, and only the memory of them keeps it from going round.
func TestStagedMasterDoesNotReturnToALossyNode(t *testing.T) {
	inThree(t, withDetours, shortQueue, func(t *testing.T, c *Cluster, leader, master, other *Node) {
		master.seesInSync(2)
		publishSteadily(t, c, leader)
		master.losePackets(0.1)
		c.logs(mastersLeave)
		time.Sleep(10 * time.Second)
		master.losePackets(0)
		other.seesInSync(2)
		from := len(c.log.text())
		for _, n := range []*Node{leader, other} {
			n.losePackets(0.1)
			time.Sleep(15 * time.Second)
			n.losePackets(0)
		}
		if strings.Contains(c.log.text()[from:], mastersLeave) {
			t.Error("the master was moved again within a minute")
		}
	})
}

func TestStagedRateLimitClosesNoClientOfAMasterThatCannotMove(t *testing.T) {
	inThree(t, withDetours, shortQueue, func(t *testing.T, c *Cluster, _, master, _ *Node) {
		master.seesInSync(2)
		ch := master.channel()
		_, err := ch.QueueDelete("q", false, false, false)
		must(t, err)
		_, err = ch.QueueDeclare("q", true, true, false, false, nil) // a move would delete it, because of its consumer
		must(t, err)
		must(t, ch.Qos(1, 0, false))
		_, err = ch.Consume("q", "", false, false, false, false, map[string]any{"x-cancel-on-ha-failover": true})
		must(t, err)
		master.seesInSync(2)
		master.limitRate(leastRate, false)
		if flood(c, master, 2, 500_000)(40*time.Second) == 0 {
			t.Error("nothing is confirmed")
		}
		c.hasNotOverreacted()
	})
}
