package health

import (
	"context"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/info"
)

// earlierNode answers as a node that neither counts votes nor knows quorum queues. third is the status of node c.
func earlierNode(third string) admin.Node {
	return admin.NewHandlers(nil, []admin.Handler{
		admin.CriticalQueues.By(func(context.Context, admin.None) (admin.Critical, error) { return admin.Critical{}, nil }),
		admin.ClusterStatus.By(func(context.Context, admin.None) (admin.Cluster, error) {
			return admin.Cluster{Node: "a", Nodes: []info.Node{
				{Name: "a", Status: "running", Voter: true},
				{Name: "b", Status: "running", Voter: true},
				{Name: "c", Status: third, Voter: true},
			}}, nil
		}),
	})
}

func TestVotesOfAnEarlierNodeAreCounted(t *testing.T) {
	for third, safe := range map[string]bool{"running": true, "down": false} {
		for _, request := range []admin.Query[admin.None, admin.Critical]{admin.CriticalQueues, admin.QuorumCritical} {
			verdict, err := Critical(t.Context(), earlierNode(third), request)
			if err != nil || verdict.Safe() != safe {
				t.Errorf("with a third node that is %s: %+v, %v", third, verdict, err)
			}
		}
	}
}

// The peer falls silent just before the check, so the node does not count it as silent yet.
func TestAlarmsOfAPeerThatDidNotAnswerAreUnknown(t *testing.T) {
	node := admin.NewHandlers(nil, []admin.Handler{
		admin.ClusterStatus.By(func(context.Context, admin.None) (admin.Cluster, error) { return admin.Cluster{}, nil }),
		admin.ShortOfDescriptors.From(func(context.Context, admin.Named) ([]admin.Shortage, error) {
			return []admin.Shortage{{Name: "b", Silent: true}, {Name: "c"}}, nil
		}),
	})
	alarms, k, err := Alarms(t.Context(), node, "")
	if err != nil || len(alarms) != 1 || alarms[0].Node != "c" || len(k.Unreachable) != 1 || k.Unreachable[0].Node != "b" {
		t.Errorf("%+v, %+v, %v", alarms, k, err)
	}
}
