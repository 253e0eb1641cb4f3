package simulation

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/admin"
)

// forbidsItsStop says whether a node's check before a stop names a cost for the whole cluster.
func (n *Node) forbidsItsStop() bool {
	critical, err := answer(n, time.Minute, admin.QuorumCritical, admin.None{})
	must(n.c.t, err)
	return len(critical.Cluster) > 0
}

// A node that has fallen silent a moment ago still counts as up, but it does not answer the check itself.
func TestStagedGateAsksItsPeers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		leader, a, b := started(t, 1, 3).roles()
		leader.declareForecastQueue("quorum")
		resume := b.suspend()
		var deleting sync.WaitGroup
		deleting.Go(func() {
			err := order(leader, admin.DeleteMember, admin.MemberRequest{VHost: "/", Name: "quorum", Type: "quorum", Node: a.Name()})
			if admin.CodeOf(err) != admin.CodeUnsafe {
				t.Errorf("deleting the member that the majority needs: %v", err)
			}
		})
		if !a.forbidsItsStop() {
			t.Error("the second of three nodes may stop")
		}
		deleting.Wait()
		resume()
	})
}
