package config

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"warren/dataplane/base/info"
)

func TestMQTTPorts(t *testing.T) {
	const certificate = "ssl_options.certfile = c\nssl_options.keyfile = k\n"
	for _, c := range []struct{ file, text, plugin, want string }{
		{"a.conf", "mqtt.vhost = a", "", ""},
		{"a.conf", "", info.PluginMQTT, "mqtt :1883;"},
		{"a.conf", "", info.PluginWebMQTT, "mqtt :1883;http/web-mqtt :15675;"},
		{"a.conf", "mqtt.listeners.tcp = none\nweb_mqtt.tcp.listener = none", info.PluginWebMQTT, ""},
		{"a.conf", certificate + "mqtt.listeners.ssl.1 = 2\nweb_mqtt.ssl.port = 3", "", "mqtt/ssl :2;https/web-mqtt :3;"},
		{"advanced.config", `[{rabbitmq_mqtt, [{tcp_listeners, []}]}, {rabbitmq_web_mqtt, [{tcp_config, []}]}].`, info.PluginWebMQTT, ""},
		{"advanced.config", `[{rabbitmq_mqtt, [{tcp_listeners, [4]}]}, {rabbitmq_web_mqtt, [{tcp_config, [{port, 5}]}]}].`,
			"", "mqtt :4;http/web-mqtt :5;"},
	} {
		cfg, warnings, err := Parse(c.file, []byte(c.text))
		if err != nil || len(warnings) > 0 {
			t.Fatalf("%s: %v, %v", c.text, warnings, err)
		}
		got := ""
		for _, p := range cfg.Ports([]string{c.plugin}) {
			got += fmt.Sprintf("%s %s;", p.Protocol(), p.Address())
		}
		if got != c.want {
			t.Errorf("%q with %q: %q, want %q", c.text, c.plugin, got, c.want)
		}
	}
	refused(t, "web_mqtt.allow_origins = https://shop.example.com", "web_mqtt.allow_origins.1")
	cfg := mustParse(t, certificate, "trust_store.directory = /trusted", "mqtt.listeners.ssl.1 = 2")
	if !cfg.ClientTLS.FailIfNoPeerCert || !cfg.UsesClientTLS() {
		t.Errorf("the trust store does not guard MQTT: %+v", cfg.ClientTLS)
	}
}

func TestMQTTSessionExpiry(t *testing.T) {
	for line, want := range map[string]uint32{
		"mqtt.subscription_ttl = 1800001":                       1801,
		"mqtt.subscription_ttl = undefined":                     math.MaxUint32,
		"mqtt.max_session_expiry_interval_seconds = 0":          0,
		"mqtt.max_session_expiry_interval_seconds = 9999999999": math.MaxUint32,
	} {
		if got := mustParse(t, line).MQTT; got.SessionExpiry != want || got.MaxSessionExpiry != want {
			t.Errorf("%q: %d and at most %d, want %d", line, got.SessionExpiry, got.MaxSessionExpiry, want)
		}
	}
	if got := mustParse(t, "").MQTT; got.SessionExpiry != 30*86400 || got.MaxSessionExpiry != math.MaxUint32 {
		t.Errorf("by default: %d and at most %d, want 30 days and no limit", got.SessionExpiry, got.MaxSessionExpiry)
	}
	refused(t, "mqtt.max_session_expiry_interval_seconds = -1", "neither a number of seconds nor infinity")
	refused(t, "warren.mqtt_max_keep_alive = 1500ms", "whole seconds")
}

func TestMQTTKeysThatWarn(t *testing.T) {
	for line, want := range map[string]string{
		"mqtt.prefetch = 0":    "1024 is used",
		"mqtt.prefetch = 1025": "1024 is used",
		"mqtt.retained_message_store = rabbit_mqtt_retained_msg_store_ets":                "always replicated",
		"mqtt.retained_message_store = " + noopStore + "\nwarren.mqtt_retained_limit = 5": "retains nothing",
	} {
		cfg, warnings, err := Parse("f", []byte(line))
		if err != nil || len(warnings) != 1 || !strings.Contains(warnings[0].Text, want) {
			t.Fatalf("%q: %v, %v", line, warnings, err)
		}
		m := cfg.MQTT
		if (m.Prefetch == 1024) != strings.Contains(line, "prefetch") || (m.RetainedLimit == 0) != strings.Contains(line, noopStore) {
			t.Errorf("%q: %+v", line, m)
		}
	}
}

func TestMQTTAsTerms(t *testing.T) {
	cfg, warnings, err := Parse("advanced.config", []byte(`[
		{rabbitmq_mqtt, [{ignore_colons_in_username, true}, {default_user, []}, {vhost, <<"a">>},
			{tcp_listen_options, [{linger, {true, 0}}]}, {retained_message_store, `+noopStore+`}]},
		{rabbitmq_web_mqtt, [{cowboy_ws_opts, [{compress, false}]}]}].`))
	if err != nil || len(warnings) > 0 {
		t.Fatal(warnings, err)
	}
	if m := cfg.MQTT; !m.IgnoreColons || m.DefaultUser != "" || m.VHost != "a" || !m.TCP.Linger || m.RetainedLimit != 0 || m.Web.Compress {
		t.Errorf("%+v", m)
	}
}
