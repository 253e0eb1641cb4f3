//go:build upgrade

package integration

import (
	"strings"
	"testing"

	"warren/integration/cluster"
)

// suspendedDuringUpgrade: a gate does not count on nodes of an older version whose listeners are suspended.
func suspendedDuringUpgrade(t *testing.T, old string) {
	c := cluster.StartWith(t, 3, old)
	c.StopNode(1)
	c.StartNode(1) // on the binary under test
	gate := func() cluster.Result { return c.Tool("rabbitmq-queues", 1, "check_if_node_is_quorum_critical") }
	c.Ctl(2, "suspend_listeners")
	cluster.Eventually(t, hang, "the gate counts on node 3", func() bool { return gate().Code == 0 })
	cannotAnswer := !strings.Contains(c.Ctl(1, "list_feature_flags"), "warren_0_3\tenabled")
	if r := gate(); strings.Contains(r.Stderr, "not checked: whether the disk of "+c.Name(2)) != cannotAnswer {
		t.Errorf("the gate must say that a disk is unknown only of nodes before 0.3: %+v", r)
	}
	if r := gate(); strings.Contains(r.Stderr, "would let "+c.Name(1)+" in again") != cannotAnswer {
		t.Errorf("the gate must say that a node cannot try its cookie only of nodes before 0.3: %+v", r)
	}
	c.Ctl(3, "suspend_listeners")
	refusedWith(t, gate(), 69, "no node would serve clients")
}
