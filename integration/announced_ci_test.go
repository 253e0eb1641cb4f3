//go:build ci

package integration

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// Commands, columns and routes of RabbitMQ 3.13, on a node that is configured with the older keys for TLS.
func TestToolsOfTheAnnouncedRelease(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t, "web")
	files, port := ca.issue("node"), harness.FreePort(t)
	c := cluster.StartConfigured(t, 1, fmt.Sprintf("management.listener.ssl = true\nmanagement.listener.port = %d\n"+
		"management.listener.ssl_opts.certfile = %s\nmanagement.listener.ssl_opts.keyfile = %s", port, files.Cert, files.Key))
	ch := harness.ChannelOf(t, harness.Dial(t, c.URI(1)))
	if _, err := ch.QueueDeclare("orders", true, false, false, false, amqp.Table{"x-ha-policy": "all", "x-max-length": 0}); err != nil {
		t.Fatal(err)
	}
	for _, exchange := range []string{"", "amq.direct"} {
		if err := ch.Publish(exchange, "orders", false, false, amqp.Publishing{}); err != nil {
			t.Fatal(err)
		}
	}
	hash := strings.TrimSpace(c.Ctl(1, "-q", "hash_password", "secret"))
	runToolSteps(t, c, []toolStep{
		{"rabbitmqctl why orders", 0, "'x-ha-policy' has no effect: only policies mirror queues"},
		{`rabbitmqctl set_policy ha ^o {"ha-mode":"all","max-length":5}`, 0, ""},
		{"rabbitmqctl list_queues effective_policy_definition", 0, `[{<<"ha-mode">>, all}, {<<"max-length">>, 5}]`},
		{"rabbitmq-diagnostics list_policies_that_match orders", 0, "/\tha\t^o\t"},
		{"rabbitmq-queues list_policies_with_classic_queue_mirroring", 0, "/\tha\t^o\tall\t[{"},
		{"rabbitmq-diagnostics check_if_cluster_has_classic_queue_mirroring_policy", 69, "Policy ha enables classic queue mirroring"},
		{"rabbitmqctl remove_classic_queue_mirroring_from_policies", 0, ""},
		{"rabbitmqctl list_policies", 0, `{"max-length":5}`},
		{"rabbitmq-queues check_if_cluster_has_classic_queue_mirroring_policy", 0, "no policies"},
		{"rabbitmqctl add_vhost v --description first", 0, ""},
		{"rabbitmqctl update_vhost_metadata v --tags a,b", 0, ""},
		{"rabbitmqctl update_vhost_metadata absent --tags a", 65, "absent"},
		{"rabbitmqctl list_vhosts name description tags", 0, "v\tfirst\t[a, b]"},
		{"rabbitmqctl add_user app " + hash + " --pre-hashed-password", 0, ""},
		{"rabbitmqctl authenticate_user app secret", 0, "Success"},
		{"rabbitmqctl set_permissions_globally app a b c", 0, ""},
		{"rabbitmqctl list_user_permissions app", 0, "/\ta\tb\tc\nv\ta\tb\tc"},
		{"rabbitmq-queues check_if_new_quorum_queue_replicas_have_finished_initial_sync", 0, "no queues"},
		{"rabbitmq-diagnostics metadata_store_status", 0, "leader\tvoter"},
		{"rabbitmq-plugins enable rabbitmq_event_exchange", 0, ""},
		{"rabbitmqctl list_exchanges", 0, "amq.rabbitmq.event\ttopic"},
		{"rabbitmqctl list_exchanges", 0, "amq.rabbitmq.trace\ttopic"},
		{"rabbitmqctl trace_on -p v", 0, "Trace enabled for vhost v"},
		{"rabbitmqctl list_vhosts name tracing", 0, "/\tfalse\nv\ttrue"},
		{"rabbitmqctl set_disk_free_limit 1000000GB", 0, ""},
		{"rabbitmqctl deactivate_free_disk_space_monitoring", 0, ""},
		{"rabbitmq-diagnostics check_local_alarms", 0, ""},
		{"rabbitmqctl activate_free_disk_space_monitoring", 0, ""},
		{"rabbitmq-diagnostics check_local_alarms", 69, "disk"},
	})
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: ca.clientConfig(nil), DisableKeepAlives: true}}
	api := fmt.Sprintf("https://guest:guest@127.0.0.1:%d/api/", port)
	for address, want := range map[string]string{
		api + "auth":                                `{"oauth_enabled":false}`,
		api + "auth/hash_password/secret":           `200 {"ok":"`,
		api + "queues/%2F/orders":                   `"messages_discarded":{"expired":0,"maxlen":1,`,
		api + "exchanges/%2F/amq.direct":            `"drop_unroutable":1`,
		c.MetricsAddress(1) + "/metrics":            "warren_queue_messages_maxlen_total 1",
		c.MetricsAddress(1) + "/metrics/per-object": `warren_exchange_messages_unroutable_dropped_total{exchange="amq.direct",vhost="/"} 1`,
	} {
		if got := harness.Fetch(t, client, address); !strings.Contains(got, want) {
			t.Errorf("%s lacks %s: %.2000s", address, want, got)
		}
	}
}
