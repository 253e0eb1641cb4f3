package metrics

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

// nodeWith returns a node of a cluster in which "leader" and "follower" run and "dead" does not.
func nodeWith(self string, queues []info.Queue) admin.Node {
	nodes := []info.Node{{Name: "leader", Status: "running", Leader: true}, {Name: "follower", Status: "running"}, {Name: "dead", Status: "down"}}
	return admin.NewHandlers(nil, withoutFaults(), []admin.Handler{
		admin.HandleQuery(admin.Activity, func(context.Context, admin.ActivityQuery) (a admin.NodeActivity, _ error) { return a, nil }),
		admin.HandleQuery(admin.Status, func(context.Context, admin.None) (admin.NodeStatus, error) { return admin.NodeStatus{Name: self}, nil }),
		admin.HandleQuery(admin.ClusterStatus, func(context.Context, admin.None) (admin.Cluster, error) {
			return admin.Cluster{Node: self, Nodes: nodes}, nil
		}),
		admin.HandleList(admin.ClientsOfNode, func(context.Context, admin.None) (c []admin.NodeClients, _ error) { return c, nil }),
		admin.HandleList(admin.Logins, func(context.Context, admin.Switch) ([]admin.LoginCount, error) { return nil, nil }),
		admin.HandleList(admin.ListVHosts, func(context.Context, admin.ObjectName) ([]info.VHost, error) { return []info.VHost{{Name: "v"}}, nil }),
		admin.HandleList(admin.ListQueues, func(_ context.Context, query admin.QueueQuery) (found []info.Queue, _ error) {
			for _, q := range queues {
				q.VHost = "v"
				if (!query.Local || q.Node == self) && (!query.Offline || q.State == "down") {
					found = append(found, q)
				}
			}
			return found, nil
		}),
	})
}

func scrapeOf(self, path string, queues ...info.Queue) string {
	n, w := nodeWith(self, queues), httptest.NewRecorder()
	New(config.Default().Prometheus, n, NodeInfo{Node: self}, slog.New(slog.DiscardHandler)).ServeHTTP(w, httptest.NewRequest("GET", path, nil))
	return w.Body.String()
}

func TestEachQueueThatIsDownIsCountedOnce(t *testing.T) {
	queues := []info.Queue{
		{Name: "orphan", Node: "dead", State: "down", Mirrored: true}, {Name: "waits", Node: "follower", State: "down"},
		{Name: "fine", Node: "leader", State: "running"},
	}
	for _, tc := range []struct{ node, path, line string }{
		{"leader", "/metrics", "warren_queues_down 1"},
		{"leader", "/metrics", "warren_queues_mirrored 0"},
		{"leader", "/metrics/per-object", `warren_queues_down{queue="orphan",vhost="v"} 1`},
		{"follower", "/metrics", "warren_queues_down 1"},
		{"follower", "/metrics/per-object", `warren_queues_down{queue="waits",vhost="v"} 1`},
	} {
		if !strings.Contains(scrapeOf(tc.node, tc.path, queues...), "\n"+tc.line+"\n") {
			t.Errorf("%s of the %s lacks %s", tc.path, tc.node, tc.line)
		}
	}
}

func TestGaugesOfAlertsRiseForTheirCauseAlone(t *testing.T) {
	mirror := []info.PID{{Node: "follower"}}
	for name, tc := range map[string]struct {
		queue info.Queue
		risen string
	}{
		"healthy":            {info.Queue{Mirrored: true, CopiesWanted: 2, InSync: mirror, Confirms: info.ConfirmsReplicated}, ""},
		"one copy is wanted": {info.Queue{CopiesWanted: 1, Confirms: info.ConfirmsOneDisk}, ""},
		"one of three away":  {info.Queue{Mirrored: true, CopiesWanted: 3, InSync: mirror}, "short_of_copies"},
		"no mirror is left":  {info.Queue{Mirrored: true, CopiesWanted: 2, Confirms: info.ConfirmsOneDisk}, "at_risk short_of_copies on_one_disk"},
		"no majority":        {info.Queue{Confirms: info.ConfirmsWaiting}, "not_confirming"},
		"ha-min-in-sync":     {info.Queue{Confirms: info.ConfirmsRefused}, "not_confirming"},
		"down":               {info.Queue{Mirrored: true, CopiesWanted: 2, State: "down"}, "down"},
	} {
		tc.queue.Node = "leader"
		text, risen := scrapeOf("leader", "/metrics", tc.queue), []string{}
		for _, gauge := range []string{"at_risk", "short_of_copies", "on_one_disk", "not_confirming", "down"} {
			if !strings.Contains(text, "\nwarren_queues_"+gauge+" 0\n") {
				risen = append(risen, gauge)
			}
		}
		if got := strings.Join(risen, " "); got != tc.risen {
			t.Errorf("%s: %q have risen, want %q", name, got, tc.risen)
		}
	}
}

func TestGaugesOfBridgesAndAdoptions(t *testing.T) {
	_, text := get(t, nil, "/metrics", "")
	for _, line := range []string{
		`warren_bridge_running{kind="shovel",name="s",upstream="",vhost="v"} 0`, // it is blocked
		`warren_bridge_messages_total{kind="shovel",name="s",upstream="",vhost="v"} 8`,
		`warren_adoption_moving{vhost="v"} 1`, `warren_adoption_messages_left{vhost="v"} 9`, `warren_adoption_failing{vhost="v"} 0`,
	} {
		if !strings.Contains(text, "\n"+line+"\n") {
			t.Errorf("the metrics lack %s", line)
		}
	}
}
