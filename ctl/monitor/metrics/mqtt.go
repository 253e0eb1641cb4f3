package metrics

import (
	"slices"

	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// mqttMetrics are the metrics that only nodes which serve MQTT send.
var mqttMetrics = []metric[figures]{
	{"warren", "mqtt_messages_dropped_total", "Messages with QoS 0 that slow subscribers have lost",
		func(f *figures) float64 { return float64(f.MQTT.Dropped) }},
	{"warren", "mqtt_session_queues", "Queues of MQTT sessions and shared subscriptions in the whole cluster",
		func(f *figures) float64 { return float64(f.MQTT.SessionQueues) }},
	{"warren", "mqtt_session_queues_limit", "Limit of those queues", func(f *figures) float64 { return float64(f.MQTT.SessionLimit) }},
	{"warren", "mqtt_retained_messages_limit", "Limit of the retained messages of each virtual host",
		func(f *figures) float64 { return float64(f.MQTT.RetainedLimit) }},
	{"warren", "mqtt_retained_bytes_limit", "Limit of the size of the retained messages of each virtual host",
		func(f *figures) float64 { return float64(f.MQTT.RetainedBytes) }},
}

// servesMQTT says whether the node sends the metrics of MQTT. It stays true if the plugin is disabled after clients have used it, so that
// their counts do not vanish.
func (f figures) servesMQTT() bool {
	return slices.Contains(f.Plugins, info.PluginMQTT) || f.MQTT.SessionQueues > 0 ||
		slices.ContainsFunc(f.Protocols, func(p info.ProtocolTraffic) bool {
			return slices.Index(info.GlobalLabels(), p.Protocol) > 0 && p.Messages.Any() // the first label is AMQP's, and all others are MQTT's
		})
}

func (c *collector) sendMQTT(f *figures) {
	if !f.servesMQTT() {
		return
	}
	for _, m := range mqttMetrics {
		if c.wants(m.family) && f.hasValueFor(m.name) {
			c.sendAs("warren_"+m.name, m.help, m.of(f), nil)
		}
	}
}

// sendRetained sends the number and size of retained MQTT messages, which each virtual host keeps in an internal queue. They are never summed
// up, since the limits apply to each virtual host.
func (c *collector) sendRetained(queues []*info.Queue) {
	if !c.wants("queue_coarse_metrics") {
		return
	}
	for _, q := range queues {
		if q.Name == state.RetainedTable {
			vhost := label("vhost", q.VHost)
			c.sendAs("warren_mqtt_retained_messages", "Retained messages, from the node with their master", float64(q.MessagesReady), vhost)
			c.sendAs("warren_mqtt_retained_bytes", "Size of their payloads", float64(q.MessageBytesReady), vhost)
		}
	}
}
