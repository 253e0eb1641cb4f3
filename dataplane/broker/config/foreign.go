package config

import (
	"slices"
	"strings"
)

// foreignKey is a key of RabbitMQ that has no effect in Warren. In its name, "*" matches any one segment and "**" one or more.
type foreignKey struct {
	name string
	why  string
	// harmless lists the values with which the key may be ignored; nil means all. Any other value prevents the start, because ignoring it
	// would allow access that the file forbids, or leave messages with fewer copies than the file asks for.
	harmless []string
}

// Why keys have no effect.
const (
	noPlugins   = "Warren has no plugins"
	ownRights   = "Warren's authentication backends have no such setting"
	noSuchAPI   = "Warren's HTTP API has no such setting"
	noErlang    = "Warren does not run on Erlang"
	logForm     = "lines of the log have one form as text, and one as JSON"
	oneRotation = "log.file.rotation applies to all log files"
	noCategory  = "Warren's log has no such category"
	noJournal   = "Warren logs to standard error, which systemd's journal reads"
	otherStore  = "Warren's message store has no such setting"
	otherMeta   = "Warren's metadata store has no such setting"
	byList      = "nodes form a cluster by cluster_formation.classic_config"
	byNumber    = "the names of the nodes follow from this node's own name and cluster_formation.target_cluster_size_hint"
	kernelsWork = "the system's setting applies"
	goTLS       = "Go's TLS has no such setting"
	byListener  = "listeners.tcp and listeners.ssl say where the node listens"
	byOrigins   = "each origin has a numbered key, such as web_stomp.allow_origins.1"
	notThere    = "Warren has no such setting"
	webRequest  = "the request for a WebSocket has 64 KiB and handshake_timeout"

	byMQTTOrigins = "each origin has a numbered key, such as web_mqtt.allow_origins.1"
)

// foreignKeys is the table of RabbitMQ's keys (3.7 to 3.13) that have no effect here. The first matching entry applies, so a specific name
// comes before a wildcard that covers it. In the last column, nil makes every value harmless, and never makes none harmless.
func foreignKeys() []foreignKey {
	never := []string{}
	return []foreignKey{
		{"message_interceptors.**", "the interceptors are set_header_timestamp and set_header_routing_node", never},
		{"definitions.tls.**", "certificates and keys come from files, and Go's TLS has no other such setting", nil},
		{"definitions.hashing.algorithm", "definitions are compared by SHA-256", nil},
		{"ssl_options.verify_fun", noErlang, never},
		{"*.ssl.verify_fun", noErlang, never},
		{"ssl_options.cert", "certificates come from files: ssl_options.certfile", never},
		{"ssl_options.cacerts.*", "certificates come from files: ssl_options.cacertfile", never},
		{"ssl_options.key.*", "keys come from files: ssl_options.keyfile", never},
		{"*.ssl_options.cert", "certificates come from files: certfile", never},
		{"*.ssl_options.cacerts.*", "certificates come from files: cacertfile", never},
		{"*.ssl_options.key.*", "keys come from files: keyfile", never},
		{"ssl_options.sni_hosts.**", "all host names have the same certificate and checks", never},
		{"*.ssl.sni_hosts.**", "all host names have the same certificate and checks", never},
		{"tcp_listen_options.ip", byListener, never},
		{"tcp_listen_options.ifaddr", byListener, never},
		{"tcp_listen_options.bind_to_device", byListener, never},
		{"tcp_listen_options.netns", byListener, never},
		{"ssl_options.psk_identity", "TLS uses certificates", never},
		{"ssl_options.client_renegotiation", "clients may never renegotiate", []string{"false", "off"}},
		{"ssl_allow_poodle_attack", "SSL 3 is not supported", []string{"false", "off"}},
		{"ssl_options.secure_renegotiate", goTLS, nil},
		{"ssl_options.reuse_sessions", "sessions are not resumed", nil},
		{"ssl_options.dh", goTLS, nil},
		{"ssl_options.dhfile", goTLS, nil},
		{"ssl_options.log_alert", goTLS, nil},
		{"ssl_options.log_level", goTLS, nil},
		{"ssl_options.bypass_pem_cache", "changed files are reloaded automatically", nil},

		{"management.listener.ssl_opts.**", "management.listener.ssl is not true", nil},
		{"management.**", noSuchAPI, nil},
		{"management_agent.**", noSuchAPI, nil},
		{"prometheus.**", noSuchAPI, nil},
		{"stomp.tcp_listen_options.ip", "stomp.listeners say where the node listens", never},
		{"stomp.tcp_listen_options.*", kernelsWork, nil},
		{"stomp.**", notThere, nil},
		{"web_stomp.ssl.*", goTLS, nil},
		{"web_stomp.cowboy_opts.*", webRequest, nil},
		{"web_stomp.ws_opts.idle_timeout", "heart-beats and TCP's keep-alive find dead clients", nil},
		{"web_stomp.allow_origins", byOrigins, never},
		{"web_stomp.allow_origin", byOrigins, never},
		{"web_stomp.allow_origin.**", byOrigins, never},
		{"web_stomp.**", notThere, nil},
		{"mqtt.tcp_listen_options.ip", "mqtt.listeners say where the node listens", never},
		{"mqtt.tcp_listen_options.*", kernelsWork, nil},
		{"mqtt.retained_message_store_dets_sync_interval", "retained messages are always replicated, and on disk", nil},
		{"mqtt.**", notThere, nil},
		{"web_mqtt.ssl.*", goTLS, nil},
		{"web_mqtt.cowboy_opts.*", webRequest, nil},
		{"web_mqtt.ws_opts.idle_timeout", "the keep-alive of MQTT and that of TCP find dead clients", nil},
		{"web_mqtt.allow_origins", byMQTTOrigins, never},
		{"web_mqtt.allow_origin", byMQTTOrigins, never},
		{"web_mqtt.allow_origin.**", byMQTTOrigins, never},
		{"web_mqtt.**", notThere, nil},
		{"web_dispatch.**", noPlugins, nil},
		{"stream.**", noPlugins, nil},
		{"amqp1_0.protocol_strict_mode", "what Warren lacks of AMQP 1.0 is always refused", nil},
		{"amqp1_0.**", notThere, nil},
		// These two groups have no wildcard of their own, because a misspelt key there may be meant to restrict users.
		{"auth_ldap.connection_pool_size", ownRights, nil},
		{"auth_ldap.idle_timeout", ownRights, nil},
		{"auth_ldap.log", ownRights, nil},
		{"auth_ldap.servers", ownRights, nil},
		{"auth_ldap.ssl_options", ownRights, nil},
		{"auth_ldap.ssl_options.**", ownRights, nil},
		{"auth_http.authorization_failure_disclosure", ownRights, nil},
		{"auth_http.ssl_options", ownRights, nil},
		{"auth_http.ssl_options.**", ownRights, nil},
		{"auth_oauth2.https.verify", "the issuer's certificate is always checked; auth_oauth2.https.cacertfile names its authority", []string{"verify_peer"}},
		{"auth_oauth2.https.peer_verification", "the issuer's certificate is always checked; auth_oauth2.https.cacertfile names its authority", []string{"verify_peer"}},
		{"auth_oauth2.https.hostname_verification", "the issuer's certificate is always checked", []string{"wildcard"}},
		{"auth_oauth2.https.*", goTLS, nil},
		{"auth_oauth2.discovery_endpoint_params.**", "set auth_oauth2.jwks_uri to the full URL of the keys", never},
		{"auth_oauth2.resource_server_type", "rich authorization requests are not read, only scopes", never},
		{"auth_oauth2.resource_servers.**", "a resource server has id, scope_prefix, additional_scopes_key and oauth_provider_id", never},
		{"auth_oauth2.oauth_providers.*.https.verify", "the issuer's certificate is always checked", []string{"verify_peer"}},
		{"auth_oauth2.oauth_providers.*.https.hostname_verification", "the issuer's certificate is always checked", []string{"wildcard"}},
		{"auth_oauth2.oauth_providers.**", "a provider has issuer, jwks_uri, https.cacertfile and the endpoints of a sign-in", never},
		{"auth_cache.**", ownRights, nil},
		{"trust_store.**", "trusted certificates come from trust_store.directory", nil},
		{"event_exchange.**", "events are published as AMQP 0-9-1 messages", nil},
		{"federation.**", noPlugins, nil},
		{"shovel.**", noPlugins, nil},
		{"tracing.**", noPlugins, nil},
		{"aws.**", noPlugins, nil},

		{"distribution.**", "warren.internode.listen sets the port between nodes", nil},
		{"erlang.**", noErlang, nil},
		{"sysmon_handler.**", noErlang, nil},
		{"credentials_obfuscation.*", noErlang, nil},
		{"net_ticktime", "warren.heartbeat_interval and warren.unreachable_after control failure detection", nil},
		{"cluster_keepalive_interval", "warren.heartbeat_interval and warren.unreachable_after control failure detection", nil},
		{"background_gc_enabled", noErlang, nil},
		{"background_gc_target_interval", noErlang, nil},
		{"default_worker_pool_size", noErlang, nil},
		{"delegate_count", noErlang, nil},
		{"hipe_compile", noErlang, nil},
		{"socket_writer.gc_threshold", noErlang, nil},
		{"num_acceptors.*", "Warren has no acceptor pool", nil},
		{"collect_statistics", notThere, nil},
		{"collect_statistics_interval", notThere, nil},
		{"vhost_restart_strategy", notThere, nil},
		{"deprecated_features.**", "Warren does not deprecate these features", nil},
		{"node_tags.*", notThere, nil},
		{"cluster_tags.*", notThere, nil},

		{"queue_index_embed_msgs_below", otherStore, nil},
		{"classic_queue.**", otherStore, nil},
		{"message_store_shutdown_timeout", otherStore, nil},
		{"vm_memory_high_watermark_paging_ratio", otherStore, nil},
		{"vm_memory_calculation_strategy", "the operating system's figure for the process is used", nil},
		{"memory_monitor_interval", notThere, nil},
		{"quorum_queue.compute_checksums", "every stored message has a checksum", nil},
		{"quorum_queue.continuous_membership_reconciliation.**", "groups always grow to their size: x-quorum-initial-group-size, or the policy key target-group-size", nil},
		{"mnesia_table_loading_retry_limit", otherMeta, nil},
		{"mnesia_table_loading_retry_timeout", otherMeta, nil},
		{"raft.**", otherMeta, nil},
		{"metadata_store.**", otherMeta, nil},

		{"log.console.**", logForm, nil},
		{"log.file.**", logForm, nil},
		{"log.default.rotation.*", oneRotation, nil},
		{"log.exchange", "there is no exchange for the log", nil},
		{"log.exchange.**", "there is no exchange for the log", nil},
		{"log.syslog.ssl_options.**", "lines go to the syslog server with udp or tcp", nil},
		{"log.syslog.**", logForm, nil},
		{"log.journald", noJournal, nil},
		{"log.journald.**", noJournal, nil},
		{"log.channel.**", oneRotation, nil},
		{"log.connection.**", oneRotation, nil},
		{"log.federation.**", oneRotation, nil},
		{"log.mirroring.**", oneRotation, nil},
		{"log.queue.**", oneRotation, nil},
		{"log.ra.**", oneRotation, nil},
		{"log.upgrade.**", noCategory, nil},
		{"log.prelaunch.**", noCategory, nil},
		{"log.summarize_process_state", noErlang, nil},
		{"log.error_logger_format_depth", noErlang, nil},

		{"cluster_formation.node_type", "a node keeps its data on disk", nil},
		{"cluster_formation.discovery_retry_interval", byList, nil},
		{"cluster_formation.discovery_retry_limit", byList, nil},
		{"cluster_formation.internal_lock_retries", byList, nil},
		{"cluster_formation.lock_retry_limit", byList, nil},
		{"cluster_formation.lock_retry_timeout", byList, nil},
		{"cluster_formation.randomized_startup_delay_range.*", byList, nil},
		{"cluster_formation.registration.**", byList, nil},
		{"cluster_formation.node_cleanup.**", "nodes are never removed automatically", nil},
		{"cluster_formation.proxy.**", byList, nil},
		{"cluster_formation.dns.**", byNumber, nil},
		{"cluster_formation.k8s.**", byNumber, nil},
		{"cluster_formation.consul.**", byList, nil},
		{"cluster_formation.etcd.**", byList, nil},
		{"cluster_formation.aws.**", byList, nil},
		{"cluster_partition_handling.pause_if_all_down.**", "pause_minority is used: a cluster never has two masters", nil},

		{"tcp_listen_options.*", kernelsWork, nil},
	}
}

// foreignSince4 is like foreignKeys for the keys that RabbitMQ 4 has added. In a file of Erlang terms, they only give a warning.
func foreignSince4() []foreignKey {
	never := []string{}
	return []foreignKey{
		{"link_max_per_session", "the limit of a session's links is fixed (docs/reference/limits.md)", nil},
		{"quorum_queue.commands_soft_limit", "the node's memory budget decides when publishers are slowed", nil},
		{"consumer_disconnected_timeout", "a consumer's messages return as soon as its node is declared down", nil},
		{"cluster_exchange_limit", "the number of exchanges cannot be limited", []string{"infinity"}},
		{"exchange_types.local_random.enabled", "all types of exchanges are always there", []string{"true"}},
		{"queue_types.*.enabled", "only quorum queues can be switched off, by warren.quorum_queues_as_mirrored = false", []string{"true"}},
		{"prevent_startup_if_node_was_reset", "a node that was reset starts, and joins its configured peers again", []string{"false"}},
		{"http_dispatch.auth_backends.**", "auth_backends applies to HTTP, too", never},
		{"ssl_options.crl_sources.**", "revocation lists have other keys (docs/reference/configuration.md)", never},
	}
}

// matchForeign compares the segments of a key with those of a foreign one.
func matchForeign(pattern, parts []string) bool {
	for i, segment := range pattern {
		switch {
		case i >= len(parts):
			return false
		case segment == "**":
			return true
		case segment != "*" && segment != parts[i]:
			return false
		}
	}
	return len(pattern) == len(parts)
}

func findForeign(table []foreignKey, parts []string) (f foreignKey, ok bool) {
	for _, f := range table {
		if matchForeign(strings.Split(f.name, "."), parts) {
			return f, true
		}
	}
	return f, false
}

// setForeign ignores a foreign key with a warning, or refuses it.
func (p *parser) setForeign(f foreignKey, s Setting) {
	switch {
	case f.harmless == nil || slices.Contains(f.harmless, lowerBool(s.Value)):
		p.warn("%s has no effect: %s", safeKeyName(s.Key), f.why)
	case len(f.harmless) == 0: // the value may be a secret
		p.failIfUsed(s.Key, "%s is not supported: %s; remove the line", safeKeyName(s.Key), f.why)
	default:
		p.failIfUsed(s.Key, "%s: %q is not supported: %s; use %s", safeKeyName(s.Key), clip(s.Value), f.why, strings.Join(f.harmless, " or "))
	}
}
