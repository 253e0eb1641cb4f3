//go:build ci

package simulation

import (
	"strings"
	"testing"
	"testing/synctest"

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
