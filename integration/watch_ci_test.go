//go:build ci

package integration

import (
	"net/http"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// The figures that RabbitMQ's users alert on, from a node with a link and a queue of each type.
func TestFiguresForAlerts(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	api := func(verb, path, body string) string {
		t.Helper()
		status, text := harness.HTTPAPI(t, c, 1, verb, path, body)
		if status >= 300 {
			t.Fatalf("%s %s: %d %s", verb, path, status, text)
		}
		return text
	}
	api("PUT", "vhosts/other", "{}")
	api("PUT", "exchanges/%2F/copy", `{"type":"fanout"}`)
	api("PUT", "parameters/federation-upstream/%2F/up", `{"value":{"uri":"`+c.URI(1)+`","exchange":"amq.fanout"}}`)
	api("PUT", "policies/%2F/copy", `{"pattern":"^copy$","apply-to":"exchanges","definition":{"federation-upstream-set":"all"}}`)
	for _, kind := range []string{"classic", "quorum", "stream"} {
		api("PUT", "queues/%2F/"+kind, `{"durable":true,"arguments":{"x-queue-type":"`+kind+`"}}`)
		api("POST", "bindings/%2F/e/copy/q/"+kind, "{}")
	}
	api("PUT", "parameters/shovel/%2F/caf%E9", `{"value":{"src-uri":"amqp://","src-queue":"stream","dest-uri":"amqp://","dest-queue":"read",
		"src-consumer-args":{"x-stream-offset":"first"}}}`)
	// A shovel that starts on a stream with messages reads the last one to find the end, which counts as a delivery.
	cluster.Eventually(t, harness.Hang, "the shovel runs", func() bool {
		return strings.Contains(api("GET", "shovels", ""), `"state":"running"`)
	})
	cluster.Eventually(t, harness.Hang, "the link has bound its queue", func() bool {
		const message = `{"properties":{},"routing_key":"","payload":"m","payload_encoding":"string"}`
		return strings.Contains(api("POST", "exchanges/%2F/amq.fanout/publish", message), "true")
	})
	cluster.Eventually(t, harness.Hang, "the quorum queue delivers the message", func() bool {
		return strings.Contains(api("POST", "queues/%2F/quorum/get", `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`), "payload")
	})
	for path, lines := range map[string][]string{
		"/metrics": {
			"rabbitmq_unreachable_cluster_peers_count 0", `rabbitmq_federation_links{status="running"} 1`, "name=\"caf\ufffdE9\"",
			`rabbitmq_global_messages_delivered_total{protocol="amqp091",queue_type="rabbit_quorum_queue"} 1`,
			`rabbitmq_global_messages_delivered_total{protocol="amqp091",queue_type="rabbit_stream_queue"} 1`,
		},
		"/metrics/per-object": {
			`rabbitmq_queue_messages_published_total{queue="classic",queue_vhost="/",vhost="/"} 1`,
			`rabbitmq_channel_messages_delivered_ack_total{queue="stream",vhost="/"} 1`,
		},
		"/metrics/detailed?family=vhost_status": {`rabbitmq_cluster_vhost_status{vhost="other"} 1`},
	} {
		for _, line := range lines {
			cluster.Eventually(t, harness.Hang, path+" has "+line, func() bool {
				return strings.Contains(harness.Fetch(t, http.DefaultClient, c.MetricsAddress(1)+path), line)
			})
		}
	}
	if got := api("GET", "federation-links", ""); !strings.Contains(got, `"local_channel"`) || !strings.Contains(got, `"publish":1,`) {
		t.Errorf("the link's channel is %s", got)
	}
	if got := api("GET", "overview?warren_vhost=other&columns=object_totals.queues", ""); !strings.Contains(got, `"queues":0`) {
		t.Errorf("the overview of an empty virtual host is %s", got)
	}
}
