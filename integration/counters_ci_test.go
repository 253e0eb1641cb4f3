//go:build ci

package integration

import (
	"net/http"
	"regexp"
	"strconv"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
	"warren/metadata/base/must"
)

// scrapeCounters returns the series of the counters and histograms in the first node's /metrics.
func scrapeCounters(t *testing.T, c *cluster.Cluster) map[string]float64 {
	t.Helper()
	text := harness.Fetch(t, http.DefaultClient, c.MetricsAddress(1)+"/metrics")
	all := map[string]float64{}
	for _, m := range regexp.MustCompile(`(?m)^(\w+_(?:total|bucket|count|sum)(?:\{.*\})?) (\S+)$`).FindAllStringSubmatch(text, -1) {
		value, err := strconv.ParseFloat(m[2], 64)
		if err != nil {
			t.Fatal(err)
		}
		all[m[1]] = value
	}
	return all
}

func TestNoCounterFallsWhenItsObjectEndsOrMoves(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 2)
	c.Ctl(1, harness.MirrorAll...)
	c.Ctl(1, "add_vhost", "tenant")
	c.Ctl(1, "set_permissions", "-p", "tenant", "guest", ".*", ".*", ".*")
	var connections []*amqp.Connection
	for _, vhost := range []string{"/", "tenant"} {
		conn := harness.MustDial(t, c, 1, "guest", "guest", vhost)
		connections = append(connections, conn)
		ch := harness.ChannelOf(t, conn)
		must.Succeed(t, ch.Confirm(false))
		publish := func(exchange, key string) {
			confirm, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, amqp.Publishing{})
			must.Succeed(t, err)
			confirm.Wait() // a full queue refuses the message
		}
		must.Succeed(t, ch.ExchangeDeclare("unbound", "fanout", true, false, false, false, nil))
		publish("unbound", "")
		for _, queue := range []string{"deleted", "moved"} {
			harness.DeclareWith(t, ch, queue, amqp.Table{"x-dead-letter-exchange": "unbound", "x-max-length": 2, "x-overflow": "reject-publish"})
			for range 3 {
				publish("", queue)
			}
			d, _, err := ch.Get(queue, false)
			must.Succeed(t, err)
			must.Succeed(t, d.Reject(false))
			_, err = ch.QueuePurge(queue, false)
			must.Succeed(t, err)
		}
	}
	harness.MirrorsListed(t, c, 1, "moved", 1)
	var before map[string]float64
	cluster.Eventually(t, harness.Hang, "the dead letters are dropped", func() bool {
		before = scrapeCounters(t, c)
		return before["warren_queue_dead_letters_unroutable_total"] == 4
	})
	for name, want := range map[string]float64{
		"warren_queue_messages_rejected_total": 4, "warren_queue_dead_letters_total": 4, "warren_queue_messages_purged_total": 4,
		"warren_queue_messages_refused_total": 4, "warren_exchange_messages_unroutable_dropped_total": 2,
		"rabbitmq_channel_messages_published_total": 14, "rabbitmq_channel_get_ack_total": 4,
	} {
		if before[name] != want {
			t.Errorf("%s is %v, want %v", name, before[name], want)
		}
	}
	if before["rabbitmq_connection_incoming_bytes_total"] == 0 || before["rabbitmq_connection_outgoing_packets_total"] == 0 {
		t.Error("the traffic of the connections is not counted")
	}
	for _, step := range []struct {
		name string
		do   func()
	}{
		{"a queue is deleted", func() { c.Ctl(1, "delete_queue", "deleted") }},
		{"an exchange is deleted", func() { must.Succeed(t, harness.ChannelOf(t, connections[0]).ExchangeDelete("unbound", false, false)) }},
		{"a connection is closed", func() { must.Succeed(t, connections[0].Close()) }},
		{"a virtual host is deleted", func() { c.Ctl(1, "delete_vhost", "tenant") }},
		{"a master has moved", func() { c.Ctl(1, "transfer", "moved", c.Name(2)) }},
	} {
		step.do()
		after := scrapeCounters(t, c)
		for name, value := range before {
			if after[name] < value {
				t.Errorf("%s has fallen from %v to %v when %s", name, value, after[name], step.name)
			}
		}
		before = after
	}
}
