package health

import (
	"context"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/info"
)

// earlierNode answers as a node that neither counts votes nor knows quorum queues. third is the status of node c.
func earlierNode(third string, queues ...info.Queue) admin.Node {
	return admin.NewHandlers(nil, []admin.Handler{
		admin.HandleList(admin.ListVHosts, func(context.Context, admin.None) ([]info.VHost, error) { return []info.VHost{{Name: "/"}}, nil }),
		admin.HandleList(admin.ListQueues, func(context.Context, admin.QueueQuery) ([]info.Queue, error) { return queues, nil }),
		admin.HandleQuery(admin.CriticalQueues, func(context.Context, admin.None) (admin.Critical, error) { return admin.Critical{}, nil }),
		admin.HandleQuery(admin.ClusterStatus, func(context.Context, admin.None) (admin.Cluster, error) {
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
		admin.HandleQuery(admin.ClusterStatus, func(context.Context, admin.None) (admin.Cluster, error) { return admin.Cluster{}, nil }),
		admin.HandleList(admin.ShortOfDescriptors, func(context.Context, admin.Named) ([]admin.Shortage, error) {
			return []admin.Shortage{{Name: "b", Silent: true}, {Name: "c"}}, nil
		}),
	})
	alarms, k, err := Alarms(t.Context(), node, "")
	if err != nil || len(alarms) != 1 || alarms[0].Node != "c" || len(k.Unreachable) != 1 || k.Unreachable[0].Node != "b" {
		t.Errorf("%+v, %+v, %v", alarms, k, err)
	}
}

func TestQueuesOfAnEarlierNodeAreJudgedByItsListing(t *testing.T) {
	mirrors := []info.PID{{Node: "a"}, {Node: "c"}}
	node := earlierNode("running",
		info.Queue{Name: "strict", Type: "classic", Node: "b", InSync: mirrors, SynchronisedCopies: 3, MinCopies: 3},
		info.Queue{Name: "spare", Type: "classic", Node: "b", InSync: mirrors, SynchronisedCopies: 3, MinCopies: 2},
		info.Queue{Name: "elsewhere", Type: "classic", Node: "b", InSync: mirrors[1:], SynchronisedCopies: 2, MinCopies: 2},
		info.Queue{Name: "waits", Type: "classic", Node: "c", State: "down", Mirrored: true},
		info.Queue{Name: "alone", Type: "classic", Node: "c", State: "down"})
	if v, err := Critical(t.Context(), node, admin.CriticalQueues); err != nil || len(v.Queues) != 1 || v.Queues[0].Name != "strict" {
		t.Errorf("the stop is forbidden by %+v, %v", v.Queues, err)
	}
	if waiting, err := AwaitedBy(t.Context(), node, "c"); err != nil || len(waiting) != 1 || waiting[0].Name != "waits" {
		t.Errorf("%+v wait for the node, %v", waiting, err)
	}
}

func TestAlarmOfANodeThatIsDownIsMarkedAsOld(t *testing.T) {
	node := admin.NewHandlers(nil, []admin.Handler{
		admin.HandleQuery(admin.ClusterStatus, func(context.Context, admin.None) (admin.Cluster, error) {
			return admin.Cluster{
				Nodes:  []info.Node{{Name: "a", Status: "running"}, {Name: "b", Status: "down"}},
				Alarms: []info.Alarm{{Node: "a", Text: "Memory"}, {Node: "b", Text: "Memory"}},
			}, nil
		}),
	})
	alarms, _, err := Alarms(t.Context(), node, "")
	if err != nil || alarms[0].Text != "Memory" || alarms[1].Text != "Memory (as last heard; that node is down now)" {
		t.Errorf("%+v, %v", alarms, err)
	}
}

func TestEndangeredQueuesKeepTheirTypes(t *testing.T) {
	node := admin.NewHandlers(nil, []admin.Handler{
		admin.HandleQuery(admin.CriticalQueues, func(context.Context, admin.None) (admin.Critical, error) {
			return admin.Critical{Counted: true, Queues: make([]admin.QueueName, 2), Types: []string{"classic", "quorum"}}, nil
		}),
	})
	v, err := Critical(t.Context(), node, admin.CriticalQueues)
	if err != nil || v.Endangered[0].Type != "classic" || v.Endangered[1].Type != "rabbit_quorum_queue" {
		t.Errorf("%+v, %v", v, err)
	}
}

func TestWhoServesBetter(t *testing.T) {
	type refusals = []admin.Refusal
	login, full, disk := admin.Refusal{Kind: admin.RefusalLoginService}, admin.Refusal{Kind: admin.RefusalConnections}, admin.Refusal{Kind: admin.RefusalDisk}
	expired, adoption := admin.Refusal{Kind: admin.RefusalCertificate}, admin.Refusal{Kind: admin.RefusalAdoption, VHost: "/"}
	for i, tc := range []struct {
		other, own refusals
		better     bool
	}{
		{nil, refusals{login}, true}, {nil, refusals{adoption}, true}, {refusals{login}, refusals{login}, false},
		{refusals{login}, refusals{login, adoption}, true}, {refusals{login}, refusals{full}, true}, {refusals{full}, refusals{login}, false},
		{refusals{full}, refusals{expired}, false}, {refusals{disk}, refusals{disk, full}, false},
		{refusals{{Kind: admin.RefusalState}}, refusals{full}, false},
	} {
		if ServesBetter(tc.other, tc.own) != tc.better {
			t.Errorf("case %d: %+v", i, tc)
		}
	}
}
