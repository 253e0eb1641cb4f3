package health

import (
	"context"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// The peer falls silent just before the check, so the node does not count it as silent yet.
func TestAlarmsOfAPeerThatDidNotAnswerAreUnknown(t *testing.T) {
	node := admin.NewHandlers(nil, []admin.Handler{
		admin.HandleQuery(admin.ClusterStatus, func(context.Context, admin.None) (admin.Cluster, error) { return admin.Cluster{}, nil }),
		admin.HandleList(admin.ShortOfDescriptors, func(context.Context, admin.ObjectName) ([]admin.DescriptorShortage, error) {
			return []admin.DescriptorShortage{{Name: "b", Silent: true}, {Name: "c"}}, nil
		}),
	})
	alarms, k, err := Alarms(t.Context(), node, "")
	if err != nil || len(alarms) != 1 || alarms[0].Node != "c" || len(k.Unreachable) != 1 || k.Unreachable[0].Node != "b" {
		t.Errorf("%+v, %+v, %v", alarms, k, err)
	}
}

func TestAlarmOfANodeThatIsDownIsMarkedAsOld(t *testing.T) {
	node := admin.NewHandlers(nil, []admin.Handler{
		admin.HandleList(admin.ShortOfDescriptors, func(context.Context, admin.ObjectName) ([]admin.DescriptorShortage, error) { return nil, nil }),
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
		admin.HandleQuery(admin.CriticalQueues, func(context.Context, admin.None) (admin.CriticalReport, error) {
			return admin.CriticalReport{Queues: make([]admin.QueueName, 2), Types: []string{"classic", "quorum"}}, nil
		}),
	})
	v, err := CheckStop(t.Context(), node, admin.CriticalQueues)
	if err != nil || v.CriticalQueues[0].Type != "classic" || v.CriticalQueues[1].Type != "rabbit_quorum_queue" {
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
