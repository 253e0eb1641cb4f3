package broker

import (
	"testing"

	"warren/dataplane/door/mqtt/packet"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// What others take from a device: a binding, the exchange, or the right to its will.

func TestMQTTClientHearsOfARemovedBinding(t *testing.T) {
	withMQTT(t, 2, "", func(t *testing.T, n []*member) {
		operator := n[1].client()
		d := n[0].device(lasting("d")).on("a", 1).on("b", 1).on("own", 1)
		d.off("own")
		d.leave()
		d = n[0].device(lasting("d")).isPresent(true)
		bystander := n[0].device(lasting("e")).on("a", 1)
		must.Succeed(t, operator.QueueUnbind(state.SessionPrefix+"dqos1", "a", "amq.topic", nil))
		refusedWith(t, d.ended(), packet.BrokerError)
		bystander.put(note("a", "for the other", 1), note("b", "kept", 1)).gets("for the other")
		n[1].device(lasting("d")).isPresent(false).Close() // it may not have got that CONNACK
		d = n[1].device(lasting("d")).isPresent(false)
		d.gets("kept")
		d.on("a", 1).leave()
		n[0].device(lasting("d")).isPresent(true)
	})
}

func TestMQTTClientsHearOfADeletedExchange(t *testing.T) {
	withMQTT(t, 1, "mqtt.exchange = devices", func(t *testing.T, n []*member) {
		operator := n[0].client()
		must.Succeed(t, operator.ExchangeDeclare("devices", "topic", true, false, false, false, nil))
		n[0].device(lasting("away")).on("a", 1).leave()
		connected := []*device{n[0].device(hello{}).on("a", 0), n[0].device(hello{}).on("a", 1), n[0].device(hello{}).on("$share/g/a", 1)}
		must.Succeed(t, operator.ExchangeDelete("devices", false, false))
		for _, d := range connected {
			refusedWith(t, d.ended(), packet.BrokerError)
		}
		if n[0].device(lasting("away")).isPresent(false).trySubscribe(packet.Filter{Text: "a", QoS: 1}) == nil {
			t.Error("a subscription works without its exchange")
		}
		must.Succeed(t, operator.ExchangeDeclare("devices", "topic", true, false, false, false, nil))
		n[0].device(lasting("away")).isPresent(false).on("a", 1).put(note("a", "again", 1)).gets("again")
	})
}
