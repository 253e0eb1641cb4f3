package config

import (
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// checkSettings: the settings of c are a file that reads as c, but for the passwords, which it does not have.
func checkSettings(t *testing.T, c *Config) {
	t.Helper()
	var lines []string
	for _, s := range c.Settings() {
		lines = append(lines, s.String())
	}
	text := strings.Join(lines, "\n")
	again, warnings, err := Parse("settings", []byte(text))
	// The keys of single sign-on warn until they make a whole; see TestSignOnThatCannotWork.
	warnings = slices.DeleteFunc(warnings, func(w Warning) bool { return w.Line == 0 && strings.Contains(w.Text, "management.oauth_") })
	// Settings that contradict each other but are unused are printed as they are, and so warn again.
	warnings = slices.DeleteFunc(warnings, func(w Warning) bool {
		overridden := c.LoadsDefinitions() && strings.HasPrefix(w.Text, "warren.default_vhosts has no effect")
		return overridden || strings.Contains(w.Text, "The node starts all the same")
	})
	if err != nil || len(warnings) > 0 {
		t.Fatalf("error %v, warnings %v, of\n%s", err, warnings, text)
	}
	want := *c
	for _, x := range []*Config{&want, again} {
		x.DefaultPassword, x.ClientTLS.Password, x.Management.TLS.Password, x.Prometheus.TLS.Password = "", "", "", ""
		x.AMQP10.AnonymousPassword = ""
		x.Unserved = nil // the settings leave out a listener that cannot serve
		x.STOMP.DefaultPassword, x.STOMP.Web.TLS.Password = "", ""
		x.MQTT.DefaultPassword, x.MQTT.Web.TLS.Password = "", ""
		x.DefinitionsServer.TLS.Password, x.VHostDefaults.Users = "", slices.Clone(x.VHostDefaults.Users)
		for i, user := range x.VHostDefaults.Users {
			x.VHostDefaults.Users[i].Values = maps.Clone(user.Values)
			delete(x.VHostDefaults.Users[i].Values, "password")
		}
		on := &x.Management.SignOn
		on.Secret, on.Servers = "", slices.Clone(on.Servers)
		for i := range on.Servers {
			on.Servers[i].Secret = ""
		}
		l := &x.Auth.LDAP
		l.LookupBind.Password, l.OtherBind.Password, l.TLS.Password, x.Auth.HTTPTLS.Password = "", "", "", ""
	}
	if !reflect.DeepEqual(*again, want) {
		t.Errorf("the settings\n%s\nread as\n%+v\nnot\n%+v", text, *again, want)
	}
}

func TestSettings(t *testing.T) {
	c := Default()
	c.DefaultPassword, c.ClientTLS.Password = "not-to-be-seen", "nor-this"
	c.DefaultUser, c.LogLevel = "on # call", slog.LevelError+100
	var lines []string
	for _, s := range c.Settings() {
		lines = append(lines, s.String())
	}
	for _, want := range []string{
		"listeners.tcp.1 = 5672", "listeners.ssl = none", "connection_max = infinity", "default_pass = (hidden)", "ssl_options.password = (hidden)",
		"ssl_options.versions.1 = tlsv1.3", "ssl_options.versions.2 = tlsv1.2", "default_user_tags.administrator = true", "loopback_users.guest = true",
		"default_user = 'on # call'", "log.level = none", "warren.mirror_replacement_delay = 60s", "warren.heartbeat_interval = 500ms",
	} {
		if !slices.Contains(lines, want) {
			t.Errorf("no %q in\n%s", want, strings.Join(lines, "\n"))
		}
	}
	if text := strings.Join(lines, "\n"); strings.Contains(text, "not-to-be-seen") || strings.Contains(text, "nor-this") {
		t.Errorf("a password is shown:\n%s", text)
	}
}
