//go:build compare

package compare

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// prometheus is a server that scrapes a cluster and has the packaged rules.
type prometheus struct {
	t    *testing.T
	base string
}

func startPrometheus(t *testing.T, c *cluster.Cluster) prometheus {
	t.Helper()
	rules, err := filepath.Abs("../../packaging/prometheus/warren.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	var targets []string
	for i := 1; i <= c.Nodes; i++ {
		targets = append(targets, "'"+strings.TrimPrefix(c.MetricsAddress(i), "http://")+"'")
	}
	dir := t.TempDir()
	config := fmt.Sprintf("global: {scrape_interval: 1s, evaluation_interval: 1s}\nrule_files: ['%s']\nscrape_configs:\n- job_name: warren\n  static_configs: [{targets: [%s], labels: {namespace: mq}}]\n",
		rules, strings.Join(targets, ", "))
	if err := os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := ln.Addr().String()
	_ = ln.Close()
	run := exec.CommandContext(t.Context(), "prometheus", "--config.file="+filepath.Join(dir, "prometheus.yml"), "--storage.tsdb.path="+filepath.Join(dir, "data"),
		"--web.listen-address="+address)
	if err := run.Start(); err != nil {
		t.Fatalf("start Prometheus (Debian's package prometheus): %v", err)
	}
	t.Cleanup(func() { _ = run.Process.Kill(); _ = run.Wait() })
	return prometheus{t, "http://" + address}
}

// get reads a path of the server's API into data; false: it does not answer yet.
func (p prometheus) get(path string, data any) bool {
	answer, err := http.Get(p.base + path)
	if err != nil {
		return false
	}
	defer answer.Body.Close()
	var text struct {
		Status, Error string
		Data          json.RawMessage
	}
	if err := json.NewDecoder(answer.Body).Decode(&text); err != nil {
		return false
	}
	if text.Status != "success" {
		p.t.Errorf("%s: %s", path, text.Error)
		return false
	}
	return json.Unmarshal(text.Data, data) == nil
}

func (p prometheus) query(expression string) (series int) {
	var data struct{ Result []json.RawMessage }
	p.get("/api/v1/query?query="+url.QueryEscape(expression), &data)
	return len(data.Result)
}

// A Prometheus server scrapes all nodes, evaluates the packaged alerts and the dashboard's expressions, and finds a series for every metric
// that they name. A healthy cluster raises no alert; a node that fails raises one.
func TestPrometheus(t *testing.T) {
	c, old := cluster.Start(t, 3), cluster.Start(t, 1)
	// Shovels and adoptions have series only while there is one.
	c.Ctl(1, "set_parameter", "shovel", "s", `{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://","dest-queue":"b"}`)
	old.Ctl(1, "add_vhost", "adopted")
	old.Ctl(1, "set_permissions", "-p", "adopted", "guest", ".*", ".*", ".*")
	c.Ctl(1, "adopt", "start", old.URI(1), "--management", old.HTTPAddress(1), "--vhost", "adopted")
	cluster.Eventually(t, harness.Hang, "the shovel runs", func() bool { return strings.Contains(c.Ctl(1, "shovel_status"), "running") })
	p := startPrometheus(t, c)
	cluster.Eventually(t, harness.Hang, "the adoption is scraped", func() bool { return p.query("warren_adoption_failing") == 1 })
	cluster.Eventually(t, harness.Hang, "all nodes are scraped twice", func() bool { return p.query(`count_over_time(up[10m]) >= 2 and up == 1`) == 3 })
	cluster.Eventually(t, harness.Hang, "only the missing backup is noticed", func() bool { return p.query("ALERTS") == 1 })
	var rules struct {
		Groups []struct {
			Rules []struct{ Name, Type, Query, Health, LastError, State string }
		}
	}
	cluster.Eventually(t, harness.Hang, "all rules were evaluated", func() bool {
		if !p.get("/api/v1/rules", &rules) || len(rules.Groups) == 0 {
			return false
		}
		for _, r := range rules.Groups[0].Rules {
			if r.Health == "unknown" {
				return false
			}
		}
		return true
	})
	expressions := dashboardExpressions(t)
	for _, e := range expressions {
		if p.query(e) == 0 || p.query(strings.ReplaceAll(e, `"local"`, `"other"`)) > 0 {
			t.Errorf("the dashboard's %s has no series, or has them for another cluster", e)
		}
	}
	for _, r := range rules.Groups[0].Rules {
		quiet := r.Type == "recording" || r.State == "inactive" || r.Name == "WarrenNoBackup" // which waits for a day
		if r.Health != "ok" || !quiet {
			t.Errorf("%s is %s, %s on a healthy cluster: %s", r.Name, r.Health, r.State, r.LastError)
		}
		expressions = append(expressions, r.Query)
	}
	for _, e := range expressions {
		p.query(e) // which says if it is not valid
		for _, name := range regexp.MustCompile(`\b(warren|rabbitmq)_[a-z_]+`).FindAllString(e, -1) {
			isLabel := strings.HasPrefix(name, "rabbitmq_cluster") || name == "rabbitmq_node" || name == "rabbitmq_endpoint"
			if !isLabel && name != "warren_certificate_expiry_timestamp_seconds" && p.query(name) == 0 { // these nodes have no certificate
				t.Errorf("%s: there is no %s", e, name)
			}
		}
	}
	p.fillsRabbitMQsDashboards(c)
	c.Kill(3)
	cluster.Eventually(t, harness.Hang, "the alert about the node is pending", func() bool { return p.query(`ALERTS{alertname="WarrenNodeDown"}`) == 1 })
}

func dashboardExpressions(t *testing.T) (all []string) {
	text, err := os.ReadFile("../../packaging/prometheus/mirrors.dashboard.json")
	if err != nil {
		t.Fatal(err)
	}
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal(text, &dashboard); err != nil {
		t.Fatal(err)
	}
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			all = append(all, strings.NewReplacer("$__rate_interval", "1m", "$cluster", "local").Replace(target.Expr))
		}
	}
	return all
}

// fillsRabbitMQsDashboards: every metric of RabbitMQ's overview dashboards and of common alerts has a series for each node, when it is
// joined with the node's identity as their panels do it. So have the pairs that panels combine.
func (p prometheus) fillsRabbitMQsDashboards(c *cluster.Cluster) {
	names, err := os.ReadFile("../../ctl/monitor/metrics/testdata/dashboards.txt")
	if err != nil {
		p.t.Fatal(err)
	}
	all := []string{
		"rabbitmq_resident_memory_limit_bytes - rabbitmq_process_resident_memory_bytes", "rabbitmq_process_max_fds - rabbitmq_process_open_fds",
		"rabbitmq_global_messages_received_confirm_total - rabbitmq_global_messages_confirmed_total",
		"rabbitmq_global_messages_delivered_consume_auto_ack_total + rabbitmq_global_messages_delivered_consume_manual_ack_total",
		"rabbitmq_erlang_uptime_seconds * on(instance, job) group_left(rabbitmq_version) rabbitmq_build_info",
		"rabbitmq_process_max_tcp_sockets - rabbitmq_process_open_tcp_sockets", "rabbitmq_channels - rabbitmq_channel_consumers",
		"rabbitmq_channel_messages_delivered_total + rabbitmq_channel_messages_delivered_ack_total",
		"rabbitmq_message_size_bytes_sum / rabbitmq_message_size_bytes_count",
	}
	for _, bound := range strings.Fields("100 1000 10000 100000 1000000 10000000 50000000 100000000 +Inf") {
		all = append(all, `increase(rabbitmq_message_size_bytes_bucket{le="`+bound+`"}[1m])`)
	}
	for _, name := range strings.Fields(string(names)) {
		name = "rabbitmq_" + name
		if strings.HasSuffix(name, "_total") {
			name = "rate(" + name + "[1m])"
		}
		all = append(all, name)
	}
	const identity = `rabbitmq_identity_info{namespace="mq", rabbitmq_cluster="local", rabbitmq_endpoint="aggregated"}`
	for _, e := range all {
		if n := p.query("sum by (rabbitmq_node) ((" + e + ") * on(instance, job) group_left(rabbitmq_node) " + identity + ")"); n != c.Nodes {
			p.t.Errorf("%s has series of %d nodes", e, n)
		}
	}
	p.t.Logf("%d expressions in the form of RabbitMQ's dashboards", len(all))
}
