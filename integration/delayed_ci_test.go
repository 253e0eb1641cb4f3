//go:build ci

package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestDelayedMessages: an x-delayed-message exchange holds messages back, each for its own time. The node that keeps them is killed
// meanwhile: every confirmed message arrives all the same, once, and not before its time.
func TestDelayedMessages(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	first, _ := harness.MustChannel(t, harness.MustDial(t, c, 1, "guest", "guest", "/"))
	ch, _ := harness.MustChannel(t, harness.MustDial(t, c, 2, "guest", "guest", "/"))
	if err := first.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "topic"}); err != nil {
		t.Fatal(err)
	}
	c.Ctl(2, "set_policy", "all", "^q$", `{"ha-mode":"all"}`)
	if _, err := ch.QueueDeclare("q", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	if err := harness.FirstOf(ch.QueueBind("q", "a.*", "later", false, nil), ch.Confirm(false)); err != nil {
		t.Fatal(err)
	}
	const delayed, wait = 60, 8 * time.Second
	confirms := ch.NotifyPublish(make(chan amqp.Confirmation, delayed+2))
	published := time.Now()
	publish := func(body string, headers amqp.Table) {
		if err := ch.PublishWithContext(t.Context(), "later", "a.b", false, false, amqp.Publishing{Headers: headers, Body: []byte(body)}); err != nil {
			t.Fatal(err)
		}
	}
	for i := range delayed { // the last published is due first
		publish(fmt.Sprint(i), amqp.Table{"x-delay": int32(wait.Milliseconds()) + int32(10*(delayed-i))})
	}
	publish("now", nil)
	publish("past", amqp.Table{"x-delay": int32(-5)})
	for range delayed + 2 {
		if confirmed := <-confirms; !confirmed.Ack {
			t.Fatal("a publish was refused")
		}
	}
	in, err := ch.Consume("q", "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"now", "past"} {
		if d := <-in; string(d.Body) != want {
			t.Fatalf("%s came first, not %s", d.Body, want)
		}
	}
	if master := masterOf(t, c, 2, "amq.delayed.later"); master != 1 {
		t.Fatalf("node %d keeps the messages", master)
	}
	if out := c.Ctl(2, "-s", "list_queues", "name", "messages"); !strings.Contains(out, fmt.Sprintf("amq.delayed.later\t%d\n", delayed)) {
		t.Errorf("queues: %q", out)
	}
	c.Kill(1)
	seen := map[string]bool{}
	for range delayed {
		select {
		case d := <-in:
			if early := wait - time.Since(published); early > 0 || seen[string(d.Body)] || d.Headers["x-delay"].(int32) >= 0 || d.Exchange != "later" {
				t.Errorf("%s: %v too early, again %v, headers %v, exchange %q", d.Body, early, seen[string(d.Body)], d.Headers, d.Exchange)
			}
			seen[string(d.Body)] = true
		case <-time.After(harness.Hang):
			t.Fatalf("%d of %d messages came", len(seen), delayed)
		}
	}
}
