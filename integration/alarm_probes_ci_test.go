//go:build ci

package integration

import (
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// Liveness probes must not restart a node during an alarm, which only its consumers can end. The health script of docker-library asks for
// alarms by name, and so fails.
func TestLivenessProbesPassDuringAnAlarm(t *testing.T) {
	t.Parallel()
	const script = "{ true, rabbit_app_booted_and_running } = { rabbit:is_booted(node()), rabbit_app_booted_and_running },\n" +
		"{ [], no_alarms } = { rabbit:alarms(), no_alarms },\n[] /= rabbit_networking:active_listeners(),\nrabbitmq_node_is_healthy.\n"
	c := cluster.Start(t, 1)
	if got := c.Ctl(1, "eval", script); got != "rabbitmq_node_is_healthy\n" {
		t.Errorf("without an alarm, the script prints %q", got)
	}
	c.Ctl(1, "set_vm_memory_high_watermark", "0")
	cluster.Eventually(t, harness.Hang, "the alarm is raised", func() bool { return c.Tool("rabbitmq-diagnostics", 1, "check_alarms").Code != 0 })
	if r := c.Tool("rabbitmqctl", 1, "node_health_check"); r.Code != 0 || !strings.Contains(r.Stderr, "Memory alarm") {
		t.Errorf("node_health_check: %+v", r)
	}
	if status, text := harness.HTTPAPI(t, c, 1, "GET", "aliveness-test/%2F", ""); status != 200 {
		t.Errorf("aliveness-test answers %d %s", status, text)
	}
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 1, "eval", script), 70, "Memory alarm")

	for line, want := range map[string]string{
		"rabbitmqctl status --formatter json":                     `"resource":"memory"`,
		"rabbitmqctl status --formatter erlang":                   "{alarms,[{resource_limit,memory,rabbit1@localhost}]}",
		"rabbitmqctl cluster_status --formatter json":             `"type":"resource_limit"`,
		"rabbitmqctl cluster_status --formatter erlang":           "[{nodes,[{disc,[rabbit1@localhost]}]},{running_nodes,[rabbit1@localhost]},",
		"rabbitmqctl await_startup --formatter json":              `"result":"ok"`,
		"rabbitmq-diagnostics check_alarms --formatter json":      `"local":["Memoryalarm`,
		"rabbitmq-plugins list stomp --formatter json":            `{"name":"rabbitmq_stomp","enabled":"not_enabled","running":false`,
		"rabbitmq-plugins list -m ^.*_shovel$ --formatter erlang": "#{status=>running,format=>minimal,plugins=>[#{name=>rabbitmq_shovel}]}",
	} {
		words := strings.Fields(line)
		r := c.Tool(words[0], 1, words[1:]...)
		if !strings.Contains(strings.Join(strings.Fields(r.Stdout+r.Stderr), ""), want) {
			t.Errorf("%s lacks %s: %+v", line, want, r)
		}
	}
}
