package integration

import (
	"context"
	"fmt"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// A federated queue takes messages from its upstream when it has a consumer, and leaves them there before; a federated exchange gets what is
// bound here, and not what has come as far as it may.
func TestFederation(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	c.Ctl(1, "add_vhost", "up")
	c.Ctl(1, "set_permissions", "-p", "up", "guest", ".*", ".*", ".*")
	_, here := harness.ChannelTo(t, c.URI(1))
	_, up := harness.ChannelTo(t, c.URI(1)+"up")
	for _, ch := range []*amqp.Channel{here, up} {
		if _, err := ch.QueueDeclare("fed.q", true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
		if err := ch.ExchangeDeclare("fed.x", "topic", true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
	}
	c.Ctl(1, "set_parameter", "federation-upstream", "up", fmt.Sprintf(`{"uri":"%sup","reconnect-delay":1}`, c.URI(1)))
	c.Ctl(1, "set_policy", "fed", "^fed", `{"federation-upstream-set":"all"}`)
	awaitLinks(t, c)

	const messages = 3000
	harness.PublishNumbers(t, up, "fed.q", messages)
	if q, err := up.QueueDeclarePassive("fed.q", true, false, false, false, nil); err != nil || q.Messages != messages {
		t.Errorf("without a consumer here, %d of %d messages stay at the upstream (%v)", q.Messages, messages, err)
	}
	harness.CheckNumbers(t, c, "fed.q", messages, 0)

	bound, err := here.QueueDeclare("bound", false, false, true, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := here.QueueBind(bound.Name, "a.#", "fed.x", false, nil); err != nil {
		t.Fatal(err)
	}
	deliveries, err := here.Consume(bound.Name, "", true, true, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	publish := func(key string, headers amqp.Table) {
		if err := up.PublishWithContext(context.Background(), "fed.x", key, false, false, amqp.Publishing{Headers: headers}); err != nil {
			t.Fatal(err)
		}
	}
	var first amqp.Delivery
	cluster.Eventually(t, harness.Hang, "the binding has reached the upstream", func() bool {
		publish("a.b", nil)
		select {
		case first = <-deliveries:
			return true
		default:
			return false
		}
	})
	if visits, _ := first.Headers["x-received-from"].([]any); len(visits) != 1 || first.RoutingKey != "a.b" || first.Exchange != "fed.x" {
		t.Errorf("%+v", first)
	}
	publish("a.far", amqp.Table{"x-received-from": []any{amqp.Table{"uri": "amqp://elsewhere"}}})
	publish("b", nil)
	publish("a.last", nil)
	for d := range deliveries {
		if d.RoutingKey == "a.last" {
			break
		} else if d.RoutingKey != "a.b" {
			t.Errorf("%s came, although it is not bound or has come far enough", d.RoutingKey)
		}
	}
	restartLink(t, c)
}

func awaitLinks(t *testing.T, c *cluster.Cluster) {
	cluster.Eventually(t, harness.Hang, "both links run", func() bool {
		var links []info.FederationLink
		return harness.GetJSON(t, c.HTTPAddress(1)+"/api/federation-links", &links) && len(links) == 2 &&
			links[0].Status == "running" && links[1].Status == "running"
	})
}

func restartLink(t *testing.T, c *cluster.Cluster) {
	var links []info.FederationLink
	if !harness.GetJSON(t, c.HTTPAddress(1)+"/api/federation-links/state/down", &links) || len(links) > 0 {
		t.Errorf("links that are down: %v", links)
	}
	if !harness.GetJSON(t, c.HTTPAddress(1)+"/api/federation-links", &links) || len(links) == 0 {
		t.Fatal("there are no links")
	}
	if status, text := harness.HTTPAPI(t, c, 1, "DELETE", "federation-links/vhost/%2F/"+links[0].ID+"/"+links[0].Node+"/restart", ""); status != 204 {
		t.Errorf("restart of a link: %d %s", status, text)
	}
}
