package broker

import (
	"testing"

	"warren/dataplane/door/mqtt/packet"
	"warren/metadata/state"
)

// What enters the queues and tables of MQTT, and what does not.

func TestMQTTNotesOfASessionRouteNothing(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		n[0].policy("qos1$", `{"max-length":1}`)
		n[0].device(lasting("d")).on("a", 0).on("b", 1).on("$share/g/c", 1).leave()
		writer := n[0].device(hello{}).put(note("b", "kept", 1))
		if answer := writer.must(note("$share", "for nobody", 1), packet.PubAck); answer.Reason != packet.NoSubscribers {
			t.Errorf("the PUBACK has 0x%02X", answer.Reason)
		}
		d := n[0].device(lasting("d")).isPresent(true)
		d.gets("kept")
		d.on("$share", 2).put(note("$share", "subscribed", 1)).gets("subscribed")
	})
}

func TestMQTTRefusedQoS2IsNotSentLater(t *testing.T) {
	withMQTT(t, 1, "warren.mqtt_retained_limit = 1", func(t *testing.T, n []*member) {
		writer := n[0].device(lasting("d")).put(retained("first", "x", 1))
		reader := n[0].device(hello{}).on("a", 2)
		refusedWith(t, writer.tryPut(retained("a", "refused", 2)), packet.BrokerError)
		n[0].device(hello{id: "d"})
		n[0].tableIsEmpty(state.SessionTable)
		reader.gets()
	})
}

func TestMQTTTablesKeepTheirCopiesUnderAPolicy(t *testing.T) {
	withMQTT(t, 3, "", func(t *testing.T, n []*member) {
		n[0].policy(".", `{"ha-mode":"exactly","ha-params":1}`)
		n[0].device(lasting("d")).put(retained("a", "x", 2))
		n[0].awaitMirrors(state.RetainedTable, 2)
		n[0].awaitMirrors(state.SessionTable, 2)
	})
}

func TestMQTTHiddenTopicsTakeNoRoomInASession(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		n[0].policy("qos1$", `{"max-length":3}`)
		n[0].device(lasting("d")).on("#", 1).on("+/b", 1).on("$wanted/#", 1).leave()
		n[0].device(hello{}).put(note("a", "kept", 1), note("$wanted/b", "wanted", 1), note("$a/b", "", 1), note("$a", "", 1))
		n[0].device(lasting("d")).isPresent(true).gets("kept", "wanted")
	})
}

func TestMQTTWillDoesNotWaitToBeRetained(t *testing.T) {
	withMQTT(t, 1, "warren.mqtt_retained_limit = 1", func(t *testing.T, n []*member) {
		watcher := n[0].device(hello{}).on("state", 1).put(retained("other", "x", 1))
		n[0].device(hello{id: "d", will: retained("state", "offline", 1)}).Close()
		watcher.gets("offline")
		n[0].tableIsEmpty(state.SessionTable)
	})
}

func TestMQTTWithoutAStoreRefusesNoRetainedMessage(t *testing.T) {
	withMQTT(t, 1, "mqtt.retained_message_store = rabbit_mqtt_retained_msg_store_noop", func(t *testing.T, n []*member) {
		n[0].device(hello{}).on("a", 1).put(retained("a", "x", 1)).gets("x")
		n[0].device(hello{}).on("a", 1).gets()
	})
}
