package command

import (
	"testing"

	"warren/ctl/admin"
)

func TestLastNodeOfAStoppedClusterWaitsForNothing(t *testing.T) {
	t.Parallel()
	s := newSession(t)
	costs := []string{"no node would serve clients"}
	s.node.stopCosts = admin.CriticalReport{Cluster: costs, Costs: costs, Last: true}
	for _, wait := range []string{"await_online_quorum_plus_one", "await_online_synchronized_mirror", "await_safe_stop"} {
		if r := s.run("rabbitmq-upgrade", wait, "-t", "1"); r.status != exitOK {
			t.Errorf("%s: %+v", wait, r)
		}
	}
	if r := s.run("rabbitmq-queues", "check_if_node_is_quorum_critical"); r.status == exitOK {
		t.Errorf("the health check passes: %+v", r)
	}
	s.node.stopCosts.Last = false
	s.run("rabbitmq-upgrade", "-q", "await_online_quorum_plus_one", "-t", "1").want(t, exitUnavailable, "", nodeStillNeededText)
}
