package simulation

import (
	"context"
	"fmt"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/door/mqtt/mqtttest"
	mqtt "warren/dataplane/door/mqtt/packet"
)

func took(f func()) time.Duration {
	began := time.Now()
	f()
	return time.Since(began)
}

// device connects an MQTT client, which lasts until the test ends.
func (n *Node) device(login mqtt.Login) *mqtttest.Client {
	t := n.c.t
	t.Helper()
	nc, err := n.c.client.Dial(t.Context(), "tcp", fmt.Sprint(n.Machine.Name, ":", mqttPort))
	must(t, err)
	c := mqtttest.New(nc, mqtt.V311)
	t.Cleanup(c.Close)
	login.Version = mqtt.V311
	_, err = c.Ask(t.Context(), &mqtt.Packet{Type: mqtt.Connect, Login: &login}, mqtt.ConnAck)
	must(t, err)
	return c
}

func sensor(id string) mqtt.Login { return mqtt.Login{ClientID: id, Clean: true} }

func withWill(id string) mqtt.Login {
	return mqtt.Login{ClientID: id, Clean: true, Will: &mqtt.Packet{Type: mqtt.Publish, Topic: "gone/" + id}}
}

func subscribeDevice(t *testing.T, c *mqtttest.Client, topic string) {
	t.Helper()
	filters := []mqtt.Filter{{Text: topic, QoS: 1}}
	_, err := c.Ask(t.Context(), &mqtt.Packet{Type: mqtt.Subscribe, Filters: filters}, mqtt.SubAck)
	must(t, err)
}

// declareTopology declares the exchange x, a queue, and their binding.
func declareTopology(t *testing.T, ch *rabbit.Channel, queue string) {
	t.Helper()
	declareFanout(t, ch)
	declareQueue(t, ch, queue, nil)
	must(t, ch.QueueBind(queue, "", "x", false, nil))
}

func confirmOne(t *testing.T, ch *rabbit.Channel, queue string) {
	t.Helper()
	d, err := ch.PublishWithDeferredConfirm("", queue, false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent})
	if err != nil || !d.Wait() {
		t.Fatalf("the message is not confirmed: %v", err)
	}
}

// spread rebalances, and returns the masters by node, and why some have stayed.
func (n *Node) spread() (masters map[string]int, stayed string) {
	n.c.t.Helper()
	masters = map[string]int{}
	must(n.c.t, n.askWithin(2*time.Minute, func(ctx context.Context, a admin.Node) error {
		counts, err := admin.Rebalance.All(ctx, a, admin.RebalanceRequest{})
		for _, count := range counts {
			masters[count.Node] = count.Masters
			stayed += count.Stayed
		}
		return err
	}))
	return masters, stayed
}
