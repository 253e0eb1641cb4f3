package config

// pluginGroups maps the plugins whose function is built in to the first segment of their keys.
var pluginGroups = map[string]string{
	"rabbitmq_management":          "management",
	"rabbitmq_trust_store":         "trust_store",
	"syslog":                       "log.syslog",
	"kernel":                       "kernel",
	"rabbitmq_prometheus":          "prometheus",
	PluginTimestamp:                "message_timestamp",
	"rabbitmq_amqp1_0":             "amqp1_0",
	"rabbitmq_stomp":               "stomp",
	"rabbitmq_web_stomp":           "web_stomp",
	"rabbitmq_mqtt":                "mqtt",
	"rabbitmq_web_mqtt":            "web_mqtt",
	"rabbitmq_auth_backend_ldap":   "auth_ldap",
	"rabbitmq_auth_backend_http":   "auth_http",
	"rabbitmq_auth_backend_cache":  "auth_cache",
	"rabbitmq_auth_backend_oauth2": "auth_oauth2",
}

// confNames maps the path of a setting in Erlang's terms to its key in rabbitmq.conf, where they differ. Outer names are replaced first.
var confNames = map[string]string{
	"product_name":                  "product.name",
	"product_version":               "product.version",
	"quorum_cluster_size":           "quorum_queue.initial_cluster_size",
	"definitions.local_path":        "definitions.local.path",
	"definitions.hashing_algorithm": "definitions.hashing.algorithm",
	"definitions.ssl_options":       "definitions.tls",
	"definitions.url":               "definitions.https.url",

	"incoming_message_interceptors.set_header_timestamp":    "message_interceptors.incoming.set_header_timestamp.overwrite",
	"incoming_message_interceptors.set_header_routing_node": "message_interceptors.incoming.set_header_routing_node.overwrite",

	"web_stomp.tcp_config": "web_stomp.tcp",
	"web_stomp.ssl_config": "web_stomp.ssl",

	"web_mqtt.tcp_config":     "web_mqtt.tcp",
	"web_mqtt.ssl_config":     "web_mqtt.ssl",
	"web_mqtt.cowboy_ws_opts": "web_mqtt.ws_opts",

	"log_root":             "log.dir",
	"log.console.enabled":  "log.console",
	"log.file.file":        "log.file",
	"log.file.size":        "log.file.rotation.size",
	"log.file.count":       "log.file.rotation.count",
	"log.file.date":        "log.file.rotation.date",
	"log.file.compress":    "log.file.rotation.compress",
	"log.syslog.enabled":   "log.syslog",
	"log.syslog.dest_host": "log.syslog.host",
	"log.syslog.dest_port": "log.syslog.port",
	"log.syslog.app_name":  "log.syslog.identity",
	"log.categories":       "log",

	"management.tcp_config":                "management.tcp",
	"management.ssl_config":                "management.ssl",
	"management.ssl.ssl_opts":              "management.ssl",
	"management.max_http_body_size":        "management.http.max_body_size",
	"management.cors_allow_origins":        "management.cors.allow_origins",
	"management.cors_max_age":              "management.cors.max_age",
	"management.content_security_policy":   "management.csp.policy",
	"management.strict_transport_security": "management.hsts.policy",
	"prometheus.tcp_config":                "prometheus.tcp",
	"prometheus.ssl_config":                "prometheus.ssl",
	"prometheus.ssl.ssl_opts":              "prometheus.ssl",

	"kernel.inet_dist_use_interface": "distribution.listener.interface",

	"auth_ldap.vhost_access_query":                 "auth_ldap.queries.vhost_access",
	"auth_ldap.resource_access_query":              "auth_ldap.queries.resource_access",
	"auth_ldap.topic_access_query":                 "auth_ldap.queries.topic_access",
	"auth_ldap.tag_queries":                        "auth_ldap.queries.tags",
	"auth_ldap.ssl_options.server_name_indication": "auth_ldap.ssl_options.sni",
	"auth_http.ssl_options.server_name_indication": "auth_http.ssl_options.sni",

	"auth_oauth2.depth":                 "auth_oauth2.https.depth",
	"auth_oauth2.key_config":            "auth_oauth2",
	"auth_oauth2.extra_scopes_source":   "auth_oauth2.additional_scopes_key",
	"auth_oauth2.cacertfile":            "auth_oauth2.https.cacertfile",
	"auth_oauth2.peer_verification":     "auth_oauth2.https.peer_verification",
	"auth_oauth2.hostname_verification": "auth_oauth2.https.hostname_verification",
	"auth_oauth2.crl_check":             "auth_oauth2.https.crl_check",
}

// formatters maps RabbitMQ's modules to the values of log.*.formatter.
var formatters = map[string]string{"rabbit_logger_json_fmt": "json", "rabbit_logger_text_fmt": "plaintext"}
