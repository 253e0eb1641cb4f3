package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/dataplane/door/mqtt/mqtttest"
	mqtt "warren/dataplane/door/mqtt/packet"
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
	slices.Sort(trips)
	if trips[2] > most+0.2 || most == 0 && trips[4] > 0.2 {
		c.t.Errorf("%s: %.1f round trips, and the manual says %v", row, trips, most)
	}
	c.t.Logf("%.1f %s", trips, row)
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
