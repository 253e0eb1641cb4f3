package integration

import (
	"testing"

	"warren/integration/cluster"
)

// mirroredAndNot makes a queue on node 1 that is mirrored and one on node 2 that is not, each with so many messages; it returns
// what was confirmed of each queue.
func mirroredAndNot(t *testing.T, c *cluster.Cluster, messages int) map[string]map[string]map[int]bool {
	t.Helper()
	c.Ctl(1, "set_policy", "ha-all", "^ha", `{"ha-mode":"all"}`)
	confirmed := map[string]map[string]map[int]bool{}
	for i, queue := range []string{"ha.orders", "plain.orders"} {
		declareQueue(t, c, i+1, queue)
		p := newPublisher("p1")
		if p.run(c.URI(3), queue, messages); p.err != nil {
			t.Fatal(p.err)
		}
		confirmed[queue] = map[string]map[int]bool{"p1": p.confirmed}
	}
	return confirmed
}
