//go:build compare

package compare

import (
	"slices"
	"strings"
	"testing"

	"warren/dataplane/base/info"
	"warren/dataplane/door/mqtt/packet"
	"warren/integration/cluster"
	"warren/integration/harness"
)

func identifiedAs(id uint32) packet.Property {
	return packet.Property{ID: packet.SubscriptionID, Number: id}
}

// dieWithWill leaves a will that waits for so many seconds.
func dieWithWill(t *testing.T, at, id string, delay uint32) {
	will := &packet.Packet{Topic: "wills", Payload: []byte(id), QoS: 1, Properties: packet.Properties{{ID: packet.WillDelay, Number: delay}}}
	harness.GadgetAt(t, at, id, packet.V5, will).Close()
}

const longTopic = "a/topic/of/more/than/two/blocks"

func leaveSessions(t *testing.T, at string) {
	harness.GadgetAt(t, at, "three", packet.V311, nil).On(packet.Filter{Text: "a/+", QoS: 1}).On(packet.Filter{Text: "zero"}).Leave()
	harness.GadgetAt(t, at, "five", packet.V5, nil).
		On(packet.Filter{Text: "a/+", QoS: 1, NoLocal: true, RetainHandling: 2}, identifiedAs(7)).
		On(packet.Filter{Text: longTopic, RetainAsPublished: true}, identifiedAs(10_000)).
		On(packet.Filter{Text: "plain", QoS: 1}).On(packet.Filter{Text: "far", QoS: 1}, identifiedAs(200_000_000)).Leave()
	harness.GadgetAt(t, at, "mourner", packet.V5, nil).On(packet.Filter{Text: "wills", QoS: 1}).Leave()
	writer := harness.GadgetAt(t, at, "writer", packet.V5, nil).Put("a/1", "1", 1, false)
	writer.Did(writer.Publish(writer.Context(), &packet.Packet{Topic: "a/2", Payload: []byte("2"), QoS: 1, Properties: tagged}))
	writer.Put("zero", "0", 1, false).Leave()
	dieWithWill(t, at, "returns", 3000)
}

var tagged = packet.Properties{{ID: packet.UserProperty, Text: "k", Value: "v"}}

func sessionsGoOn(t *testing.T, at string) {
	five := harness.GadgetAt(t, at, "five", packet.V5, nil).Resumed()
	five.GetsAs("1", "a/1", 1, false, 7)
	if m := five.GetsAs("2", "a/2", 1, false, 7); !slices.Contains(m.Properties, tagged[0]) {
		t.Errorf("the message has the properties %+v", m.Properties)
	}
	five.Put("a/3", "own", 1, false)
	writer := harness.CleanGadget(t, at, "writer").Put("a/4", "new", 1, false)
	five.GetsAs("new", "a/4", 1, false, 7)
	writer.Put(longTopic, "flagged", 1, true)
	five.GetsAs("flagged", longTopic, 0, true, 10_000)
	writer.Put("plain", "p", 1, true).Put("far", "f", 1, false).Leave()
	five.GetsAs("p", "plain", 1, false, 0)
	five.GetsAs("f", "far", 1, false, 0)
	five.On(packet.Filter{Text: "later", QoS: 2}, identifiedAs(8)).On(packet.Filter{Text: "$share/g/jobs", QoS: 1}).Leave()

	three := harness.GadgetAt(t, at, "three", packet.V311, nil).Resumed()
	byQoS := map[byte]string{} // two queues have no common order
	for range 5 {
		m := three.Take()
		three.Did(three.Acknowledge(three.Context(), m))
		byQoS[m.QoS] += string(m.Payload) + " "
	}
	if byQoS[0] != "0 " || byQoS[1] != "1 2 own new " {
		t.Errorf("the client of MQTT 3.1.1 gets %v", byQoS)
	}
	three.Leave()
}

// TestMQTTAdoption: devices find their sessions in Warren, after the way back in RabbitMQ, and then in Warren again.
func TestMQTTAdoption(t *testing.T) {
	old, ours := harness.Loopback(harness.FreePort(t)), harness.Loopback(harness.FreePort(t))
	t.Setenv("EXTRA_CONF", writeConf(t, "mqtt.listeners.tcp.1 = "+old+"\n"))
	p := startSinglePeer(t)
	p.must(t, "plugins", "1", "enable", "rabbitmq_mqtt")
	p.must(t, "ctl", "1", "enable_feature_flag", "all")
	c := cluster.StartConfigured(t, 1, "mqtt.listeners.tcp.1 = "+ours)
	o := &harness.TakeOver{Cluster: c, MovingLoad: &harness.MovingLoad{T: t}, Old: []string{"amqp://guest:guest@" + p.address}, Management: []string{p.management}}
	leaveSessions(t, old)
	live := harness.CleanGadget(t, old, "live").On(packet.Filter{Text: "x"})
	var look string
	cluster.Eventually(t, harness.Hang, "step 1 names the client and the will", func() bool {
		look, _ = o.Try("1. Inspect the old cluster", "")
		return strings.Contains(look, "MQTT clients cannot be passed through") && strings.Contains(look, "mqtt-will-returns")
	})
	harness.HasAll(t, look, "retained messages of MQTT do not move", "mqtt at port", "again: far of mqtt-subscription-fiveqos1\n")
	o.Does("2. Start passing clients through", "created")
	if _, err := harness.TryGadget(t, ours, packet.Login{Version: packet.V5, ClientID: "five"}); err == nil {
		t.Error("Warren lets a device in before the switch")
	}
	o.Refuses("4. Cut over", "", "clients left on the old cluster")
	live.Leave()
	noClients := func() { o.Await("no client is left", func(a info.Adoption) bool { return a.Old.Clients == 0 }) }
	dieWithWill(t, old, "gone", 20)
	noClients()
	o.Forth()
	sessionsGoOn(t, ours)
	harness.HasAll(t, c.Ctl(1, "list_queues", "name", "messages"), "mqtt-will-returns\t1")
	harness.GadgetAt(t, ours, "returns", packet.V5, nil).Leave()
	if queues := c.Ctl(1, "list_queues", "name", "messages"); strings.Contains(queues, "mqtt-will-returns") {
		t.Errorf("the will of a client that is back still waits:\n%s", queues)
	}
	mourner := harness.GadgetAt(t, ours, "mourner", packet.V5, nil).Resumed()
	mourner.GetsAs("gone", "wills", 1, false, 0)
	mourner.Leave()

	writer, expires := harness.GadgetAt(t, ours, "writer", packet.V5, nil), packet.Properties{{ID: packet.MessageExpiry, Number: 3000}}
	writer.Did(writer.Publish(writer.Context(), &packet.Packet{Topic: "a/5", Payload: []byte("back"), QoS: 1, Properties: expires}))
	writer.Leave()
	o.Refuses("Roll back", "", "amq.mqtt.retained (--accept mqtt)")
	if out, err := o.Try("Roll back", "--accept mqtt"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	five := harness.GadgetAt(t, old, "five", packet.V5, nil).Resumed()
	if m := five.Gets("back"); m.Topic != "a/5" {
		t.Errorf("a message comes back as %+v", m)
	}
	harness.CleanGadget(t, old, "writer").Put("a/6", "old options", 1, false).Put("later", "no options", 1, false).Leave()
	five.GetsAs("old options", "a/6", 1, false, 7)
	five.GetsAs("no options", "later", 1, false, 0)
	five.Leave()
	noClients()
	o.Forth()
	harness.GadgetAt(t, ours, "three", packet.V311, nil).Resumed().Gets("back", "old options")
}
