//go:build browser

package browser

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestConsoleFollowsMessages: live messages, and the counts of those that found no consumer.
func TestConsoleFollowsMessages(t *testing.T) {
	c := cluster.Start(t, 1)
	mustAPI(t, c, "PUT", "queues/%2F/orders", `{"durable":true,"arguments":{"x-max-length":1,"x-dead-letter-exchange":"absent"}}`)
	mustAPI(t, c, "PUT", "users/shop", `{"password":"shop","tags":"management"}`)
	mustAPI(t, c, "PUT", "permissions/%2F/shop", `{"configure":".*","write":".*","read":"^orders$"}`)
	ch := harness.ChannelOf(t, harness.Dial(t, c.URI(1)))
	publish := func(exchange, body string) {
		if err := ch.Publish(exchange, "orders", false, false, amqp.Publishing{Body: []byte(body)}); err != nil {
			t.Fatal(err)
		}
	}
	b := startBrowser(t, c.HTTPAddress(1)+"/")
	b.look("light", 1280)
	b.signIn("guest", "guest")
	b.ready()
	b.open("trace")
	b.sees("Tracing is off")
	b.click("Turn tracing on")
	b.sees("Waiting for messages")
	publish("", `{"order":1}`)
	publish("", "<img src=x onerror=alert(1)>")
	publish("amq.direct", "astray")
	if _, _, err := ch.Get("orders", true); err != nil {
		t.Fatal(err)
	}
	b.sees(`{"order":1}`, "<img src=x onerror=alert(1)>", "to no queue", "delivered")
	b.clean("following")
	b.showsWell("trace", []string{"trace"})
	b.showsWell("discards", []string{"queues/%2F/orders", "exchanges/%2F/amq.direct"})

	b.open("queues/%2F/orders")
	b.sees("Rejected, expired and dropped messages", "Pushed out by a limit", "Dropped: no such exchange")
	answers(t, c, "queues/%2F?columns=name", `[{"name":"orders"}]`) // the follower's queue has gone with the page
	b.open("exchanges/%2F/amq.direct")
	b.sees("Routed to no queue", "Dropped")

	b.click("Sign out")
	b.signIn("shop", "shop")
	b.ready()
	b.open("trace")
	b.sees("you need permission to read amq.rabbitmq.trace")
}
