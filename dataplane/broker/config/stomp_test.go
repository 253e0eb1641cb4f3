package config

import (
	"fmt"
	"strings"
	"testing"

	"warren/dataplane/base/info"
)

func TestSTOMPPorts(t *testing.T) {
	const certificate = "ssl_options.certfile = c\nssl_options.keyfile = k\n"
	for _, c := range []struct{ file, text, plugin, want string }{
		{"a.conf", "stomp.default_user = app", "", ""},
		{"a.conf", "", info.PluginSTOMP, "stomp :61613;"},
		{"a.conf", "", info.PluginWebSTOMP, "stomp :61613;http/web-stomp :15674;"},
		{"a.conf", "stomp.listeners.tcp = none\nweb_stomp.tcp.listener = none", info.PluginWebSTOMP, ""},
		{"a.conf", "warren.witness = true\nstomp.listeners.tcp.1 = 1", info.PluginWebSTOMP, ""},
		{"a.conf", "stomp.listeners.tcp.1 = 127.0.0.1:1\nweb_stomp.tcp.ip = ::1", info.PluginWebSTOMP, "stomp 127.0.0.1:1;http/web-stomp [::1]:15674;"},
		{"a.conf", certificate + "stomp.listeners.ssl.1 = 2\nweb_stomp.ssl.port = 3", "", "stomp/ssl :2;https/web-stomp :3;"},
		{"advanced.config", `[{rabbitmq_stomp, [{tcp_listeners, []}]}, {rabbitmq_web_stomp, [{tcp_config, []}]}].`, info.PluginWebSTOMP, ""},
		{"advanced.config", `[{rabbitmq_stomp, [{tcp_listeners, [{"127.0.0.1", 4}]}]}, {rabbitmq_web_stomp, [{tcp_config, [{port, 5}]}]}].`,
			info.PluginWebSTOMP, "stomp 127.0.0.1:4;http/web-stomp :5;"},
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
	refused(t, "web_stomp.allow_origins.1 = shop.example.com", "is not an origin")
	refused(t, "web_stomp.allow_origins = https://shop.example.com", "web_stomp.allow_origins.1")
}

func TestOriginsAreWrittenAsBrowsersDo(t *testing.T) {
	cfg, _, err := Parse("a.conf", []byte("web_stomp.allow_origins.1 = https://a:443\nweb_stomp.allow_origins.2 = https://b:80"))
	if err != nil || strings.Join(cfg.STOMP.Web.Origins, " ") != "https://a https://b:80" {
		t.Errorf("%+v, %v", cfg, err)
	}
}

// An empty default user is how RabbitMQ's operators keep out clients without a login.
func TestSTOMPDefaultUserAsATerm(t *testing.T) {
	for term, want := range map[string]string{`[]`: "", `[{login, <<"app">>}, {passcode, "app"}]`: "app"} {
		cfg, _, err := Parse("advanced.config", []byte(`[{rabbitmq_stomp, [{default_user, `+term+`}]}].`))
		if err != nil || cfg.STOMP.DefaultUser != want || string(cfg.STOMP.DefaultPassword) != want {
			t.Errorf("%s: %+v, %v", term, cfg, err)
		}
	}
}

func TestTrustStoreGuardsSTOMPWithoutAMQP(t *testing.T) {
	const store = "ssl_options.certfile = c\nssl_options.keyfile = k\ntrust_store.directory = /trusted\nstomp.listeners.ssl.1 = 2\n"
	cfg, warnings, err := Parse("a.conf", []byte(store))
	if err != nil || len(warnings) > 0 || cfg.ClientTLS.TrustStore != "/trusted" || !cfg.ClientTLS.FailIfNoPeerCert {
		t.Errorf("%+v, %v, %v", cfg, warnings, err)
	}
	_, warnings, err = Parse("a.conf", []byte(store+"web_stomp.ssl.port = 3"))
	if err != nil || len(warnings) != 1 || !strings.Contains(warnings[0].Text, "does not apply to web_stomp.ssl.port") {
		t.Errorf("%v, %v", warnings, err)
	}
}
