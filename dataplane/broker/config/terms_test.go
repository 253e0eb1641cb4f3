package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// A setting in Erlang's terms means the same as its counterpart in rabbitmq.conf.
func TestTermsMeanTheSame(t *testing.T) {
	rabbit := func(settings string) string { return "{rabbit, [" + settings + "]}" }
	for _, tc := range []struct{ terms, conf string }{
		{rabbit(`{consumer_timeout, undefined}`), "consumer_timeout = undefined"},
		{rabbit(`{tcp_listeners, []}`), "listeners.tcp = none"},
		{rabbit(`{ssl_listeners, [5671]}, {ssl_options, [{certfile, "/c.pem"}, {keyfile, "/k.pem"}]}`), certAndKey + "listeners.ssl.1 = 5671"},
		{rabbit(`{vm_memory_high_watermark, 0.7}`), "vm_memory_high_watermark.relative = 0.7"},
		{rabbit(`{vm_memory_high_watermark, 1}`), "vm_memory_high_watermark.relative = 1"},
		{rabbit(`{vm_memory_high_watermark, {absolute, 1024}}`), "vm_memory_high_watermark.absolute = 1k"},
		{rabbit(`{disk_free_limit, 1000}`), "disk_free_limit.absolute = 1kB"},
		{rabbit(`{disk_free_limit, "2GB"}`), "disk_free_limit.absolute = 2GB"},
		{rabbit(`{default_user_tags, []}`), "default_user_tags.administrator = false"},
		{rabbit(`{default_user_tags, [monitoring]}`), "default_user_tags.monitoring = true"},
		{rabbit(`{default_user_tags, [administrator]}`), ""},
		{rabbit(`{loopback_users, [<<"a.b">>]}`), "loopback_users.guest = false\nloopback_users.a\\.b = true"},
		{rabbit(`{loopback_users, [<<"guest">>]}`), ""},
		{rabbit(`{default_user, <<"zoë"/utf8>>}`), "default_user = zoë"},
		{rabbit(`{default_user, << "50%" >>} % not "this"` + "\n"), "default_user = 50%"},
		{rabbit(`{default_user, 'o\'hara'}`), "default_user = o'hara"},
		{rabbit(`{default_permissions, [<<"^a\\.">>, <<".*">>, <<".*">>]}`), `default_permissions.configure = ^a\.`},
		{rabbit(`{auth_mechanisms, ['AMQPLAIN']}`), "auth_mechanisms.1 = AMQPLAIN"},
		{rabbit(`{auth_backends, [{rabbit_auth_backend_internal, internal}, internal]}`), "auth_backends.1 = internal\nauth_backends.2 = internal"},
		{rabbit(`{cluster_nodes, [rabbit@a.example]}`), "cluster_formation.classic_config.nodes.1 = rabbit@a.example"},
		{rabbit(`{log, [{console, [{level, debug}]}]}`), "log.level = debug"},
		{`{rabbitmq_prometheus, [{tcp_config, [{ip, "127.0.0.1"}]}]}`, "prometheus.tcp.ip = 127.0.0.1"},
		{
			`{rabbitmq_management, [{ssl_config, [{port, 443}, {certfile, "c"}, {keyfile, "k"}]}]}`,
			"management.ssl.port = 443\nmanagement.ssl.certfile = c\nmanagement.ssl.keyfile = k",
		},
	} {
		t.Run(tc.terms, func(t *testing.T) {
			got, want := mustParse(t, "["+tc.terms+"]. % the end"), mustParse(t, tc.conf)
			if !reflect.DeepEqual(got, want) {
				t.Errorf("got %v, want %v", changed(got), changed(want))
			}
		})
	}
}

// Settings of other parts of RabbitMQ may have any shape. They are named, and what follows them counts.
func TestTermsOfOthers(t *testing.T) {
	c, warnings, err := Parse("f", []byte(`[
		{rabbitmq_auth_backend_oauth2, [{signing_keys, #{<<"k">> => {map, #{a => 1, b => #{}}}}}]},
		{rabbit, [
			{server_properties, #{region => "two
lines"}},
			{credit_flow_default_credit, {400, -2.0e+2}},
			{msg_store_file_size_limit, 16777216},
			{channel_max, 7}]}].`))
	if err != nil {
		t.Fatal(err)
	}
	var named []string
	for _, w := range warnings {
		named = append(named, fmt.Sprint(w.Line, " ", strings.Fields(w.Text)[0]))
	}
	want := []string{"2 auth_oauth2.signing_keys", "4 server_properties", "6 credit_flow_default_credit", "7 msg_store_file_size_limit"}
	if !slices.Equal(named, want) || c.ChannelMax != 7 {
		t.Errorf("warnings %q, channel_max %d", named, c.ChannelMax)
	}
}

// A setting of the wrong shape is never taken for no setting: the defaults allow more than it may have meant to.
func TestMisshapenTerms(t *testing.T) {
	for text, want := range map[string]string{
		`[rabbit].`:                                     "expected {APPLICATION, [SETTINGS]}",
		`[{rabbit, none}].`:                             "expected {APPLICATION, [SETTINGS]}",
		`[{rabbitmq_management, [ssl]}].`:               "expected {SETTING, VALUE}",
		`[{rabbit, [{loopback_users, <<"guest">>}]}].`:  "loopback_users: expected a list",
		`[{rabbit, [{auth_backends, ldap}]}].`:          "auth_backends: expected a list",
		`[{rabbit, [{tcp_listeners, 5673}]}].`:          "tcp_listeners: expected a list",
		`[{rabbit, [{default_permissions, <<"a">>}]}].`: "default_permissions: expected a list",
		"[].\n[{rabbit, []}].":                          `f:2: unexpected text after the full stop`,
		`[{a, [#{b}]}].`:                                `expected "=>"`,
		`[{a, [<<b>>]}].`:                               "expected a number or a string in a binary",
		`[{a, [<<"b">]}].`:                              "expected a comma or '>>'",
		`[{a, []},].`:                                   "expected a term",
		"[\"\xff\"].":                                   "not UTF-8",
		"[" + strings.Repeat("#{a => ", 100):            "more than 32",
	} {
		refused(t, text, want)
	}
}

// A file that was cut off, wherever, starts no node.
func TestTruncatedTerms(t *testing.T) {
	for end := strings.Index(advanced, "[") + 1; end <= strings.LastIndex(advanced, "."); end++ {
		if _, _, err := readTerms([]byte(advanced[:end])); err == nil {
			t.Fatalf("accepted %q", advanced[:end])
		}
	}
}
