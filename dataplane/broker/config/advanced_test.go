package config

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

const advanced = `%% a classic configuration
[
 {rabbit, [
   {tcp_listeners, [5673, {"127.0.0.1", 5674}, {"::", 5675}]},
   {heartbeat, 30}, {default_pass, <<"s3\"cret $(x)">>},
   {loopback_users, []},
   {vm_memory_high_watermark, {absolute, "2GiB"}},
   {disk_free_limit, {mem_relative, 1.5}},
   {cluster_nodes, {['rabbit@a', 'rabbit@b'], disc}},
   {tcp_listen_options, [{backlog, 128}, {nodelay, false}]},
   {ssl_options, [{cacertfile, "/ca.pem"}, {verify, verify_peer}, {versions, ['tlsv1.2']}]},
   {default_permissions, [<<"a.*">>, <<"b">>, <<>>]},
   {unheard_of, {some, [thing]}}
 ]},
 {rabbitmq_management, [{listener, [{port, 15000}]}]},
 {kernel, [{inet_dist_listen_min, 25672}]}
].
`

// Settings of rabbitmq.config and advanced.config count as those of rabbitmq.conf; what has no meaning here is named.
func TestErlangTerms(t *testing.T) {
	c, warnings, err := Parse("advanced.config", []byte(advanced))
	if err != nil {
		t.Fatal(err)
	}
	want := Default()
	want.Listeners = []Listener{{Host: "", Port: 5673}, {Host: "127.0.0.1", Port: 5674}, {Host: "::", Port: 5675}}
	want.Heartbeat, want.DefaultPassword, want.LoopbackUsers = 30*time.Second, `s3"cret $(x)`, nil
	want.MemoryLimit, want.DiskFree = Limit{Absolute: 2 << 30}, Limit{Relative: 1.5}
	want.Peers = []Peer{{"rabbit@a", "a:25672"}, {"rabbit@b", "b:25672"}}
	want.TCP.NoDelay, want.ClientTLS.VerifyPeer, want.ClientTLS.MaxVersion = false, true, want.ClientTLS.MinVersion
	want.ClientTLS.CACertFile = "/ca.pem"
	want.DefaultPermissions = Permissions{"a.*", "b", ""}
	want.Management.TCP.Port, want.TCP.Backlog = 15000, 128
	if !reflect.DeepEqual(c, want) {
		t.Errorf("got\n%+v\nwant\n%+v", c, want)
	}
	var named []string
	for _, w := range warnings {
		name, _, _ := strings.Cut(w.Text, " ")
		named = append(named, name)
	}
	if !reflect.DeepEqual(named, []string{"unheard_of", "kernel.inet_dist_listen_min"}) || warnings[0].Line != 13 {
		t.Errorf("warnings: %+v", warnings)
	}
}

func TestErlangTermsRefused(t *testing.T) {
	for text, want := range map[string]string{
		"[{rabbit, [{heartbeat, x}]}].":               `f:1: heartbeat: "x" is not a number`,
		"[{rabbit, [{auth_backends, [something]}]}].": `f:1: auth_backends.1: "something" is not supported`,
		"[{rabbit,\n [{heartbeat 30}]}].":             `f:2: expected a comma or '}' (column 14)`,
		"[{rabbit, [{default_user, <<\"a}]}].":        `is not closed`,
		"[{rabbit, []}]":                              `f:1: expected a full stop`,
		"[{rabbit, [heartbeat]}].":                    `f:1: expected {SETTING, VALUE}`,
		"[" + strings.Repeat("[", 100):                `more than 32 lists and tuples`,
	} {
		if _, _, err := Parse("f", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

// A key that Warren acts on, or has to refuse, is never ignored because its value has an unusual shape. The default would apply instead,
// such as the password guest.
func TestKnownKeysAreNotIgnored(t *testing.T) {
	for setting, want := range map[string]string{
		`{default_pass, {encrypted, <<"c2VjcmV0">>}}`:                         "default_pass: encrypted values are not supported",
		`{ssl_options, [{password, {encrypted, <<"c2VjcmV0">>}}]}`:            "ssl_options.password: encrypted values are not supported",
		`{default_pass, [115, 0]}`:                                            "default_pass: expected a single value",
		`{default_user, [<<"ops">>]}`:                                         "default_user: expected a single value",
		`{connection_max, #{limit => 5}}`:                                     "connection_max: expected a single value",
		`{ssl_options, [{verify, [verify_peer]}]}`:                            "ssl_options.verify: expected a single value",
		`{ssl_options, [{ciphers, [{ecdhe_rsa, aes_256_gcm, [aead], sha}]}]}`: "ssl_options.ciphers.1: expected a single value",
		`{ssl_options, [{crl_check, {peer}}]}`:                                "ssl_options.crl_check: expected a single value",
		`{ssl_options, [{versions, 'tlsv1.3'}]}`:                              "ssl_options.versions: expected a list",
		`{auth_mechanisms, 'EXTERNAL'}`:                                       "auth_mechanisms: expected a list",
		`{default_permissions, [<<"^a">>]}`:                                   "default_permissions: expected three patterns",
		`{loopback_users, [[<<"guest">>]]}`:                                   "loopback_users: expected a name",
	} {
		refusedInUse(t, "[{rabbit, ["+setting+"]}].", want)
	}
}

// As in RabbitMQ, a list in advanced.config replaces the whole list of rabbitmq.conf. What it leaves out is not allowed any more.
func TestListsOfTermsReplace(t *testing.T) {
	for _, tc := range []struct{ conf, terms string }{
		{"listeners.tcp.default = 5672", `{tcp_listeners, [5672]}`},
		{"listeners.tcp.default = 5672", `{tcp_listeners, [{"127.0.0.1", 5673}]}`},
		{"listeners.tcp = none", `{tcp_listeners, [5673]}`},
		{"auth_mechanisms.1 = AMQPLAIN\nauth_mechanisms.2 = PLAIN", `{auth_mechanisms, ['AMQPLAIN']}`},
		{"auth_backends.1 = internal\nauth_backends.2.authn = ldap", `{auth_backends, [internal]}`},
		{"ssl_options.versions.1 = tlsv1.3\nssl_options.versions.2 = tlsv1.2", `{ssl_options, [{versions, ['tlsv1.3']}]}`},
		{"default_user_tags.policymaker = true", `{default_user_tags, [monitoring]}`},
		{"cluster_formation.classic_config.nodes.x = a@b", `{cluster_nodes, {[a@b], disc}}`},
	} {
		const others = "\nssl_options.depth = 3\ntcp_listen_options.nodelay = false"
		terms := File{"advanced.config", []byte("[{rabbit, [{tcp_listen_options, [binary]}, " + tc.terms + "]}].")}
		got, _, err := Read(Sources{Files: []File{{"f", []byte(tc.conf + others)}, terms}})
		if err != nil {
			t.Errorf("%s: %v", tc.terms, err)
			continue
		}
		if want := mustParse(t, "[{rabbit, [{ssl_options, [{depth, 3}]}, {tcp_listen_options, [{nodelay, false}]}, "+tc.terms+"]}]."); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v, want %v", tc.terms, changed(got), changed(want))
		}
	}
}

// Unusual values that take no protection away do not keep a node from starting.
func TestHarmlessShapes(t *testing.T) {
	for _, setting := range []string{
		`{cluster_partition_handling, {pause_if_all_down, [a@b], ignore}}`,
		`{log, [{console, [{formatter, {own_formatter, #{}}}]}]}`,
		`{tcp_listen_options, [binary, {raw, 6, 18, <<>>}]}`,
		`{cluster_name, []}`,
		`{unheard_of, {encrypted, <<"x">>}}`,
	} {
		if c, _, err := Parse("f", []byte("[{rabbit, ["+setting+"]}].")); err != nil || !reflect.DeepEqual(c, Default()) {
			t.Errorf("%s: %v", setting, err)
		}
	}
}
