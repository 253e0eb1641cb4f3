package simulation

import (
	"fmt"
	"strings"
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

// A mirror that is a second away answers late, but is not silent.
func TestStagedDistantMirrorIsNotSilent(t *testing.T) {
	t.Parallel()
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, _, far := c.roles()
		leader.putPolicy("all", "^q", 0, mirrored)
		ch := leader.channel()
		declareQueue(t, ch, "q", nil)
		c.delay(far.touches, farthest)
		time.Sleep(5 * time.Second)
		for range 10 {
			confirmOne(t, ch, "q")
			time.Sleep(1300 * time.Millisecond)
		}
		if strings.Contains(c.log.text(), "it does not answer") {
			t.Error("the mirror was taken for a silent one")
		}
	})
}

// All that clients and operators do works with a node that is a second away, through it and through the others.
func TestStagedDistantNode(t *testing.T) {
	t.Parallel()
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		far, near, third := c.roles() // it leads at first
		far.putPolicy("all", "^q", 0, mirrored)
		c.delay(far.touches, farthest)
		round := 0
		works := func(when string, nodes ...*Node) {
			c.Note(when)
			for _, n := range nodes {
				round++
				user := admin.Credentials{Name: fmt.Sprint("user", round), Password: "first"}
				ch := n.channel()
				must(t, order(n, admin.AddUser, user))
				must(t, order(n, admin.ChangePassword, user))
				must(t, order(n, admin.DeleteUser, admin.Named{Name: user.Name}))
				declareTopology(t, ch, fmt.Sprint("q", round))
				confirmOne(t, ch, fmt.Sprint("q", round))
				_, err := ch.QueueDelete(fmt.Sprint("q", round), false, false, false)
				must(t, err)
				subscribeDevice(t, n.device(withWill("lamp")), "topic")
			}
		}
		time.Sleep(30 * time.Second)
		if leader, _, _ := c.roles(); leader == far {
			t.Error("the distant node still leads")
		}
		before := len(c.log.text())
		works("all are up", near, far)
		if since := c.log.text()[before:]; strings.Contains(since, "level=WARN") || strings.Contains(since, "level=ERROR") {
			t.Error("a node complains of a healthy cluster")
		}

		leader, _, _ := c.roles()
		survivor := map[*Node]*Node{near: third, third: near}[leader]
		leader.Kill()
		time.Sleep(15 * time.Second)
		works("the majority needs the distant node", survivor, far)
		leader.Start()
		time.Sleep(20 * time.Second)

		must(t, far.Stop())
		far.Start()
		time.Sleep(20 * time.Second)
		works("it has restarted", far)
		far.wipe()
		far.ensure()
		time.Sleep(time.Minute)
		works("it has joined with an empty disk", far)
		c.reportedHealthy()
	})
}
