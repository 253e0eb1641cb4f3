package metrics

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/history"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

// node answers with fixed facts. It knows the users "monitor" and "other", whose passwords are their names.
func node() admin.Node {
	counts := make([]uint64, info.NumOperations)
	counts[info.Published], counts[info.Dropped], counts[info.Acked], counts[info.Enqueued] = 10, 3, 4, 7
	messages := info.Messages{Counts: counts}
	churn := make([]uint64, info.NumOperations)
	churn[info.ConnectionCreated] = 9
	clients := admin.NodeClients{
		Connections: []info.Connection{{PID: info.PID{Node: "n", ID: 1}, Received: 100}, {PID: info.PID{Node: "n", ID: 2}, Received: 11}},
		Channels:    []info.Channel{{PID: info.PID{Node: "n", ID: 1, Serial: 1}, Consumers: 2, MessageStats: messages}},
	}
	queues := []info.Queue{
		{Name: "a", VHost: "v", Mirrored: true, CopiesWanted: 2, Figures: info.Figures{Known: true, MirrorLag: 7, MirrorWindow: 0.5, Messages: 5, MessagesReady: 3, MessagesUnacknowledged: 2}},
		{Name: "b\"", VHost: "v", Figures: info.Figures{Known: true, MessageStats: messages, Messages: 7, MessagesReady: 7}},
	}
	return admin.NewHandlers(nil, []admin.Handler{
		admin.HandleQuery(admin.Activity, func(context.Context, admin.ActivityQuery) (admin.NodeActivity, error) {
			return admin.NodeActivity{
				Events:    []admin.EventCount{{Counter: history.Counter{Name: "promotions", Reason: "failure"}, Count: 3}, {Counter: history.MessagesLost}, {Counter: history.Counter{Name: "lossy_promotions"}}, {Counter: history.Counter{Name: "mirrors_dropped", Reason: "slow"}}},
				ClusterID: "id", ClusterName: "name", Churn: info.Messages{Counts: churn}, Masters: 2,
				Total: messages, Sockets: info.SocketCounts{Received: 500}, Discards: info.Discards{Rejected: 6},
				QueueTypes: []info.QueueTraffic{{Protocol: "amqp091", Type: "classic", Messages: messages}, {Protocol: "amqp091", Type: "quorum"}},
				Protocols:  []info.ProtocolTraffic{{Protocol: "amqp091", Messages: messages}},
				Streams:    []info.QueueTraffic{{Type: "stream", VHost: "v", Name: "caf\xe9", Messages: messages}},
				Traffic:    []info.Traffic{{VHost: "v", Messages: messages}, {VHost: "v", OfExchange: true, Exchange: "x", Messages: messages}},
			}, nil
		}),
		admin.HandleQuery(admin.Status, func(context.Context, admin.None) (admin.NodeStatus, error) {
			return admin.NodeStatus{DiskFilling: &admin.DiskForecast{}, Name: "n", Connections: 2, AlarmResources: []string{"memory"},
				Kept:       &admin.Kept{RemovedMessages: 3},
				MemoryPlan: &admin.MemoryPlan{Pools: []admin.MemoryPool{{Name: "incoming", Used: 1, Limit: 2}}}}, nil
		}),
		admin.HandleList(admin.ListPortReadiness, func(context.Context, admin.None) ([]admin.PortReadiness, error) { return nil, nil }),
		admin.HandleList(admin.Refusals, func(context.Context, admin.None) ([]admin.Refusal, error) { return nil, nil }),
		admin.HandleList(admin.LoginFaults, func(context.Context, admin.None) ([]admin.LoginFault, error) { return make([]admin.LoginFault, 1), nil }),
		admin.HandleQuery(admin.ClusterStatus, func(context.Context, admin.None) (admin.Cluster, error) {
			return admin.Cluster{Node: "n", Nodes: []info.Node{{Name: "n", Leader: true}}}, nil
		}),
		admin.HandleRows(admin.ClientsOfNode, func(_ context.Context, _ admin.None, row func(admin.NodeClients) error) error {
			return row(clients)
		}),
		admin.HandleList(admin.ShovelsOfNode, func(context.Context, admin.None) ([]info.Shovel, error) {
			return []info.Shovel{{Name: "s", VHost: "v", State: "blocked", Messages: 8}}, nil
		}),
		admin.HandleList(admin.ListLocalAdoptions, func(context.Context, admin.None) ([]admin.LocalAdoptionStatus, error) {
			return []admin.LocalAdoptionStatus{{Adoption: info.Adoption{VHost: "v", Phase: "copying", Left: 9}, Mover: true}}, nil
		}),
		admin.HandleList(admin.Certificates, func(context.Context, admin.None) ([]admin.Certificate, error) {
			return []admin.Certificate{{File: "chain", NotAfter: time.Unix(9, 0)}, {File: "chain", NotAfter: time.Unix(5, 0)}}, nil
		}),
		admin.HandleList(admin.ListExchanges, func(context.Context, admin.ObjectName) ([]info.Exchange, error) {
			return []info.Exchange{{Name: "x", Type: "topic"}}, nil
		}),
		admin.HandleList(admin.ListBindings, func(context.Context, admin.BindingFilter) ([]info.Binding, error) {
			return []info.Binding{{Source: "x"}, {Source: "x"}, {}}, nil
		}),
		admin.HandleList(admin.Logins, func(context.Context, admin.Switch) ([]admin.LoginCount, error) {
			return []admin.LoginCount{{Protocol: "amqp091", Failed: 1, Succeeded: 2}}, nil
		}),
		admin.HandleList(admin.ListVHosts, func(context.Context, admin.ObjectName) ([]info.VHost, error) {
			return []info.VHost{{Name: "v", Quota: &info.Quota{}}, {Name: "w"}}, nil
		}),
		admin.HandleRows(admin.ListQueues, func(_ context.Context, q admin.QueueQuery, row func(info.Queue) error) error {
			if q.VHost != "v" || !q.Local || !q.Figures {
				return nil
			}
			for _, one := range queues {
				if err := row(one); err != nil {
					return err
				}
			}
			return admin.Errorf(admin.CodeTimeout, "some queues did not answer")
		}),
		admin.HandleQuery(admin.LogIn, func(_ context.Context, l admin.Login) (info.User, error) {
			if l.Password != l.Name {
				return info.User{}, admin.Errorf(admin.CodeDenied, "no")
			}
			return info.User{Name: l.Name, Tags: map[string]info.Tags{"monitor": {"monitoring"}, "other": {"management"}}[l.Name]}, nil
		}),
	})
}

func get(t *testing.T, change func(*config.Prometheus), path, user string) (int, string) {
	t.Helper()
	cfg := config.Default().Prometheus
	if change != nil {
		change(&cfg)
	}
	r := httptest.NewRequest("GET", path, nil)
	if user != "" {
		r.SetBasicAuth(user, user)
	}
	w := httptest.NewRecorder()
	New(cfg, node(), NodeInfo{Node: "n", Version: "3.13.7", ProductVersion: "1"}, slog.New(slog.DiscardHandler)).ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

func TestMetrics(t *testing.T) {
	perObject := func(c *config.Prometheus) { c.PerObject = true }
	for _, c := range []struct {
		path   string
		change func(*config.Prometheus)
		want   []string // lines
		not    string
	}{
		{"/metrics", nil, []string{
			`rabbitmq_identity_info{rabbitmq_cluster="name",rabbitmq_cluster_permanent_id="id",rabbitmq_endpoint="aggregated",rabbitmq_node="n"} 1`,
			"rabbitmq_queue_messages_ready 10", "rabbitmq_connections_opened_total 9", "rabbitmq_connection_incoming_bytes_total 500", "rabbitmq_queues 2",
			"warren_queue_messages_rejected_total 6", "warren_exchange_messages_unroutable_dropped_total 3", "rabbitmq_channel_messages_acked_total 4",
			"rabbitmq_alarms_memory_used_watermark 1", "rabbitmq_alarms_free_disk_space_watermark 0", "warren_queues_at_risk 1", "warren_queues_short_of_copies 1", "warren_mirror_window_ratio 0.5", "warren_mirror_lag_operations 7",
			`warren_promotions_total{reason="failure"} 3`, "warren_messages_lost_total 0", "warren_queues_mirrored 1", "warren_metadata_leader 1",
			`rabbitmq_global_messages_received_total{protocol="amqp091"} 10`, `rabbitmq_global_messages_routed_total{protocol="amqp091"} 7`,
			`rabbitmq_global_messages_acknowledged_total{protocol="amqp091",queue_type="rabbit_classic_queue"} 4`,
			`rabbitmq_auth_attempts_total{protocol="amqp091"} 3`, "# TYPE rabbitmq_queue_messages gauge", "# TYPE rabbitmq_connections_opened_total counter",
		}, `queue="a"`},
		{"/metrics/per-object", nil, []string{
			`rabbitmq_queue_messages{queue="a",vhost="v"} 5`, `rabbitmq_queue_messages{queue="b\"",vhost="v"} 7`,
			`rabbitmq_connection_incoming_bytes_total{channel="<n.0.1.0>"} 100`, `rabbitmq_channel_messages_published_total{vhost="v"} 10`,
		}, ""},
		{"/metrics/per-object", nil, []string{
			`rabbitmq_channel_messages_acked_total{queue="b\"",vhost="v"} 4`, "rabbitmq_channel_messages_acked_total{queue=\"caf\ufffdE9\",vhost=\"v\"} 4",
			`rabbitmq_queue_messages_published_total{queue="b\"",queue_vhost="v",vhost="v"} 10`, `warren_certificate_expiry_timestamp_seconds{file="chain"} 5`,
			`rabbitmq_global_messages_acknowledged_total{protocol="amqp091",queue_type="rabbit_quorum_queue"} 0`,
		}, `acked_total{vhost`},
		{"/metrics/detailed?family=exchange_bindings&vhost=w", nil, []string{`rabbitmq_cluster_exchange_bindings{exchange="x",type="topic",vhost="w"} 2`}, `"v"`},
		{"/metrics", perObject, []string{`rabbitmq_queue_messages{queue="a",vhost="v"} 5`}, ""},
		{"/metrics/detailed", nil, []string{
			`rabbitmq_identity_info{rabbitmq_cluster="name",rabbitmq_cluster_permanent_id="id",rabbitmq_endpoint="detailed",rabbitmq_node="n"} 1`,
		}, "messages"},
		{"/metrics/detailed?family=queue_coarse_metrics&family=queue_mirrors", nil, []string{
			`rabbitmq_detailed_queue_messages{queue="a",vhost="v"} 5`, `warren_queues_mirrored{queue="a",vhost="v"} 1`,
		}, "connection"},
		{"/metrics/detailed?family=queue_coarse_metrics&vhost=w", nil, nil, "queue_messages"},
	} {
		code, text := get(t, c.change, c.path, "")
		for _, line := range c.want {
			if !strings.Contains("\n"+text, "\n"+line+"\n") {
				t.Errorf("%s lacks %s:\n%s", c.path, line, text)
			}
		}
		if code != http.StatusOK || c.not != "" && strings.Contains(text, c.not) {
			t.Errorf("%s: %d, %s:\n%s", c.path, code, c.not, text)
		}
	}
}

// A leader whose disk has just failed does not run, and has counted its own queues already.
func TestOwnQueuesAreNoOrphans(t *testing.T) {
	c := collector{ctx: t.Context(), node: admin.NewHandlers(nil, []admin.Handler{
		admin.HandleList(admin.ListQueues, func(context.Context, admin.QueueQuery) ([]info.Queue, error) {
			return []info.Queue{{Name: "own", Node: "n"}, {Name: "orphan", Node: "other"}}, nil
		}),
	})}
	f := figures{cluster: admin.Cluster{Node: "n", Nodes: []info.Node{{Name: "n", Leader: true, Status: "down"}}}}
	if orphans, err := c.orphans(&f, "v"); err != nil || len(orphans) != 1 || orphans[0].Name != "orphan" {
		t.Errorf("the orphans are %v: %v", orphans, err)
	}
}

// A node without clients and queues answers whole.
func TestNothingToCount(t *testing.T) {
	for _, path := range []string{"/metrics", "/metrics/per-object", "/metrics/detailed?family=queue_metrics&family=channel_metrics"} {
		r, w := httptest.NewRequest("GET", path, nil), httptest.NewRecorder()
		empty := admin.NewHandlers(nil, withoutFaults(), []admin.Handler{
			admin.HandleQuery(admin.Activity, func(context.Context, admin.ActivityQuery) (a admin.NodeActivity, _ error) { return a, nil }),
			admin.HandleQuery(admin.Status, func(context.Context, admin.None) (s admin.NodeStatus, _ error) { return s, nil }),
			admin.HandleQuery(admin.ClusterStatus, func(context.Context, admin.None) (c admin.Cluster, _ error) { return c, nil }),
			admin.HandleList(admin.ClientsOfNode, func(context.Context, admin.None) (c []admin.NodeClients, _ error) { return c, nil }),
			admin.HandleList(admin.Logins, func(context.Context, admin.Switch) ([]admin.LoginCount, error) { return nil, nil }),
			admin.HandleList(admin.ListVHosts, func(context.Context, admin.ObjectName) ([]info.VHost, error) { return nil, nil }),
		})
		var log strings.Builder
		New(config.Default().Prometheus, empty, NodeInfo{Node: "n"}, slog.New(slog.NewTextHandler(&log, nil))).ServeHTTP(w, r)
		if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), "\nrabbitmq_identity_info{") || log.Len() > 0 {
			t.Errorf("%s: %d %s%s", path, w.Code, w.Body, log.String())
		}
	}
}

// The panels of RabbitMQ's dashboard and the rules that people use read these.
func TestDashboardsFindTheirMetrics(t *testing.T) {
	_, text := get(t, nil, "/metrics", "")
	names, err := os.ReadFile("testdata/dashboards.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range strings.Fields(string(names)) {
		if !regexp.MustCompile(`(?m)^rabbitmq_` + name + `[ {]`).MatchString(text) {
			t.Errorf("no rabbitmq_%s", name)
		}
	}
}

func TestAuthentication(t *testing.T) {
	on := func(c *config.Prometheus) { c.Authentication = true }
	for user, want := range map[string]int{"": 401, "other": 401, "monitor": 200} {
		if code, _ := get(t, on, "/metrics", user); code != want {
			t.Errorf("user %q: %d", user, code)
		}
	}
	if code, _ := get(t, func(c *config.Prometheus) { c.Path = "/elsewhere" }, "/metrics", ""); code != 404 {
		t.Errorf("another path: %d", code)
	}
}

// What packaging/prometheus asks for exists.
func TestPackagedRulesFindTheirMetrics(t *testing.T) {
	w := httptest.NewRecorder()
	New(config.Default().Prometheus, everything{node()}, NodeInfo{}, slog.New(slog.DiscardHandler)).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	text := w.Body.String()
	files, err := filepath.Glob("../../../packaging/prometheus/*")
	if err != nil || len(files) != 2 {
		t.Fatalf("files: %v, %v", files, err)
	}
	for _, file := range files {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		names := regexp.MustCompile(`\b(warren|rabbitmq)_[a-z_]+`).FindAllString(string(content), -1)
		if len(names) == 0 {
			t.Errorf("%s names no metrics", file)
		}
		for _, name := range names {
			if !regexp.MustCompile(`(?m)^` + name + `[ {]|[{,]` + name + `="`).MatchString(text) { // a metric or a label
				t.Errorf("%s asks for %s, which does not exist", file, name)
			}
		}
	}
}

// withoutFaults answers for a node at whose ports, login services and certificates there is nothing to report.
func withoutFaults() []admin.Handler {
	return []admin.Handler{
		noRows(admin.ListPortReadiness), noRows(admin.Refusals), noRows(admin.LoginFaults), noRows(admin.Certificates),
	}
}

func noRows[R any](list admin.List[admin.None, R]) admin.Handler {
	return admin.HandleList(list, func(context.Context, admin.None) ([]R, error) { return nil, nil })
}
