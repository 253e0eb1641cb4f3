package config

import (
	"slices"
	"strings"
	"testing"
)

// The usual three files: rabbitmq.conf, advanced.config and warren.conf.
func TestPrecedenceAcrossFormats(t *testing.T) {
	for name, tc := range map[string]struct{ conf, terms, warren, want string }{
		"each file overrides the one before": {
			conf:   "heartbeat = 1\nchannel_max = 1\nconnection_max = 1",
			terms:  "{rabbit, [{channel_max, 2}, {connection_max, 2}]}",
			warren: "connection_max = 3",
			want:   "heartbeat = 1\nchannel_max = 2\nconnection_max = 3",
		},
		"a limit replaces one of the other kind": {
			conf:  "vm_memory_high_watermark.absolute = 1GB\ndisk_free_limit.relative = 2",
			terms: "{rabbit, [{vm_memory_high_watermark, 0.5}, {disk_free_limit, 1000}]}",
			want:  "vm_memory_high_watermark.relative = 0.5\ndisk_free_limit.absolute = 1000",
		},
		"an old name overrides a new one": {
			conf:  "management.tcp.port = 1\nload_definitions = a",
			terms: `{rabbitmq_management, [{listener, [{port, 2}]}, {load_definitions, "b"}]}`,
			want:  "management.tcp.port = 2\nload_definitions = b",
		},
		"a later key changes one entry of a list": {
			terms:  "{rabbit, [{tcp_listeners, [1, 2]}]}",
			warren: "listeners.tcp.2 = 3",
			want:   "listeners.tcp.1 = 1\nlisteners.tcp.2 = 3",
		},
		"an empty list removes the peers": {
			conf:  "cluster_formation.classic_config.nodes.1 = a@b",
			terms: "{rabbit, [{cluster_nodes, {[], disc}}]}",
		},
		"an empty list removes the origins": {
			conf:  "management.cors.allow_origins.1 = *",
			terms: "{rabbitmq_management, [{cors_allow_origins, []}]}",
		},
		"a plugin's list replaces the whole list": {
			conf:  "auth_ldap.servers.1 = a\nauth_ldap.servers.2 = b",
			terms: `{rabbitmq_auth_backend_ldap, [{servers, ["c"]}]}`,
			want:  "auth_ldap.servers.1 = c",
		},
		"empty groups change nothing": {
			conf:  "ssl_options.depth = 1\nlog.console = false",
			terms: "{rabbit, [{ssl_options, []}, {log, [{console, []}]}]}, {rabbitmq_management, []}",
			want:  "ssl_options.depth = 1\nlog.console = false",
		},
		"guest is confined again": {
			terms:  "{rabbit, [{loopback_users, []}]}",
			warren: "loopback_users.guest = true",
		},
		"a log file is switched on again": {
			conf:   "log.dir = logs",
			terms:  "{rabbit, [{log, [{file, [{file, false}]}]}]}",
			warren: "log.file = w.log",
			want:   "log.dir = logs\nlog.file = w.log",
		},
		"a reference sees the last value": {
			conf:  "default_user = a\ndefault_vhost = $(default_user)",
			terms: `{rabbit, [{default_user, <<"b">>}]}`,
			want:  "default_user = b\ndefault_vhost = b",
		},
		"the last file takes permissions away from LDAP": {
			conf:   "auth_ldap.servers.1 = a\nauth_ldap.user_dn_pattern = ${username}",
			terms:  "{rabbit, [{auth_backends, [rabbit_auth_backend_ldap]}]}",
			warren: "auth_backends.1.authz = internal",
			want:   "auth_ldap.servers.1 = a\nauth_ldap.user_dn_pattern = ${username}\nauth_backends.1.authn = ldap\nauth_backends.1.authz = internal",
		},
		"discovery is switched off again": {
			conf:   "cluster_formation.peer_discovery_backend = k8s\ncluster_formation.target_cluster_size_hint = 3",
			warren: "cluster_formation.peer_discovery_backend = classic_config",
		},
	} {
		t.Run(name, func(t *testing.T) {
			if warned := means(t, as(t, tc.want), tc.conf, "["+tc.terms+"].", tc.warren); len(warned) > 0 {
				t.Errorf("warnings of %q", warned)
			}
		})
	}
}

// The container image's variables override Erlang's terms, too, and are taken literally.
func TestEnvironmentOverridesTerms(t *testing.T) {
	const password = " '$(default_user)' # "
	c, _, err := Read(Sources{Files: []File{{"f", []byte(handWritten)}}, Getenv: environment("RABBITMQ_DEFAULT_PASS", password)})
	if err != nil || c.DefaultPassword != password || c.DefaultUser != "ops" {
		t.Errorf("%v, %v", c, err)
	}
	_, _, err = Read(Sources{Getenv: environment("RABBITMQ_DEFAULT_PASS", "encrypted:x")})
	if err == nil || !strings.HasPrefix(err.Error(), "environment variable RABBITMQ_DEFAULT_PASS: ") {
		t.Errorf("the error does not name the variable: %v", err)
	}
}

// No port opens where any file says none, and the operator learns which line was passed over.
func TestNoneWinsWithAWarning(t *testing.T) {
	c, warnings, err := readFiles("listeners.tcp.1 = 1", "[{rabbit, [{ssl_listeners, []}]}].", "listeners.tcp = none\nlisteners.ssl.x = 2")
	if err != nil || len(c.Listeners)+len(c.SSLListeners) > 0 {
		t.Fatalf("%v, %v", c, err)
	}
	want := []Warning{
		{"a", 1, "listeners.tcp.1 has no effect: listeners.tcp is set to none"},
		{"c", 2, "listeners.ssl.x has no effect: listeners.ssl is set to none"},
	}
	if !slices.Equal(warnings, want) {
		t.Errorf("warnings: %v", warnings)
	}
}

// One start shows the faults of all files, also of lines that are overridden.
func TestFaultsOfAllFiles(t *testing.T) {
	_, _, err := readFiles("heartbeat = x", "[\n{rabbit}", "heartbeat = 1\n\nhartbeat = 2\nauth_backends.1 = http")
	if err == nil {
		t.Fatal("accepted")
	}
	var places []string
	for line := range strings.Lines(err.Error()) {
		place, _, _ := strings.Cut(line, ": ")
		places = append(places, place)
	}
	if !slices.Equal(places, []string{"a:1", "b:2", "c:3", "a, b, c"}) {
		t.Error(err)
	}
}

// An empty list does not bring back defaults that allow more than the earlier file.
func TestEmptyListKeepsRestrictions(t *testing.T) {
	const conf = "ssl_options.versions.1 = tlsv1.3\nauth_mechanisms.1 = AMQPLAIN"
	means(t, as(t, conf), conf, "[{rabbit, [{ssl_options, [{versions, []}]}, {auth_mechanisms, []}]}].")
}

func TestReferenceToAnEmptyValue(t *testing.T) {
	means(t, func(c *Config) { c.DefaultPermissions = Permissions{"", "", ".*"} },
		"default_permissions.configure = ''", "default_permissions.write = $(default_permissions.configure)")
}

// The pods of a Deployment end in a random suffix, from which no peers follow.
func TestPodWithoutANumber(t *testing.T) {
	_, _, err := Read(Sources{Files: []File{{"f", []byte(testdata(t, "kubernetes.conf"))}}, Node: "rabbit@mq-5d9c7-x2x7k"})
	if err == nil || !strings.Contains(err.Error(), "has no number") {
		t.Error(err)
	}
}
