package command

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren/ctl/server/launch"
	"warren/dataplane/broker/config"
)

// Each note names a line that the configuration accepts, and that ends the note.
func TestSafeDefaultsNameTheirRemedy(t *testing.T) {
	notesOf := func(text string) string {
		c, _, err := config.Read(config.Sources{Files: []config.File{{Name: "f", Content: []byte(text)}}, WithoutMetricsPlugin: true})
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(safeDefaults(c), "\n")
	}
	const open = "loopback_users = none\nweb_stomp.tcp.port = 15674\nssl_options.verify = verify_peer\nssl_options.cacertfile = ca.pem\n"
	for text, remedy := range map[string]string{
		open + "stomp.ssl_cert_login = true":    "web_stomp.allow_origins.1 = https://SITE",
		open + "web_stomp.use_http_auth = true": "web_stomp.allow_origins.1 = https://SITE",
		"":                                      "prometheus.tcp.ip = 0.0.0.0",
		"default_user = app":                    "loopback_users.guest = false",
		"warren.guest_from_private_networks = true":   "loopback_users.guest = false",
		"web_stomp.tcp.port = 15674":                  "web_stomp.allow_origins.1 = https://SITE",
		"web_mqtt.tcp.port = 15675":                   "web_mqtt.allow_origins.1 = https://SITE",
		"warren.guest_from_private_networks = true\n": "management.cors.allow_origins.1 = http://NAME:PORT",
		"load_definitions = /d":                       "definitions.skip_if_unchanged = false",
	} {
		if !strings.Contains(notesOf(text), "set "+remedy) || strings.Contains(notesOf(text+"\n"+remedy), remedy) {
			t.Errorf("with %q, the notes are\n%s\nand with %q too, they are\n%s", text, notesOf(text), remedy, notesOf(text+"\n"+remedy))
		}
	}
}

func TestOnlyItsOwnPluginOpensTheMetrics(t *testing.T) {
	for _, tc := range []struct{ file, list, host string }{
		{"rabbitmq/enabled_plugins", "[rabbitmq_management].", "127.0.0.1"},
		{"rabbitmq/enabled_plugins", "[rabbitmq_prometheus].", ""},
		{"warren/enabled_plugins", strings.Join(defaultPlugins(), "\n"), "127.0.0.1"},
		{"warren/enabled_plugins", "rabbitmq_prometheus", ""},
	} {
		env := Env{Etc: t.TempDir(), Getenv: func(string) string { return "" }}
		file := filepath.Join(env.Etc, tc.file)
		if err := os.Mkdir(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(tc.list), 0o600); err != nil {
			t.Fatal(err)
		}
		s := launch.Config{}
		if _, err := readConfig(&s, "", env); err != nil || s.Config.Prometheus.TCP.Host != tc.host {
			t.Errorf("%+v: the metrics are on %q (%v)", tc, s.Config.Prometheus.TCP.Host, err)
		}
	}
}
