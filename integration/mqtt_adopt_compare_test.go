//go:build compare

package integration

import (
	"slices"
	"strings"
	"testing"

	"warren/dataplane/info"
	"warren/dataplane/mqtt/packet"
	"warren/integration/cluster"
)

func identifiedAs(id uint32) packet.Property {
	return packet.Property{ID: packet.SubscriptionID, Number: id}
}

func (g *gadget) getsAs(body, topic string, qos byte, retain bool, id uint32) *packet.Packet {
	g.t.Helper()
	m := g.gets(body)
	if m.Topic != topic || m.QoS != qos || m.Retain != retain || m.Properties.Number(packet.SubscriptionID, 0) != id {
		g.t.Errorf("got %+v, want it from %s with QoS %d, retain %v and identifier %d", m, topic, qos, retain, id)
	}
	return m
}

// dieWithWill leaves a will that waits for so many seconds.
func dieWithWill(t *testing.T, at, id string, delay uint32) {
	will := &packet.Packet{Topic: "wills", Payload: []byte(id), QoS: 1, Properties: packet.Properties{{ID: packet.WillDelay, Number: delay}}}
	gadgetAt(t, at, id, packet.V5, will).Close()
}

const longTopic = "a/topic/of/more/than/two/blocks"

func leaveSessions(t *testing.T, at string) {
	gadgetAt(t, at, "three", packet.V311, nil).on(packet.Filter{Text: "a/+", QoS: 1}).on(packet.Filter{Text: "zero"}).leave()
	gadgetAt(t, at, "five", packet.V5, nil).
		on(packet.Filter{Text: "a/+", QoS: 1, NoLocal: true, RetainHandling: 2}, identifiedAs(7)).
		on(packet.Filter{Text: longTopic, RetainAsPublished: true}, identifiedAs(10_000)).
		on(packet.Filter{Text: "plain", QoS: 1}).on(packet.Filter{Text: "far", QoS: 1}, identifiedAs(200_000_000)).leave()
	gadgetAt(t, at, "mourner", packet.V5, nil).on(packet.Filter{Text: "wills", QoS: 1}).leave()
	writer := gadgetAt(t, at, "writer", packet.V5, nil).put("a/1", "1", 1, false)
	writer.did(writer.Publish(writer.patience(), &packet.Packet{Topic: "a/2", Payload: []byte("2"), QoS: 1, Properties: tagged}))
	writer.put("zero", "0", 1, false).leave()
	dieWithWill(t, at, "returns", 3000)
}

var tagged = packet.Properties{{ID: packet.UserProperty, Text: "k", Value: "v"}}

func sessionsGoOn(t *testing.T, at string) {
	five := gadgetAt(t, at, "five", packet.V5, nil).resumed()
	five.getsAs("1", "a/1", 1, false, 7)
	if m := five.getsAs("2", "a/2", 1, false, 7); !slices.Contains(m.Properties, tagged[0]) {
		t.Errorf("the message has the properties %+v", m.Properties)
	}
	five.put("a/3", "own", 1, false)
	writer := cleanGadget(t, at, "writer").put("a/4", "new", 1, false)
	five.getsAs("new", "a/4", 1, false, 7)
	writer.put(longTopic, "flagged", 1, true)
	five.getsAs("flagged", longTopic, 0, true, 10_000)
	writer.put("plain", "p", 1, true).put("far", "f", 1, false).leave()
	five.getsAs("p", "plain", 1, false, 0)
	five.getsAs("f", "far", 1, false, 0)
	five.on(packet.Filter{Text: "later", QoS: 2}, identifiedAs(8)).on(packet.Filter{Text: "$share/g/jobs", QoS: 1}).leave()

	three := gadgetAt(t, at, "three", packet.V311, nil).resumed()
	byQoS := map[byte]string{} // two queues have no common order
	for range 5 {
		m := three.take()
		three.did(three.Acknowledge(three.patience(), m))
		byQoS[m.QoS] += string(m.Payload) + " "
	}
	if byQoS[0] != "0 " || byQoS[1] != "1 2 own new " {
		t.Errorf("the client of MQTT 3.1.1 gets %v", byQoS)
	}
	three.leave()
}

// TestMQTTAdoption: devices find their sessions in Warren, after the way back in RabbitMQ, and then in Warren again.
func TestMQTTAdoption(t *testing.T) {
	old, ours := loopback(freePort(t)), loopback(freePort(t))
	t.Setenv("EXTRA_CONF", writeConf(t, "mqtt.listeners.tcp.1 = "+old+"\n"))
	p := startSinglePeer(t)
	p.must(t, "plugins", "1", "enable", "rabbitmq_mqtt")
	p.must(t, "ctl", "1", "enable_feature_flag", "all")
	c := cluster.StartConfigured(t, 1, "mqtt.listeners.tcp.1 = "+ours)
	o := &takeOver{c: c, movingLoad: &movingLoad{t: t}, old: []string{"amqp://guest:guest@" + p.address}, management: []string{p.management}}
	leaveSessions(t, old)
	live := cleanGadget(t, old, "live").on(packet.Filter{Text: "x"})
	var look string
	cluster.Eventually(t, hang, "step 1 names the client and the will", func() bool {
		look, _ = o.try("1. Inspect the old cluster", "")
		return strings.Contains(look, "MQTT clients cannot be passed through") && strings.Contains(look, "mqtt-will-returns")
	})
	hasAll(t, look, "retained messages of MQTT do not move", "mqtt at port", "again: far of mqtt-subscription-fiveqos1\n")
	o.does("2. Start passing clients through", "created")
	if _, err := tryGadget(t, ours, packet.Login{Version: packet.V5, ClientID: "five"}); err == nil {
		t.Error("Warren lets a device in before the switch")
	}
	o.refuses("4. Cut over", "", "clients left on the old cluster")
	live.leave()
	noClients := func() { o.await("no client is left", func(a info.Adoption) bool { return a.Old.Clients == 0 }) }
	dieWithWill(t, old, "gone", 20)
	noClients()
	o.forth()
	sessionsGoOn(t, ours)
	hasAll(t, c.Ctl(1, "list_queues", "name", "messages"), "mqtt-will-returns\t1")
	gadgetAt(t, ours, "returns", packet.V5, nil).leave()
	if queues := c.Ctl(1, "list_queues", "name", "messages"); strings.Contains(queues, "mqtt-will-returns") {
		t.Errorf("the will of a client that is back still waits:\n%s", queues)
	}
	mourner := gadgetAt(t, ours, "mourner", packet.V5, nil).resumed()
	mourner.getsAs("gone", "wills", 1, false, 0)
	mourner.leave()

	writer, expires := gadgetAt(t, ours, "writer", packet.V5, nil), packet.Properties{{ID: packet.MessageExpiry, Number: 3000}}
	writer.did(writer.Publish(writer.patience(), &packet.Packet{Topic: "a/5", Payload: []byte("back"), QoS: 1, Properties: expires}))
	writer.leave()
	o.refuses("Roll back", "", "amq.mqtt.retained (--accept mqtt)")
	if out, err := o.try("Roll back", "--accept mqtt"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	five := gadgetAt(t, old, "five", packet.V5, nil).resumed()
	if m := five.gets("back"); m.Topic != "a/5" {
		t.Errorf("a message comes back as %+v", m)
	}
	cleanGadget(t, old, "writer").put("a/6", "old options", 1, false).put("later", "no options", 1, false).leave()
	five.getsAs("old options", "a/6", 1, false, 7)
	five.getsAs("no options", "later", 1, false, 0)
	five.leave()
	noClients()
	o.forth()
	gadgetAt(t, ours, "three", packet.V311, nil).resumed().gets("back", "old options")
}
