//go:build ci

package integration

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// A node whose directories are moved away says so, answers those who only read, and goes on when they are back. After
// stop_app it passes no check that it cannot answer, and start_app makes no new data directory.
func TestNodeWithoutItsDirectories(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	_, data, _ := strings.Cut(c.Ctl(1, "status"), "Node data directory: ")
	data, _, _ = strings.Cut(data, "\n")
	move := func(from, to string) {
		t.Helper()
		if err := os.Rename(from, to); err != nil {
			t.Fatal(err)
		}
	}
	for _, part := range []string{"raft", "queues"} {
		dir := filepath.Join(data, part)
		move(dir, dir+".away")
		if kinds, _ := diagnose(t, c, 1); !slices.Contains(kinds, "disk_unwritable") && !slices.Contains(kinds, "node_paused") {
			t.Errorf("without %s, the doctor finds %v", part, kinds)
		}
		if code, text := harness.HTTPAPI(t, c, 1, "GET", "health/checks/is-in-service", ""); code != 503 {
			t.Errorf("without %s, is-in-service answers %d %s", part, code, text)
		}
		if status := c.Ctl(1, "status"); strings.Contains(status, "Free disk space: unknown") != (part == "queues") {
			t.Errorf("without %s, the status is:\n%s", part, status)
		}
		move(dir+".away", dir)
		cluster.Eventually(t, harness.Hang, "the node is in service", func() bool {
			code, _ := harness.HTTPAPI(t, c, 1, "GET", "health/checks/is-in-service", "")
			return code == 200
		})
	}

	c.Ctl(1, "stop_app")
	for _, check := range []string{"alarms", "check_alarms", "check_local_alarms", "check_port_connectivity"} {
		harness.RefusedWith(t, c.Tool("rabbitmq-diagnostics", 1, check), 64, "start_app")
	}
	if status := c.Ctl(1, "cluster_status"); !strings.Contains(status, "Unknown on node "+c.Name(1)) {
		t.Errorf("after stop_app, the alarms seem known:\n%s", status)
	}
	move(data, data+".away")
	if r := c.Tool("rabbitmqctl", 1, "start_app", "--timeout", "2"); r.Code == 0 {
		t.Error("start_app succeeds without the data directory")
	}
	if _, err := os.Stat(data); err == nil {
		t.Error("the data directory was created anew")
	}
}
