//go:build ci

package integration

import (
	"slices"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestBadNight asks the tools of an operator while one node after the other crashes.
func TestBadNight(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	r := c.Tool("rabbitmqctl", 1, "set_policy", "ha", "^orders", `{"ha-mode":"exactly","ha-params":2,"ha-min-in-sync":3}`)
	if r.Code != 0 || !strings.Contains(r.Stderr, "refuse every publish") {
		t.Errorf("a policy that cannot be met: %+v", r)
	}
	c.Ctl(1, "set_policy", "ha", "^orders", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
	harness.HTTPAPI(t, c, 2, "PUT", "queues/%2F/orders", `{"durable":true}`)
	harness.PublishBodies(t, c, 2, "orders", 1, 10, 0)
	harness.HTTPAPI(t, c, 2, "PUT", "queues/%2F/votes", `{"durable":true,"arguments":{"x-queue-type":"quorum"}}`)
	harness.HTTPAPI(t, c, 2, "PUT", "users/visitor", `{"password":"visitor","tags":"management"}`)
	cluster.Eventually(t, harness.Hang, "the doctor finds nothing wrong", func() bool {
		_, status := diagnose(t, c, 1)
		return status == 0
	})
	c.Ctl(1, "set_parameter", "shovel", "stuck", `{"src-uri":"amqp://","src-queue":"orders","dest-uri":"amqp:///absent","dest-queue":"q"}`)
	cluster.Eventually(t, harness.Hang, "the doctor finds the shovel", func() bool {
		kinds, _ := diagnose(t, c, 1)
		return slices.Contains(kinds, "shovels_failing")
	})
	c.Ctl(1, "clear_parameter", "shovel", "stuck")

	c.Kill(3)
	withOneNodeDown(t, c)
	c.Kill(2)
	cluster.Eventually(t, harness.Hang, "the survivor pauses", func() bool { return strings.Contains(c.Ctl(1, "cluster_status"), "is paused") })
	toolsOfAPausedNode(t, c)
	routesOfAPausedNode(t, c)
}
