package info

// Plugins returns the names of RabbitMQ's plugins whose function is built in.
func Plugins() []string {
	return []string{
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
)

// ProtocolPlugins returns those names.
func ProtocolPlugins() []string { return []string{PluginSTOMP, PluginWebSTOMP} }
