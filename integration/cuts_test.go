//go:build ci || soak

package integration

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// cutLines is configuration with which nodes notice a cut quickly.
const cutLines = "warren.heartbeat_interval = 200ms\nwarren.lease = 1200ms\nwarren.unreachable_after = 1200ms\n"

// cuts is a chaos test whose nodes' links are cut.
type cuts struct {
	*chaos
	net *cluster.Network
}

func newCuts(t *testing.T) *cuts {
	t.Helper()
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	c, net := cluster.StartCut(t, 3, cutLines)
	return &cuts{newChaos(t, c, seed), net}
}

// during cuts links, calls a function, heals the links, and checks all promises.
func (x *cuts) during(what string, cut, then func()) {
	x.t.Helper()
	x.t.Log(time.Now().Format("15:04:05.000 ") + what)
	for i := 1; i <= x.c.Nodes; i++ {
		x.ledger.disturb(i)
	}
	cut()
	then()
	x.net.Heal()
	x.settle()
	oneMasterPerEpoch(x.t, x.c)
}

var masterLine = regexp.MustCompile(`(?:this node's copy is master|promoted without being synchronised)" node=(\S+) queue=(\S+) vhost=\S+ epoch=(\d+)`)

// oneMasterPerEpoch: no two nodes acted as master of a queue in the same epoch.
func oneMasterPerEpoch(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	acted := map[string]string{}
	for i := 1; i <= c.Nodes; i++ {
		for _, m := range masterLine.FindAllStringSubmatch(c.Log(i), -1) {
			term := m[2] + " in epoch " + m[3]
			if other := acted[term]; other != "" && other != m[1] {
				t.Errorf("%s and %s were both master of %s", other, m[1], term)
			}
			acted[term] = m[1]
		}
	}
	if len(acted) == 0 {
		t.Error("no log says who is master")
	}
}

func declaredAt(t *testing.T, c *cluster.Cluster, i int, queue string) string {
	harness.DeclareQueue(t, c, i, queue)
	return queue
}

// paused is 1 if a node says that it is paused.
func (x *cuts) paused(i int) int {
	if r := x.c.Tool("rabbitmqctl", i, "status", "--formatter", "json"); strings.Contains(r.Stdout, `"state":"paused"`) {
		return 1
	}
	return 0
}

func (x *cuts) awaitPaused(i int) {
	x.t.Helper()
	cluster.Eventually(x.t, harness.Hang, x.c.Name(i)+" is paused", func() bool { return x.paused(i) == 1 })
}
