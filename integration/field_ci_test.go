//go:build ci

package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func TestFieldReports(t *testing.T) {
	t.Parallel()
	c := cluster.StartConfigured(t, 3, "warren.mirror_replacement_delay = 1s")
	for _, tc := range []struct {
		name string
		run  func(*testing.T, *cluster.Cluster)
	}{
		{"B37 B38 rebalance", fieldRebalance},
		{"B40 policy while the metadata leader dies", fieldPolicyAtomic},
		{"B01 orderly stop of the node with most masters", fieldOrderlyStop},
		{"B08 B53 transient and auto-delete queues go with their node", fieldTransient},
		{"B16 policy set and cleared around deaths of the master", fieldPolicyFlaps},
	} {
		if !t.Run(tc.name, func(t *testing.T) { tc.run(t, c) }) {
			return
		}
	}
}

// B34, B35 and B44 need five nodes.
func TestFieldReportsFiveNodes(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 5)
	c.Ctl(1, "set_policy", "base", "^", `{"ha-mode":"exactly","ha-params":2}`)
	nodes := func(ns ...int) string {
		var names []string
		for _, n := range ns {
			names = append(names, fmt.Sprintf("%q", c.Name(n)))
		}
		return `{"ha-mode":"nodes","ha-params":[` + strings.Join(names, ",") + `]}`
	}
	on := func(want ...int) func(harness.Copies) bool {
		return func(k harness.Copies) bool {
			if k.Synced != len(want)-1 || len(k.Mirrors) != len(want)-1 {
				return false
			}
			for _, n := range append([]int{k.Master}, k.Mirrors...) {
				if n != want[0] && n != want[1] {
					return false
				}
			}
			return true
		}
	}
	// B34: the master ends on a listed node, and changes of the list, and its removal, take effect.
	harness.DeclareQueue(t, c, 2, "moving")
	c.Ctl(1, "set_policy", "temp", "^moving", nodes(1, 3), "--priority", "200")
	awaitCopies(t, c, "moving", "copies on nodes 1 and 3", on(1, 3))
	c.Ctl(1, "set_policy", "temp", "^moving", nodes(3, 5), "--priority", "200")
	awaitCopies(t, c, "moving", "copies on nodes 3 and 5", on(3, 5))
	c.Ctl(1, "clear_policy", "temp")
	awaitCopies(t, c, "moving", "two copies by the base policy", on(3, 5))

	// B35: two nodes die and come back at the same instant: exactly two copies each.
	names := declareMany(t, c, 4, "b35.", 20)
	c.Kill(4)
	c.Kill(5)
	c.StartNodes(4, 5)
	for _, name := range names {
		awaitCopies(t, c, name, "exactly two copies", harness.InSync(1))
	}
	majorityGoes(t, c)
}

// B50: after each orderly stop of the node that is master and leads the metadata, the queue has a master elsewhere.
func TestTakeOverAfterEachStop(t *testing.T) {
	c := cluster.Start(t, 3)
	c.Ctl(1, harness.MirrorAll...)
	harness.DeclareQueue(t, c, 1, "orders")
	for range 3 {
		k := awaitCopies(t, c, "orders", "two synchronised mirrors", harness.InSync(2))
		began := time.Now()
		c.StopNode(k.Master)
		through := others(c, k.Master)[0]
		cluster.Eventually(t, harness.Hang, "another node is master", func() bool {
			now := harness.CopiesOf(c, through, "orders")
			return now.Master > 0 && now.Master != k.Master
		})
		if confirmed, _ := publishTo(t, c, through, "orders", 1); confirmed != 1 {
			t.Error("a publish after the stop was not confirmed")
		}
		t.Logf("stopped and taken over within %v", time.Since(began))
		takeAll(t, c, through, "orders", 1)
		c.StartNode(k.Master)
	}
}
