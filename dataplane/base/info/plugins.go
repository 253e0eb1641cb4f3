package info

import (
	"slices"
	"strings"
)

// PluginAMQP10 is the plugin for AMQP 1.0. It is always enabled, because it has no port of its own.
const PluginAMQP10 = "rabbitmq_amqp1_0"

// Plugins returns the names of RabbitMQ's plugins whose function is built in.
func Plugins() []string {
	return []string{
		PluginAMQP10,
		"rabbitmq_auth_backend_cache", "rabbitmq_auth_backend_http", "rabbitmq_auth_backend_ldap", "rabbitmq_auth_backend_oauth2",
		"rabbitmq_auth_mechanism_ssl", "rabbitmq_consistent_hash_exchange", "rabbitmq_delayed_message_exchange", "rabbitmq_event_exchange",
		"rabbitmq_federation", "rabbitmq_federation_management", "rabbitmq_management", "rabbitmq_management_agent",
		"rabbitmq_peer_discovery_common", "rabbitmq_peer_discovery_k8s", "rabbitmq_prometheus", "rabbitmq_random_exchange",
		"rabbitmq_recent_history_exchange", "rabbitmq_shovel", "rabbitmq_shovel_management", "rabbitmq_web_dispatch",
	}
}

// The plugins that open ports for clients of other protocols. They are built in, too, and off until they are enabled.
const (
	PluginSTOMP    = "rabbitmq_stomp"
	PluginWebSTOMP = "rabbitmq_web_stomp"
	PluginMQTT     = "rabbitmq_mqtt"
	PluginWebMQTT  = "rabbitmq_web_mqtt"
)

// ProtocolPlugins returns the names of the plugins that open ports for MQTT and STOMP.
func ProtocolPlugins() []string {
	return []string{PluginMQTT, PluginSTOMP, PluginWebMQTT, PluginWebSTOMP}
}

// WithNeededPlugins returns the plugins together with their dependencies, sorted. As in RabbitMQ, the WebSocket plugin of a protocol also
// enables the protocol's plain plugin.
func WithNeededPlugins(plugins []string) []string {
	all := slices.Clone(plugins)
	if slices.Contains(plugins, PluginWebSTOMP) {
		all = append(all, PluginSTOMP)
	}
	if slices.Contains(plugins, PluginWebMQTT) {
		all = append(all, PluginMQTT)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// PluginOf returns which of ProtocolPlugins serves a connection's Protocol, or "" if none does.
func PluginOf(protocol string) string {
	switch {
	case strings.HasPrefix(protocol, ProtocolSTOMP):
		return PluginSTOMP
	case strings.HasPrefix(protocol, ProtocolWebSTOMP):
		return PluginWebSTOMP
	case strings.HasPrefix(protocol, ProtocolMQTT):
		return PluginMQTT
	case strings.HasPrefix(protocol, ProtocolWebMQTT):
		return PluginWebMQTT
	}
	return ""
}

// The global parameters that map MQTT clients to virtual hosts. Each is a JSON object with string values.
const (
	MQTTVHostsByPort        = "mqtt_port_to_vhost_mapping"
	MQTTVHostsByCertificate = "mqtt_default_vhosts"
)
