package integration

import (
	"net/http"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func TestPolicymakerCannotLiftTheQuota(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	c.Ctl(1, "set_vhost_limits", `{"max-bytes":1000}`)
	c.Ctl(1, "set_user_tags", "guest", "policymaker")
	for _, tc := range []struct {
		verb, body string
		refused    bool
	}{
		{http.MethodPut, `{"value":{"max-bytes":2000}}`, true},
		{http.MethodPut, `{"value":{"max-queues":5}}`, true},
		{http.MethodDelete, "", true},
		{http.MethodPut, `{"value":{"max-queues":5,"max-bytes":1000}}`, false},
	} {
		status, text := harness.HTTPAPI(t, c, 1, tc.verb, "parameters/vhost-limits/%2F/limits", tc.body)
		if tc.refused != (status >= 300) || tc.refused != strings.Contains(text, "only an administrator") {
			t.Errorf("%+v: %d %s", tc, status, text)
		}
	}
}
