package integration

import (
	"archive/tar"
	"compress/gzip"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/integration/cluster"
	"warren/integration/harness"
)

func diagnose(t *testing.T, c *cluster.Cluster, i int, args ...string) (kinds []string, status int) {
	t.Helper()
	r := c.Tool("warren", i, append([]string{"doctor", "--formatter", "json"}, args...)...)
	var d admin.Diagnosis
	if err := json.Unmarshal([]byte(r.Stdout), &d); err != nil || d.Healthy != (r.Code == 0) {
		t.Fatalf("doctor: %v: %+v", err, r)
	}
	for _, f := range d.Findings {
		if f.Cause == "" || f.Remedy == "" || f.Command == "" {
			t.Errorf("a finding lacks its cause or cure: %+v", f)
		}
		kinds = append(kinds, f.Kind)
	}
	return kinds, r.Code
}

// readBundle returns the files of an archive by name.
func readBundle(t *testing.T, file string) map[string]string {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	unzipped, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for archive := tar.NewReader(unzipped); ; {
		header, err := archive.Next()
		if err == io.EOF {
			return files
		} else if err != nil {
			t.Fatal(err)
		}
		content, err := io.ReadAll(archive)
		if err != nil {
			t.Fatal(err)
		}
		files[strings.TrimPrefix(header.Name, "warren-bundle/")] = string(content)
	}
}

func withOneNodeDown(t *testing.T, c *cluster.Cluster) {
	const majority = "the cluster would be without its majority"
	harness.RefusedWith(t, c.Tool("rabbitmq-upgrade", 2, "await_online_synchronized_mirror", "-t", "1"), 69, majority)
	harness.RefusedWith(t, c.Tool("rabbitmq-queues", 2, "check_if_node_is_quorum_critical"), 69, majority)
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 1, "retire_nodes", c.Name(2)), 69, majority)
	if status, text := harness.HTTPAPI(t, c, 2, "GET", "health/checks/node-is-quorum-critical", ""); status != 503 || !strings.Contains(text, majority) {
		t.Errorf("the health check answers %d %s", status, text)
	}
	for user, sees := range map[string]bool{"guest": true, "visitor": false} {
		address := strings.Replace(c.HTTPAddress(2), "//", "//"+user+":"+user+"@", 1) + "/api/health/checks/node-is-quorum-critical"
		answer, err := http.Get(address)
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(answer.Body)
		answer.Body.Close()
		if err != nil || answer.StatusCode != 503 || strings.Contains(string(text), `"name":"votes"`) != sees {
			t.Errorf("the health check answers %s with %d %s: %v", user, answer.StatusCode, text, err)
		}
	}
	harness.RefusedWith(t, c.Tool("rabbitmq-queues", 1, "shrink", c.Name(2)), 69, "unchanged for 1 of the queues")
	if _, text := harness.HTTPAPI(t, c, 1, "GET", "what-if/stop/"+c.Name(2), ""); !strings.Contains(text, `"no_majority":true`) {
		t.Errorf("what-if answers %s", text)
	}
	if text := c.Ctl(1, "why", "orders"); !strings.Contains(text, "is stopped by an operator: the cluster loses its majority") {
		t.Errorf("why answers\n%s", text)
	}
	if r := c.Tool("rabbitmq-upgrade", 1, "drain"); r.Code != 0 || !strings.Contains(r.Stderr, majority) {
		t.Errorf("drain: %+v", r)
	}
	if r := c.Tool("rabbitmq-upgrade", 1, "revive"); r.Code != 0 {
		t.Errorf("revive: %+v", r)
	}
	file := filepath.Join(t.TempDir(), "bundle.tar.gz")
	if kinds, status := diagnose(t, c, 1, "--bundle", file); status != 69 || kinds[0] != "node_down" || !slices.Contains(kinds, "majority_endangered") {
		t.Errorf("the doctor exits with %d and finds %v", status, kinds)
	}
	files := readBundle(t, file)
	for _, name := range []string{"status.json", "configuration.txt", "log.txt", "goroutines.txt", "heap.pprof", "cpu.pprof"} {
		if files["nodes/"+c.Name(1)+"/"+name] == "" || files["nodes/"+c.Name(2)+"/"+name] == "" {
			t.Errorf("the bundle lacks %s", name)
		}
	}
	if !strings.Contains(files["missing.txt"], c.Name(3)) {
		t.Errorf("the bundle says that it lacks %q", files["missing.txt"])
	}
}

func toolsOfAPausedNode(t *testing.T, c *cluster.Cluster) {
	var status struct {
		Running []string `json:"running_nodes"`
	}
	if err := json.Unmarshal([]byte(c.Ctl(1, "cluster_status", "--formatter", "json")), &status); err != nil || len(status.Running) != 1 {
		t.Errorf("the running nodes are %v: %v", status.Running, err)
	}
	for _, line := range []string{"report", "list_queues", "list_users", "list_connections", "why orders", "list_policies", "salvage"} {
		if r := c.Tool("rabbitmqctl", 1, strings.Fields(line)...); r.Code != 0 || !strings.Contains(r.Stderr, "has no majority") {
			t.Errorf("%s: %+v", line, r)
		}
	}
	if got := c.Ctl(1, "-s", "list_queues", "name", "state", "messages"); got != "orders\tunknown\t\nvotes\tunknown\t\n" {
		t.Errorf("the queue is listed as %q", got)
	}
	if got := c.Ctl(1, "-s", "list_queues", "--online", "name"); got != "" {
		t.Errorf("queues of unknown state are listed as online: %q", got)
	}
	harness.RefusedWith(t, c.Tool("rabbitmq-diagnostics", 1, "check_alarms"), 69, "is unknown")
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 1, "add_vhost", "new"), 69, "is paused")
	if kinds, status := diagnose(t, c, 1); status != 69 || kinds[0] != "no_majority" {
		t.Errorf("the doctor exits with %d and finds %v", status, kinds)
	}
	if kinds, status := diagnose(t, c, 2); status != 69 || kinds[0] != "node_unavailable" {
		t.Errorf("asked about a dead node, the doctor exits with %d and finds %v", status, kinds)
	}
}

func routesOfAPausedNode(t *testing.T, c *cluster.Cluster) {
	for path, want := range map[string]string{
		"nodes?columns=running": `[{"running":true},{"running":false},{"running":false}]`,
		"queues/%2F/orders?columns=state,messages,message_bytes_ready": `{"state":"unknown"}`,
		"overview?columns=warren_unknown_queues":                       `{"warren_unknown_queues":2}`,
		"freshness?columns=stale,unreachable_nodes":                    `{"stale":true,"unreachable_nodes":["` + c.Name(2) + `"]}`,
		"vhosts/%2F?columns=cluster_state":                             `{"cluster_state":{"` + c.Name(1) + `":"stopped","` + c.Name(2) + `":"nodedown","` + c.Name(3) + `":"nodedown"}}`,
		"findings?columns=healthy":                                     `{"healthy":false}`,
	} {
		if _, got := harness.HTTPAPI(t, c, 1, "GET", path, ""); got != want {
			t.Errorf("%s answers %s, want %s", path, got, want)
		}
	}
	for _, path := range []string{"health/checks/alarms", "healthchecks/node", "health/checks/node-is-mirror-sync-critical"} {
		if status, text := harness.HTTPAPI(t, c, 1, "GET", path, ""); status != 503 {
			t.Errorf("%s answers %d %s", path, status, text)
		}
	}
	answer, err := http.Get(strings.Replace(c.HTTPAddress(1), "//", "//guest:guest@", 1) + "/api/vhosts")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if answer.Header.Get("Warren-Knowledge-Age") == "" {
		t.Errorf("no header says how old the answer is: %v", answer.Header)
	}
	metrics := harness.Fetch(t, http.DefaultClient, c.MetricsAddress(1)+"/metrics")
	for _, line := range []string{"warren_metadata_stale 1", "warren_cluster_nodes_running 1", "warren_cluster_nodes_unreachable 1", "warren_queues_unmeasured 2"} {
		if !strings.Contains(metrics, "\n"+line+"\n") {
			t.Errorf("the metrics lack %q", line)
		}
	}
}

// retire_nodes returns when the successors of a quorum queue's followers have the backlog.
func TestRetireQuorumMembers(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 4)
	harness.HTTPAPI(t, c, 1, "PUT", "queues/%2F/orders", `{"durable":true,"arguments":{"x-queue-type":"quorum"}}`)
	harness.PublishBodies(t, c, 1, "orders", 1, 100, 10_000)
	c.Ctl(1, "set_sync_throughput", "500KB")
	follower := 2
	if !strings.Contains(harness.QueueColumns(c, 1, "orders", "members")[0], c.Name(follower)) {
		follower = 3
	}
	c.Ctl(1, "retire_nodes", c.Name(follower))
	if got := harness.QueueColumns(c, 1, "orders", "synchronised_copies", "members"); got[0] != "3" || strings.Contains(got[1], c.Name(follower)) {
		t.Errorf("after the retirement, the complete copies and the members are %v", got)
	}
}
