package integration

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"warren/integration/cluster"
)

// status is what cluster_status says, in JSON.
type status struct {
	Leader      string            `json:"metadata_leader"`
	Voters      []string          `json:"metadata_voters"`
	Disk        []string          `json:"disk_nodes"`
	Witnesses   []string          `json:"witness_nodes"`
	Running     []string          `json:"running_nodes"`
	Maintenance map[string]string `json:"maintenance_status"`
	Paused      string            `json:"paused"`
}

func statusOf(c *cluster.Cluster, i int) (s status) {
	r := c.Tool("rabbitmqctl", i, "cluster_status", "--formatter", "json")
	if err := json.Unmarshal([]byte(r.Stdout), &s); err != nil {
		return status{}
	}
	return s
}

// allAgree waits until each of the nodes lists exactly them as running, and the same leader.
func allAgree(t *testing.T, c *cluster.Cluster, nodes ...int) {
	t.Helper()
	var want []string
	for _, i := range nodes {
		want = append(want, c.Name(i))
	}
	slices.Sort(want)
	cluster.Eventually(t, hang, fmt.Sprintf("all of %v agree that they are the running nodes", want), func() bool {
		first := statusOf(c, nodes[0])
		for _, i := range nodes {
			s := statusOf(c, i)
			if !slices.Equal(s.Running, want) || s.Leader == "" || s.Leader != first.Leader || s.Paused != "" {
				return false
			}
		}
		return true
	})
}

// drainAll consumes everything and checks that each confirmed message comes exactly once.
func drainAll(t *testing.T, c *cluster.Cluster, i int, queue string, confirmed map[string]map[int]bool) {
	t.Helper()
	noRepeats(t, drain(t, c.URI(i), queue, confirmed, hang))
}

// underWayOf fails the test if the publisher on a node was done already.
func (l *load) underWayOf(t *testing.T, node int) {
	t.Helper()
	p := l.publishers[node-1]
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.confirmed) >= l.each {
		t.Errorf("publisher on node %d had all its confirms before", node)
	}
}
