package integration

import (
	"net/http"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// What queues and channels count reaches the metrics and the HTTP API.
func TestStatistics(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	_, ch := harness.ChannelTo(t, c.URI(1))
	for name, args := range map[string]amqp.Table{
		"short": {"x-max-length": 1}, "brief": {"x-message-ttl": 0, "x-dead-letter-exchange": "amq.direct"}, "slow": nil,
	} {
		_, err := ch.QueueDeclare(name, false, false, false, false, args)
		if err := harness.FirstOf(err, ch.QueueBind(name, "", "amq.fanout", false, nil), ch.Qos(1, 0, false)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := ch.Consume("slow", "", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	var q struct {
		Capacity    float64 `json:"consumer_capacity"`
		Utilisation float64 `json:"consumer_utilisation"`
	}
	look := func() bool {
		return harness.GetJSON(t, c.HTTPAddress(1)+"/api/queues/%2F/slow", &q) && q.Capacity == q.Utilisation
	}
	cluster.Eventually(t, harness.Hang, "the consumer has room", func() bool { return look() && q.Capacity == 1 })
	for i := range int64(3) {
		if err := ch.Publish("amq.fanout", "", false, false, amqp.Publishing{Timestamp: time.Unix(70+i, 0)}); err != nil {
			t.Fatal(err)
		}
	}
	cluster.Eventually(t, harness.Hang, "its capacity falls", func() bool { return look() && q.Capacity < 0.95 })
	harness.HTTPAPI(t, c, 1, "PUT", "vhosts/web", "{}")
	harness.HTTPAPI(t, c, 1, "PUT", "permissions/web/guest", `{"configure":".*","write":".*","read":".*"}`)
	harness.HTTPAPI(t, c, 1, "PUT", "queues/web/a", "{}")
	for path, want := range map[string]string{
		"queues?columns=name": `[{"name":"brief"},{"name":"short"},{"name":"slow"},{"name":"a"}]`,
		"queues?columns=name&sort=messages&sort_reverse=true": `[{"name":"slow"},{"name":"short"},{"name":"brief"},{"name":"a"}]`,
		"queues?columns=arguments":                            `0}},{"arguments":{"x-max-length":1}},{"arguments":{}},{"arguments":{}}]`,
		"queues?columns=head_message_timestamp":               `null},{"head_message_timestamp":72},{"head_message_timestamp":70}`,
		"vhosts?columns=messages":                             `[{"messages":4},{"messages":0}]`,
		"overview?columns=object_totals.queues":               `{"queues":4}`,
	} {
		cluster.Eventually(t, harness.Hang, path+" has "+want, func() bool {
			_, text := harness.HTTPAPI(t, c, 1, "GET", path, "")
			return strings.Contains(text, want)
		})
	}
	if got := harness.Fetch(t, http.DefaultClient, c.MetricsAddress(1)+"/metrics/per-object"); strings.Count(got, "_head_message_timestamp{") != 2 {
		t.Errorf("two queues have a timestamp:\n%s", got)
	}
	for _, line := range []string{
		`global_messages_dead_lettered_maxlen_total{dead_letter_strategy="disabled",queue_type="rabbit_classic_queue"} 2`,
		`global_messages_dead_lettered_expired_total{dead_letter_strategy="at_most_once",queue_type="rabbit_classic_queue"} 3`,
		`global_messages_routed_total{protocol="amqp091"} 9`, `queue_messages_published_total 9`,
	} {
		cluster.Eventually(t, harness.Hang, line, func() bool {
			return strings.Contains(harness.Fetch(t, http.DefaultClient, c.MetricsAddress(1)+"/metrics"), "\nrabbitmq_"+line+"\n")
		})
	}
}
