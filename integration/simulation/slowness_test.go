package simulation

import (
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// leftOut is in the log when a master goes on without a mirror.
const leftOut = "leaving it out"

// inThree runs a test on three nodes that mirror the queue q. Its master is not on the leader of the metadata.
func inThree(t *testing.T, o Options, policy string, test func(t *testing.T, c *Cluster, leader, master, other *Node)) {
	synctest.Test(t, func(t *testing.T) {
		o.Nodes = 3
		c := New(t, o)
		for _, n := range c.Nodes {
			n.Start()
		}
		leader, master, other := c.roles()
		must(t, setPolicy(leader, policy))
		c.fill(master, "q", 0)
		test(t, c, leader, master, other)
	})
}

var usual = Options{Path: Path{Latency: 500 * time.Microsecond}, Disk: Speed{Sync: 4 * time.Millisecond}}

// confirmTime publishes a message to q and returns how long its confirm took.
func confirmTime(t *testing.T, ch *rabbit.Channel) time.Duration {
	t.Helper()
	began := time.Now()
	if !send(t, ch, 100)() {
		t.Fatal("a message is not confirmed")
	}
	return time.Since(began)
}
