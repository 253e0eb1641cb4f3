//go:build ci

package integration

import (
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestAMQP10ForOperators: the tools show the clients, and a move and a backup keep their messages.
func TestAMQP10ForOperators(t *testing.T) {
	t.Parallel()
	c := cluster.StartConfigured(t, 1, "default_queue_type = quorum")
	if out := c.Ctl(1, "list_amqp10_connections", "--silent"); out != "" {
		t.Errorf("without clients: %q", out)
	}
	client := harness.CourierAt(t, c.Address(1)).Sends("q").Sends("other")
	harness.HasAll(t, c.Ctl(1, "list_connections", "protocol", "container_id"), "{1,0}\tcourier")
	harness.HasAll(t, c.Ctl(1, "list_amqp10_connections", "user", "node"), "guest\t"+c.Name(1))
	harness.HasAll(t, c.Tool("rabbitmq-diagnostics", 1, "check_protocol_listener", "amqp10").Stdout, "is running")
	ask := func(method, url, body string) string {
		r, err := http.NewRequestWithContext(client.Ctx, method, url, strings.NewReader(body))
		client.Did(err)
		r.SetBasicAuth("guest", "guest")
		r.Header.Set("Content-Type", "application/json")
		answer, err := http.DefaultClient.Do(r)
		client.Did(err)
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		client.Did(err)
		return string(text)
	}
	harness.HasAll(t, ask("GET", c.HTTPAddress(1)+"/api/connections", ""), `"protocol":"AMQP 1-0"`, `"container_id":"courier"`)
	harness.HasAll(t, ask("GET", c.MetricsAddress(1)+"/metrics", ""), `warren_protocol_connections{protocol="amqp10"} 1`)
	peeked := c.Tool("rabbitmq-queues", 1, "peek", "q", "1").Stdout
	harness.HasAll(t, peeked, "message_id")
	if strings.Contains(peeked, "x-amqp-1.0") {
		t.Errorf("peek shows the kept sections:\n%s", peeked)
	}
	harness.HasAll(t, ask("POST", c.HTTPAddress(1)+"/api/queues/%2F/other/move", `{"to":"q","count":4}`), `"moved":4`)

	dir, fresh := filepath.Join(t.TempDir(), "backup"), cluster.Start(t, 1)
	backup := func(c *cluster.Cluster, verb string) {
		if out, err := c.Shell(cluster.Binary(t) + " backup " + verb + " -n " + c.Name(1) + " " + dir).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", verb, err, out)
		}
	}
	backup(c, "create")
	backup(fresh, "restore")
	for range 2 {
		harness.CourierAt(t, fresh.Address(1)).Expects("q", false).Leave()
	}
}
