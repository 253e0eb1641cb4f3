package integration

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func TestPolicymakerCannotLiftTheLimits(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	c.Ctl(1, "set_vhost_limits", `{"max-bytes":1000,"max-queues":1}`)
	for _, tc := range []struct {
		tag, verb, body string
		refused         bool
	}{
		{"policymaker", http.MethodPut, `{"value":{"max-queues":1,"max-bytes":2000}}`, true},
		{"policymaker", http.MethodPut, `{"value":{"max-queues":5,"max-bytes":1000}}`, true},
		{"policymaker", http.MethodDelete, "", true},
		{"administrator", http.MethodPut, `{"value":{"max-queues":5}}`, false},
		{"administrator", http.MethodDelete, "", false},
	} {
		c.Ctl(1, "set_user_tags", "guest", tc.tag)
		status, text := harness.HTTPAPI(t, c, 1, tc.verb, "parameters/vhost-limits/%2F/limits", tc.body)
		if tc.refused != (status >= 300) || tc.refused != strings.Contains(text, "only an administrator") {
			t.Errorf("%+v: %d %s", tc, status, text)
		}
	}
}

func TestPublishOverHTTPObeysTheQuota(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	harness.DeclareQueue(t, c, 1, "q")
	const path, empty = "exchanges/%2F/amq.default/publish", `{"routing_key":"q","properties":{},"payload":"","payload_encoding":"string"}`
	if status, text := harness.HTTPAPI(t, c, 1, http.MethodPost, path, empty); status != http.StatusOK {
		t.Fatal(status, text)
	}
	c.Ctl(1, "set_vhost_limits", `{"max-bytes":100}`)
	cluster.Eventually(t, 20*time.Second, "the quota blocks", func() bool { return strings.Contains(c.Ctl(1, "list_vhosts", "quota_blocked"), "true") })
	if status, text := harness.HTTPAPI(t, c, 1, http.MethodPost, path, empty); status != http.StatusServiceUnavailable || !strings.Contains(text, "max-bytes of 100") {
		t.Error(status, text)
	}
	if footprint := harness.QueueColumns(c, 1, "q", "message_bytes", "message_bytes_footprint"); footprint[0] != "0" || len(footprint[1]) != 3 {
		t.Errorf("an empty message counts for %v", footprint)
	}
}
