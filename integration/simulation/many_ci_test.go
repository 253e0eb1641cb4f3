//go:build ci

package simulation

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/config"
)

func TestClusterQueueLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := New(t, Options{Nodes: 1, Configure: func(c *config.Config) { c.Replication.QueueLimit = 3 }})
		n := c.Nodes[0]
		n.Start()
		ch := n.channel()
		const refusal = "queue limit in cluster (3) is reached"
		if err := n.importQueues(4); err == nil || !strings.Contains(err.Error(), refusal) {
			t.Errorf("importing four queues: %v", err)
		}
		must(t, n.importQueues(3))
		_, err := ch.QueueDeclare("q0", true, false, false, false, nil)
		must(t, err)
		_, err = ch.QueueDeclare("more", true, false, false, false, nil)
		if err == nil || !strings.Contains(err.Error(), "PRECONDITION_FAILED - cannot declare queue 'more': "+refusal) {
			t.Errorf("declaring a fourth queue: %v", err)
		}
	})
}

// TestManyQueues: neither goroutines nor lines of the log grow with the number of queues, which QUEUES= sets. With -v it prints what each
// step costs three nodes together.
func TestManyQueues(t *testing.T) {
	queues := number("QUEUES", 500)
	inThree(t, usual, mirrored, func(t *testing.T, c *Cluster, leader, master, other *Node) {
		ch := other.channel()
		for _, step := range []struct {
			name string
			do   func()
		}{
			{"import", func() { must(t, master.importQueues(queues)); time.Sleep(5 * time.Second) }},
			{"rest", func() { time.Sleep(time.Duration(number("REST", 1)) * time.Second) }},
			{"death", func() {
				confirmTime(t, ch)
				master.Kill()
				if took := confirmTime(t, ch); took > time.Second/2 {
					t.Errorf("the queue in use confirmed after %s", took)
				}
				time.Sleep(5 * time.Second)
			}},
			{"return", func() { master.Start(); master.allInSync(queues+1, 2) }},
			{"restart", func() {
				for _, n := range c.Nodes {
					n.Kill()
				}
				for _, n := range c.Nodes {
					n.Start()
				}
				leader.allInSync(queues+1, 2)
			}},
		} {
			if e := c.measure(step.name, queues, step.do); e.goroutines > 400 || e.lines > 2000 {
				t.Errorf("%s: %d more goroutines, %d lines of log", step.name, e.goroutines, e.lines)
			}
		}
		if log := c.log.text(); strings.Contains(log, "holds up the queue") || strings.Contains(log, "without being synchronised") {
			t.Error("a mirror was dropped, or promoted with loss")
		}
	})
}
