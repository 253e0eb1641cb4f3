package config

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestParseAccepts(t *testing.T) {
	for _, tc := range []struct {
		name, text string
		want       func(c *Config)
	}{
		{"empty", "", func(*Config) {}},
		{"comments and blank lines", "# a\n\n  ## b\r\n\t# c = d\n", func(*Config) {}},
		{"default port", "listeners.tcp.default = 5673", func(c *Config) { c.Listeners = []Listener{{Port: 5673}} }},
		{
			"numbered listeners in order", "listeners.tcp.10 = 5\nlisteners.tcp.2=127.0.0.1:4\nlisteners.tcp.1 = [::1]:3",
			func(c *Config) {
				c.Listeners = []Listener{{Host: "::1", Port: 3}, {Host: "127.0.0.1", Port: 4}, {Host: "", Port: 5}}
			},
		},
		{
			"IPv6 as RabbitMQ writes it", "listeners.tcp.1 = ::1:5672\nlisteners.tcp.2 = :::5673",
			func(c *Config) { c.Listeners = []Listener{{Host: "::1", Port: 5672}, {Host: "::", Port: 5673}} },
		},
		{
			"limits of clients", "handshake_timeout = 5000\nconnection_max = 7\nmax_message_size = 1000\nconsumer_timeout = 60000",
			func(c *Config) {
				c.HandshakeTimeout, c.ConnectionMax, c.MaxMessageSize, c.ConsumerTimeout = 5*time.Second, 7, 1000, time.Minute
			},
		},
		{
			"sockets", "tcp_listen_options.nodelay = false\ntcp_listen_options.keepalive = false\ntcp_listen_options.sndbuf = 1000\n" +
				"tcp_listen_options.recbuf = 2000\ntcp_listen_options.linger.on = true\ntcp_listen_options.linger.timeout = 3",
			func(c *Config) {
				c.TCP = TCP{SendBuffer: 1000, ReceiveBuffer: 2000, Linger: true, LingerTime: 3 * time.Second}
			},
		},
		{
			"default user", "default_user_tags.monitoring = true\ndefault_user_tags.policymaker = true\ndefault_user_tags.x = false\n" +
				"default_permissions.configure = a\ndefault_permissions.write = b\ndefault_permissions.read = c",
			func(c *Config) {
				c.DefaultUserTags, c.DefaultPermissions = []string{"monitoring", "policymaker"}, Permissions{"a", "b", "c"}
			},
		},
		{
			"definitions", "definitions.import_backend = local_filesystem\ndefinitions.local.path = /d\ndefinitions.skip_if_unchanged = true",
			func(c *Config) { c.Definitions, c.DefinitionsOnce = "/d", true },
		},
		{"quorum queues", "warren.quorum_queues_as_mirrored = true", func(c *Config) { c.QueueTypes.QuorumAsMirrored, c.QuorumAsMirrored = "true", true }},
		{"balanced", "queue_leader_locator = balanced", func(c *Config) { c.QueueMasterLocator = "min-masters" }},
		{"no listeners", "listeners.tcp = none", func(c *Config) { c.Listeners = nil }},
		{"last one wins", "heartbeat = 5\nheartbeat = 7 # seconds", func(c *Config) { c.Heartbeat = 7 * time.Second }},
		{"heartbeat off", "heartbeat=0", func(c *Config) { c.Heartbeat = 0 }},
		{"frames and channels", "frame_max = 4096\nchannel_max = 0", func(c *Config) { c.FrameMax, c.ChannelMax = 4096, 0 }},
		{
			"user", "default_user = ops\ndefault_pass = 'a # b = c'\ndefault_vhost = /prod",
			func(c *Config) { c.DefaultUser, c.DefaultPassword, c.DefaultVHost = "ops", "a # b = c", "/prod" },
		},
		{"guest from anywhere", "loopback_users.guest = false", func(c *Config) { c.LoopbackUsers = nil }},
		{"nobody", "loopback_users = none", func(c *Config) { c.LoopbackUsers = nil }},
		{"another, with a dot", `loopback_users.an\.na = true`, func(c *Config) { c.LoopbackUsers = []string{"an.na", "guest"} }},
		{
			"peers",
			"cluster_name = prod-1\ncluster_formation.peer_discovery_backend = classic_config\n" +
				"cluster_formation.classic_config.nodes.2 = b@h2\ncluster_formation.classic_config.nodes.1 = a@h1\n" +
				"warren.cluster_formation.address.2 = 127.0.0.1:25673",
			func(c *Config) {
				c.ClusterName = "prod-1"
				c.Peers = []Peer{{"a@h1", "h1:25672"}, {"b@h2", "127.0.0.1:25673"}}
			},
		},
		{"pause_minority", "cluster_partition_handling = pause_minority", func(*Config) {}},
		{"log level", "log.console.level = debug", func(c *Config) { c.LogLevel = slog.LevelDebug }},
		{"memory, relative", "vm_memory_high_watermark.relative = 0.6", func(c *Config) { c.MemoryLimit = Limit{Relative: 0.6} }},
		{"memory, absolute", "vm_memory_high_watermark.absolute = 2GiB", func(c *Config) { c.MemoryLimit = Limit{Absolute: 2 << 30} }},
		{"disk", "disk_free_limit.absolute = 500MB", func(c *Config) { c.DiskFree = Limit{Absolute: 500_000_000} }},
		{"disk, relative", "disk_free_limit.relative = 1.5", func(c *Config) { c.DiskFree = Limit{Relative: 1.5} }},
		{"locator", "queue_master_locator = min-masters", func(c *Config) { c.QueueMasterLocator = "min-masters" }},
		{"batch", "mirroring_sync_batch_size = 100", func(c *Config) { c.SyncBatchSize = 100 }},
		{"batch of one means the default", "mirroring_sync_batch_size = 1", func(*Config) {}},
		{
			"inter-node", "warren.internode.listen = 127.0.0.1:25674\nwarren.internode.address = node3:25674",
			func(c *Config) {
				c.Internode = Internode{Listen: Listener{Host: "127.0.0.1", Port: 25674}, Address: "node3:25674"}
			},
		},
		{
			"inter-node TLS",
			"warren.internode.tls.cacertfile = /ca.pem\nwarren.internode.tls.certfile = /c.pem\nwarren.internode.tls.keyfile = /k.pem",
			func(c *Config) { c.Internode.TLS = TLS{"/ca.pem", "/c.pem", "/k.pem"} },
		},
		{
			"fast failover gives way to a key of its own, wherever that stands",
			"warren.lease = 3s\nwarren.fast_failover = true",
			func(c *Config) {
				c.Timing.FastFailover, c.Timing.HeartbeatInterval, c.Timing.UnreachableAfter = true, 200*time.Millisecond, time.Second
			},
		},
		{
			"timing",
			"warren.heartbeat_interval = 200ms\nwarren.lease = 1s\nwarren.unreachable_after = 1500ms\n" +
				"warren.mirror_replacement_delay = 2m\nwarren.recovery_wait = 0",
			func(c *Config) {
				c.Timing = Timing{200 * time.Millisecond, time.Second, 1500 * time.Millisecond, 2 * time.Minute, 0, false}
			},
		},
		{"names of the product", "product.name = Ours\nproduct.version = 9", func(c *Config) { c.Product = Product{"Ours", "9"} }},
		{"no limit of connections", "connection_max = infinity", func(*Config) {}},
		{"nothing of a group", "tcp_listen_options = none\nssl_options = none\nlisteners.ssl = none", func(*Config) {}},
		{"seconds without a unit", "warren.lease = 5", func(c *Config) { c.Timing.Lease = 5 * time.Second }},
		{"a value that needs quotes", "product.name = ' a '\nproduct.version = '#1'", func(c *Config) { c.Product = Product{" a ", "#1"} }},
		{"another log level", "log.level = warn", func(c *Config) { c.LogLevel = slog.LevelWarn }},
		{"throughput", "mirroring_sync_max_throughput = 10MB", func(c *Config) { c.SyncMaxThroughput = 10_000_000 }},
		{
			"passwords in a directory", "auth_backends.1.authn = rabbit_auth_backend_ldap\nauth_backends.1.authz = internal\nauth_backends.2 = internal\n" +
				"auth_ldap.servers.1 = ldap.example\nauth_ldap.user_dn_pattern = cn=${username},dc=x\nauth_ldap.use_starttls = true",
			func(c *Config) {
				c.Auth.Backends = []AuthBackend{{BackendLDAP, BackendInternal}, {BackendInternal, BackendInternal}}
				c.Auth.LDAP.Servers, c.Auth.LDAP.DNPattern, c.Auth.LDAP.StartTLS = []string{"ldap.example"}, "cn=${username},dc=x", true
			},
		},
		{
			"a service that knows permissions", "auth_backends.1 = cache\nauth_cache.cached_backend = http\nauth_http.user_path = http://a/user\n" +
				"auth_http.vhost_path = http://a/vhost\nauth_http.resource_path = http://a/resource\nauth_http.topic_path = http://a/topic",
			func(c *Config) {
				c.Auth.Backends = []AuthBackend{{BackendHTTP, BackendHTTP}}
				h := &c.Auth.HTTP
				h.UserPath, h.VHostPath, h.ResourcePath, h.TopicPath = "http://a/user", "http://a/vhost", "http://a/resource", "http://a/topic"
			},
		},
		{
			"access tokens", "auth_backends.1 = rabbit_auth_backend_oauth2\nauth_backends.2 = internal\nauth_oauth2.resource_server_id = rabbitmq\n" +
				"warren.oauth2.additional_issuers = urn:a urn:b\n" +
				"auth_oauth2.jwks_url = https://a/keys\nauth_oauth2.preferred_username_claims.1 = email\nauth_oauth2.algorithms.1 = RS256\n" +
				"auth_oauth2.signing_keys.k1 = /k1.pem\nauth_oauth2.scope_aliases.admins = rabbitmq.tag:administrator rabbitmq.read:*/*\n" +
				"auth_oauth2.scope_aliases.1.alias = api://x.y\nauth_oauth2.scope_aliases.1.scope = rabbitmq.write:*/*",
			func(c *Config) {
				c.Auth.Backends = []AuthBackend{{BackendOAuth2, BackendOAuth2}, {BackendInternal, BackendInternal}}
				o := &c.Auth.OAuth2
				o.ResourceServer, o.ScopePrefix, o.JWKS, o.UsernameClaims = "rabbitmq", "rabbitmq.", "https://a/keys", []string{"email"}
				o.Algorithms, o.SigningKeys, o.AdditionalIssuers = []string{"RS256"}, map[string]string{"k1": "/k1.pem"}, "urn:a urn:b"
				o.ScopeAliases = map[string][]string{"admins": {"rabbitmq.tag:administrator", "rabbitmq.read:*/*"}, "api://x.y": {"rabbitmq.write:*/*"}}
			},
		},
		{"scopes without a prefix", "auth_oauth2.resource_server_id = rabbitmq\nauth_oauth2.scope_prefix = ''", func(c *Config) { c.Auth.OAuth2.ResourceServer = "rabbitmq" }},
		{"snapshots", "warren.metadata_snapshot_after = 64", func(c *Config) { c.SnapshotAfter = 64 }},
		{"witness", "warren.witness = true", func(c *Config) { c.Witness = true }},
		{"debug", "warren.debug.listen = 127.0.0.1:6060", func(c *Config) { c.DebugListen = "127.0.0.1:6060" }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got, warnings, err := Parse("rabbitmq.conf", []byte(tc.text))
			if err != nil || len(warnings) > 0 {
				t.Fatalf("error %v, warnings %v", err, warnings)
			}
			want := Default()
			tc.want(want)
			if !reflect.DeepEqual(got, want) {
				t.Errorf("got\n%+v\nwant\n%+v", got, want)
			}
			checkSettings(t, got)
		})
	}
}

func TestParseRefuses(t *testing.T) {
	for _, tc := range []struct{ text, want string }{
		{"hartbeat = 5", `f:1: unknown key "hartbeat"; did you mean "heartbeat"?`},
		{"\n\nwarren.leese = 3s", `f:3: unknown key "warren.leese"; did you mean "warren.lease"?`},
		{"listener.tcp.default = 1", `f:1: unknown key "listener.tcp.default"; did you mean "listeners.tcp.default"?`},
		{"managment.tcp.port = 15672", `f:1: unknown key "managment.tcp.port"; did you mean "management.tcp.port"?`},
		{"default_queue_type = lazy", `f:1: default_queue_type: "lazy" is not one of classic, quorum, stream`},
		{"default_pass = encrypted:abc", `f:1: default_pass: encrypted values are not supported; write the password itself, and protect the file`},
		{"auth_backends.1.authn = http\nauth_backends.1.authz = internal", `f: auth_backends: http needs auth_http.user_path`},
		{"auth_backends.1.authz = internal", `f:1: auth_backends.1: authn and authz must be set together`},
		{"auth_backends.1 = cache", `f:1: auth_backends.1: cache needs auth_cache.cached_backend, set to a backend other than cache`},
		{"auth_backends.1 = oauth2\nauth_oauth2.issuer = https://a/", `f: auth_backends: oauth2 needs auth_oauth2.resource_server_id`},
		{"auth_backends.1 = oauth2\nauth_oauth2.resource_server_id = r", `f: auth_backends: oauth2 needs auth_oauth2.issuer, auth_oauth2.jwks_uri or auth_oauth2.signing_keys.NAME`},
		{"auth_oauth2.issuer = http://a/\nauth_backends.1 = oauth2\nauth_oauth2.resource_server_id = r\nauth_oauth2.jwks_uri = https://a/", `f:1: auth_oauth2.issuer: "http://a/" does not begin with https://, and without TLS anybody could issue tokens`},
		{"auth_oauth2.scope_aliases.1.alias = a", `f:1: auth_oauth2.scope_aliases.1: .alias and .scope must be set together`},
		{"auth_oauth2.algorithms.1 = none", `f:1: auth_oauth2.algorithms.1: "none" is not one of RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, ES512, EdDSA, HS256, HS384, HS512`},
		{"max_message_size = 0", `f:1: max_message_size: "0" is not a number between 1 and 536870912`},
		{"max_message_size = 1073741824", `f:1: max_message_size: "1073741824" is not a number between 1 and 536870912`},
		{"consumer_timeout = 0", `f:1: consumer_timeout: "0" is not a number of milliseconds between 1 and 3153600000000`},
		{"warren.internode.tls.certfile = c", `f: warren.internode.tls.cacertfile, .certfile and .keyfile must be set together`},
		{"heartbeat", `f:1: expected "key = value", but the line that begins with "heartbeat" has no "="`},
		{"= 5", `f:1: a key is missing before "="`},
		{"heartbeat =", `f:1: heartbeat: a value is missing after "="`},
		{"heartbeat = # five", `f:1: heartbeat: a value is missing after "="`},
		{"default_pass = 'abc", `f:1: default_pass: the quote is not closed`},
		{"default_pass = 'a' b", `f:1: default_pass: unexpected text after the quoted value`},
		{"log..level = info", `f:1: "log..level" is not a key: a part between dots is empty`},
		{"log level = info", `f:1: the text that begins with "log" is not a key: letters, digits, _, - and dots only`},
		{"default_user = \xff", `f:1: not UTF-8 text; it is probably in a code page such as Windows-1252: save the file as UTF-8`},
		{"heartbeat = 60s", `f:1: heartbeat: "60s" is not a number of seconds between 0 and 65535`},
		{"heartbeat = 65536", `f:1: heartbeat: "65536" is not a number of seconds between 0 and 65535`},
		{"frame_max = 100", `f:1: frame_max: "100" is below the minimum that AMQP allows, 4096`},
		{"channel_max = 65536", `f:1: channel_max: "65536" is not a number between 0 and 65535`},
		{"listeners.tcp.1 = host:-1", `f:1: listeners.tcp.1: "-1" is not a port between 1 and 65535, or 0 for any free port`},
		{"warren.internode.address = host:0", `f:1: warren.internode.address: "host:0" cannot be dialled: name a port between 1 and 65535`},
		{"listeners.tcp.1 = ::g:5", `f:1: listeners.tcp.1: "::g:5" is not PORT or ADDRESS:PORT`},
		{"listeners.tcp.1 = 5\nlisteners.tcp.2 = 5", `f:2: listeners.tcp.2: :5 already has a listener`},
		{"default_user_tags.a = no", `f:1: default_user_tags.a: "no" is neither true nor false`},
		{"cluster_formation.peer_discovery_backend = mdns", `f:1: cluster_formation.peer_discovery_backend: "mdns" is not supported; use classic_config, dns or k8s`},
		{"cluster_formation.classic_config.nodes.1 = rabbit", `f:1: cluster_formation.classic_config.nodes.1: "rabbit" is not a node name (name@host)`},
		{"cluster_formation.classic_config.nodes.1 = a@b\ncluster_formation.classic_config.nodes.2 = a@b", `f:2: cluster_formation.classic_config.nodes.2: a@b is listed twice`},
		{"warren.cluster_formation.address.3 = h:1", `f:1: warren.cluster_formation.address.3: there is no cluster_formation.classic_config.nodes.3`},
		{"cluster_partition_handling = sometimes", `f:1: cluster_partition_handling: "sometimes" is not one of pause_minority, autoheal, ignore, pause_if_all_down`},
		{"log.level = loud", `f:1: log.level: "loud" is not one of debug, info, notice, warning, error, critical, none`},
		{"vm_memory_high_watermark.relative = 40", `f:1: vm_memory_high_watermark.relative: "40" is not a number from 0 to 1`},
		{"vm_memory_high_watermark.relative = NaN", `f:1: vm_memory_high_watermark.relative: "NaN" is not a number from 0 to 1`},
		{"vm_memory_high_watermark.absolute = 2 bananas", `f:1: vm_memory_high_watermark.absolute: "2 bananas" is not an amount of bytes (examples: 2147483648, 512MB, 2GiB)`},
		{"disk_free_limit.absolute = 99999999999TiB", `f:1: disk_free_limit.absolute: "99999999999TiB" is too large`},
		{"queue_master_locator = max", `f:1: queue_master_locator: "max" is not one of client-local, min-masters, random`},
		{"mirroring_sync_batch_size = 0", `f:1: mirroring_sync_batch_size: "0" is not a number between 1 and 1000000`},
		{"warren.internode.address = 25672", `f:1: warren.internode.address: "25672" is not HOST:PORT`},
		{"warren.lease = soon", `f:1: warren.lease: "soon" is not a duration (examples: 500ms, 3s, 2m)`},
		{"warren.lease = -3s", `f:1: warren.lease: "-3s" is negative`},
		{"warren.lease = 30ms", `f:1: warren.lease: "30ms" is not between 100ms and 24h0m0s`},
		{"warren.lease = 600ms", `f: warren.lease (600ms) must be at least twice warren.heartbeat_interval (500ms): heartbeats renew leases`},
		{"warren.metadata_snapshot_after = 3", `f:1: warren.metadata_snapshot_after: "3" is not a number between 16 and 1000000`},
		{"warren.unreachable_after = 600ms", `f: warren.unreachable_after (600ms) must be at least twice warren.heartbeat_interval (500ms)`},
		{"warren.lease = 25h", `f:1: warren.lease: "25h" is not between 100ms and 24h0m0s`},
		{"disk_free_limit.absolute = MB", `f:1: disk_free_limit.absolute: "MB" is not an amount of bytes (examples: 2147483648, 512MB, 2GiB)`},
		{"vm_memory_high_watermark.relative = -1", `f:1: vm_memory_high_watermark.relative: "-1" is not a number from 0 to 1`},
		{"cluster_formation.classic_config.nodes.1 = @b", `f:1: cluster_formation.classic_config.nodes.1: "@b" is not a node name (name@host)`},
		{"cluster_formation.classic_config.nodes.1 = a@", `f:1: cluster_formation.classic_config.nodes.1: "a@" is not a node name (name@host)`},
		{"cluster_formation.classic_config.nodes.1 = a/b@c", `f:1: cluster_formation.classic_config.nodes.1: "a/b@c" is not a node name (name@host)`},
		{"cluster_formation.classic_config.nodes.1 = a@b@c", `f:1: cluster_formation.classic_config.nodes.1: "a@b@c" is not a node name (name@host)`},
		{"warren.internode.tls.cacertfile = a\nwarren.internode.tls.certfile = c", `f: warren.internode.tls.cacertfile, .certfile and .keyfile must be set together`},
		{"%% a comment of Erlang's", `f:1: expected "key = value", but the line that begins with "%%" has no "="; comments begin with #, and Erlang's terms need a file of their own`},
		{"nothing.like.any.other.key = 1", `f:1: unknown key "nothing.like.any.other.key"`},
		{"warren.witness = yes", `f:1: warren.witness: "yes" is neither true nor false`},
		{"warren.debug.listen = 0.0.0.0:6060", `f:1: warren.debug.listen: "0.0.0.0:6060" is not an address of the loopback interface (example: 127.0.0.1:6060)`},
	} {
		c, _, err := Parse("f", []byte(tc.text))
		if err == nil || c != nil {
			t.Errorf("%q: accepted", tc.text)
			continue
		}
		if err.Error() != tc.want {
			t.Errorf("%q:\n got %s\nwant %s", tc.text, err, tc.want)
		}
	}
}

func TestParseReportsEverything(t *testing.T) {
	_, _, err := Parse("f", []byte("a = 1\nheartbeat = 5\nframe_max = x\nb\n"))
	if err == nil || len(strings.Split(err.Error(), "\n")) != 3 {
		t.Fatalf("want three faults, got %v", err)
	}
	var e *Error
	if !errors.As(err, &e) || e.Line != 1 {
		t.Errorf("first fault: %+v", e)
	}
}

func TestParseWarns(t *testing.T) {
	c, warnings, err := Parse("f", []byte("cluster_partition_handling = autoheal"))
	if err != nil || len(warnings) != 1 || c.PartitionHandling != PauseMinority {
		t.Fatalf("%v %v %v", c, warnings, err)
	}
	if w := warnings[0]; w.Line != 1 || !strings.Contains(w.Text, "autoheal is not supported") {
		t.Errorf("%+v", w)
	}
}

// TestParseTakesRabbitMQsFile: a file of a RabbitMQ with plugins starts a node, and each key that means nothing is named with
// its line.
func TestParseTakesRabbitMQsFile(t *testing.T) {
	_, warnings, err := Parse("rabbitmq.conf", []byte(strings.Join([]string{
		"listeners.tcp.default = 5672", "management.rates_mode = basic", "management_agent.disable_metrics_collector = false", "prometheus.return_per_object_metrics = true",
		"log.file = rabbit.log", "log.file.level = info", "log.dir = /var/log/rabbitmq", "log.queue.level = info",
		"auth_backends.1 = internal", "num_acceptors.tcp = 10", "net_ticktime = 60", "collect_statistics_interval = 10000",
		"tcp_listen_options.backlog = 4096", "queue_index_embed_msgs_below = 4096", "mqtt.num_acceptors.tcp = 1", "vm_memory_high_watermark_paging_ratio = 0.5",
		"cluster_formation.randomized_startup_delay_range.min = 5", "deprecated_features.permit.classic_queue_mirroring = true",
	}, "\n")))
	if err != nil {
		t.Fatal(err)
	}
	if len(warnings) != 10 {
		t.Errorf("%d warnings: %v", len(warnings), warnings)
	}
	want := Warning{File: "rabbitmq.conf", Line: 2, Text: "management.rates_mode has no effect: Warren's HTTP API has no such setting"}
	if len(warnings) == 0 || warnings[0] != want {
		t.Errorf("%+v, not %+v", warnings, want)
	}
}

// TestDocumentationNamesEveryKey: docs/reference/configuration.md lists the keys that are understood, and those that have no effect.
func TestDocumentationNamesEveryKey(t *testing.T) {
	doc, err := os.ReadFile(filepath.Join("..", "..", "..", "docs", "reference", "configuration.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range keys() {
		if !strings.Contains(string(doc), "`"+k.name+"`") {
			t.Errorf("docs/reference/configuration.md does not name `%s`", k.name)
		}
	}
	for _, f := range foreignKeys() {
		if !strings.Contains(string(doc), "`"+f.name+"`") {
			t.Errorf("docs/reference/configuration.md does not name `%s`, which has no effect", f.name)
		}
	}
}

func TestParseLimits(t *testing.T) {
	if _, _, err := Parse("f", []byte(strings.Repeat("#", MaxText+1))); err == nil {
		t.Error("an oversize file was accepted")
	}
	var b strings.Builder
	for i := range MaxPeer + 1 {
		b.WriteString("listeners.tcp." + strings.Repeat("x", i+1) + " = 1\n")
	}
	if _, _, err := Parse("f", []byte(b.String())); err == nil || !strings.Contains(err.Error(), "more than 64 entries") {
		t.Errorf("got %v", err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add("listeners.tcp.1 = [::1]:5672\nloopback_users.a\\.b = true # c")
	f.Fuzz(func(t *testing.T, text string) {
		c, _, err := Parse("f", []byte(text))
		if (c == nil) == (err == nil) {
			t.Errorf("config %v and error %v", c, err)
		}
	})
}
