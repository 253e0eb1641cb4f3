package integration

import (
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestRecentHistory: what is bound to an x-recent-history exchange gets its last messages, once, also after the node that kept them has died.
func TestRecentHistory(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	_, first := harness.ChannelTo(t, c.URI(1))
	_, ch := harness.ChannelTo(t, c.URI(2))
	must := func(all ...error) {
		t.Helper()
		if err := harness.FirstOf(all...); err != nil {
			t.Fatal(err)
		}
	}
	must(first.ExchangeDeclare("chat", "x-recent-history", true, false, false, false, amqp.Table{"x-recent-history-length": 3}), ch.Confirm(false))
	harness.MirrorsListed(t, c, 2, "amq.history.chat", 2)
	returns := ch.NotifyReturn(make(chan amqp.Return, 10))
	publish := func(body string) {
		m := amqp.Publishing{Body: []byte(body), Headers: amqp.Table{"x-recent-history-no-store": body == "secret"}}
		if d, err := ch.PublishWithDeferredConfirm("chat", "k", true, false, m); err != nil || !d.Wait() {
			t.Fatalf("publish %s: %v", body, err)
		}
	}
	for _, body := range []string{"a", "b", "c", "secret", "d"} {
		publish(body)
	}
	for _, q := range []string{"near", "far"} {
		_, err := ch.QueueDeclare(q, true, false, true, false, nil)
		must(err)
	}
	c.Kill(1)
	must(ch.QueueBind("near", "", "chat", false, nil), ch.QueueBind("near", "", "chat", false, nil),
		ch.QueueBind("far", "k", "amq.direct", false, nil), ch.ExchangeBind("amq.direct", "", "chat", false, nil))
	publish("e")
	if len(returns) != 5 {
		t.Errorf("%d messages were returned; five had no queue", len(returns))
	}
	for _, q := range []string{"near", "far"} {
		got := ""
		for d, ok, _ := ch.Get(q, true); ok; d, ok, _ = ch.Get(q, true) {
			got += string(d.Body)
		}
		if got != "bcde" {
			t.Errorf("queue %s got %q", q, got)
		}
	}
	must(ch.ExchangeDelete("chat", false, false))
	if out := c.Ctl(2, "list_queues", "name"); strings.Contains(out, "amq.history") {
		t.Errorf("the history outlives its exchange:\n%s", out)
	}
	if ch.ExchangeDeclare("none", "x-recent-history", true, false, false, false, amqp.Table{"x-recent-history-length": 0}) == nil {
		t.Error("a history of no messages was accepted")
	}
}
