package simulation

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/mqtt/mqtttest"
	mqtt "warren/dataplane/mqtt/packet"
)

// counter counts round trips between nodes, and compares them with the manual's table.
type counter struct {
	t      *testing.T
	manual string
	names  int
}

// trip is long beside the disks' times.
const trip = 100 * time.Millisecond

func (c *counter) fresh() string {
	c.names++
	return fmt.Sprint("q", c.names)
}

// count times an operation five times, at different moments between two heartbeats. prepare may be nil.
func (c *counter) count(row string, prepare, operation func()) {
	c.t.Helper()
	var most float64
	_, rest, _ := strings.Cut(c.manual, "\n| "+row+" | ")
	if _, err := fmt.Sscan(rest, &most); err != nil {
		c.t.Fatalf("the manual has no figure for %q: %v", row, err)
	}
	var trips []float64
	for range 5 {
		if prepare != nil {
			prepare()
		}
		time.Sleep(1130 * time.Millisecond)
		trips = append(trips, float64(took(operation))/float64(trip))
	}
	if slices.Sort(trips); trips[2] > most+0.2 || most == 0 && trips[4] > 0.2 {
		c.t.Errorf("%s: %.1f round trips, and the manual says %v", row, trips, most)
	}
	c.t.Logf("%.1f %s", trips, row)
}

// The clients use a follower of the metadata.
func TestRoundTrips(t *testing.T) {
	t.Parallel()
	manual, err := os.ReadFile("../../docs/reference/limits.md")
	must(t, err)
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, near, other := c.roles()
		leader.putPolicy("all", "^q", 0, mirrored)
		ch, far, n := near.channel(), other.channel(), &counter{t: t, manual: string(manual)}
		declareTopology(t, ch, "q")
		declareQueue(t, ch, "quorum", rabbit.Table{"x-queue-type": "quorum"})
		c.delay(func(_, _ string) bool { return true }, trip)
		time.Sleep(3 * time.Second)

		n.count("connecting, and opening a channel", nil, func() { near.channel() })
		n.count("a confirm at the master's node", nil, func() { confirmOne(t, ch, "q") })
		n.count("a confirm at another node", nil, func() { confirmOne(t, far, "q") })
		n.count("a confirm of a quorum queue, at its leader's node", nil, func() { confirmOne(t, ch, "quorum") })
		n.count("`basic.get` at the master's node", nil, func() {
			_, _, err := ch.Get("q", false)
			must(t, err)
		})
		n.count("a passive declaration of an exchange", nil, func() {
			must(t, ch.ExchangeDeclarePassive("x", "fanout", true, false, false, false, nil))
		})
		n.count("declaring an exchange, a queue and a binding that exist, at the master's node", nil,
			func() { declareTopology(t, ch, "q") })
		n.count("the same at another node, which asks the master for the queue's length", nil,
			func() { declareTopology(t, far, "q") })
		var key string
		bind := func() { key = n.fresh(); must(t, ch.QueueBind("q", key, "amq.direct", false, nil)) }
		n.count("a new binding", nil, bind)
		n.count("removing a binding", bind, func() { must(t, ch.QueueUnbind("q", key, "amq.direct", nil)) })
		n.count("a new mirrored queue and its first confirm", nil, func() {
			queue := n.fresh()
			declareQueue(t, ch, queue, nil)
			confirmOne(t, ch, queue)
		})
		n.count("an exclusive queue, its binding and its consumer", nil, func() {
			q, err := ch.QueueDeclare("", false, true, true, false, nil)
			must(t, err)
			must(t, ch.QueueBind(q.Name, "", "x", false, nil))
			_, err = ch.Consume(q.Name, "", false, false, false, false, nil)
			must(t, err)
		})
		countDevices(n, near, other)
	})
}

func TestRoundTripsOfFiveNodes(t *testing.T) {
	t.Parallel()
	stageOn(t, 5, func(t *testing.T, c *Cluster) {
		leader, near, _ := c.roles()
		leader.putPolicy("all", "^q", 0, mirrored)
		ch, n := near.channel(), &counter{t: t, manual: "\n| confirm | 2.5 \n| binding | 3 \n| again | 0 "}
		declareTopology(t, ch, "q")
		c.delay(func(_, _ string) bool { return true }, trip)
		time.Sleep(3 * time.Second)
		n.count("confirm", nil, func() { confirmOne(t, ch, "q") })
		n.count("binding", nil, func() { must(t, ch.QueueBind("q", n.fresh(), "amq.direct", false, nil)) })
		n.count("again", nil, func() { declareTopology(t, ch, "q") })
	})
}

func countDevices(n *counter, near, other *Node) {
	t := n.t
	const clean = "MQTT: connecting with a clean session"
	n.count(clean, nil, func() { near.device(sensor(n.fresh())) })
	near.device(withWill("makes the table of sessions here"))
	n.count(clean, nil, func() { other.device(sensor(n.fresh())) })
	const will = "MQTT: connecting with a will, and subscribing with QoS 1, at the node with the master of `amq.mqtt.sessions`"
	n.count(will, nil, func() { subscribeDevice(t, near.device(withWill(n.fresh())), n.fresh()) })
	n.count("the same at another node", nil, func() { subscribeDevice(t, other.device(withWill(n.fresh())), n.fresh()) })
	var meter mqtt.Login
	begin := func() {
		meter = mqtt.Login{ClientID: n.fresh()}
		c := near.device(meter)
		subscribeDevice(t, c, "orders")
		leaveDevice(t, c)
	}
	n.count("MQTT: resuming a session at the node where it began", begin, func() { near.device(meter) })
	n.count("resuming it at another node", begin, func() { other.device(meter) })
}

func leaveDevice(t *testing.T, c *mqtttest.Client) {
	must(t, c.Send(&mqtt.Packet{Type: mqtt.Disconnect}))
	c.Close()
}
