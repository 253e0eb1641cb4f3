package simulation

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/mqtt/mqtttest"
	mqtt "warren/dataplane/mqtt/packet"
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

// A silent follower holds up nobody who does not need it, at any moment until it is declared down, and although other
// clients wait for it.
func TestStagedSilentFollowerDelaysNobodyElse(t *testing.T) {
	t.Parallel()
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, healthy, silent := c.roles()
		leader.putPolicy("all", "^q", 0, mirrored)
		must(t, order(leader, admin.SetVHostLimits, admin.Limits{Owner: "/", Definition: `{"max-connections":1000}`}))
		ch := healthy.channel()
		const steps = 20
		for i := range steps { // each is idle until its moment
			declareTopology(t, leader.channel(), fmt.Sprint("q", i))
			declareTopology(t, ch, fmt.Sprint("q-used", i))
		}
		leader.device(withWill("makes the table"))
		adder, remover := leader.channel(), leader.channel()
		declareQueue(t, remover, "doomed", nil)
		time.Sleep(15 * time.Second)
		must(t, adder.ExchangeDeclare("newest", "fanout", true, false, false, false, nil)) // no heartbeat tells of it
		defer silent.suspend()()
		c.all.Go(func() { _, _ = adder.QueueDeclare("", false, true, true, false, nil) })
		var waits sync.WaitGroup
		waits.Go(func() {
			if d := took(func() { _, _ = remover.QueueDelete("doomed", false, false, false) }); d > 1200*time.Millisecond {
				t.Errorf("a removal took %v", d)
			}
		})
		for i := range steps {
			for name, do := range map[string]func(ch *rabbit.Channel){
				"connecting": func(*rabbit.Channel) {},
				"a passive declaration": func(ch *rabbit.Channel) {
					must(t, ch.ExchangeDeclarePassive("newest", "fanout", true, false, false, false, nil))
				},
				"declaring again":    func(ch *rabbit.Channel) { declareTopology(t, ch, fmt.Sprint("q", i)) },
				"a confirm":          func(ch *rabbit.Channel) { confirmOne(t, ch, fmt.Sprint("q-used", i)) },
				"a sensor's CONNECT": func(*rabbit.Channel) { healthy.device(sensor(fmt.Sprint("sensor", i))) },
			} {
				waits.Go(func() {
					var ch *rabbit.Channel
					if d := max(took(func() { ch = healthy.channel() }), took(func() { do(ch) })); d > 250*time.Millisecond {
						t.Errorf("at step %d, %s took %v", i, name, d)
					}
				})
			}
			time.Sleep(220 * time.Millisecond)
		}
		waits.Wait()
	})
}

// spread rebalances, and returns the masters by node, and why some have stayed.
func (n *Node) spread() (masters map[string]int, stayed string) {
	n.c.t.Helper()
	masters = map[string]int{}
	must(n.c.t, n.askWithin(2*time.Minute, func(ctx context.Context, a admin.Node) error {
		counts, err := admin.Rebalance.All(ctx, a, admin.Rebalancing{})
		for _, count := range counts {
			masters[count.Node] = count.Masters
			stayed += count.Stayed
		}
		return err
	}))
	return masters, stayed
}
