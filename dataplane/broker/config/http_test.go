package config

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

// The keys of the HTTP API and the metrics, which RabbitMQ has in plugins.
func TestParseHTTP(t *testing.T) {
	const files = ".ssl.certfile = /c.pem\nmanagement.ssl.keyfile = /k.pem\n"
	for _, tc := range []struct {
		name, text string
		want       func(*Config)
	}{
		{"ports and addresses", "management.tcp.port = 8080\nmanagement.tcp.ip = 127.0.0.1\nprometheus.tcp.port = 8081\nprometheus.tcp.ip = ::1", func(c *Config) {
			c.Management.TCP, c.Prometheus.TCP = Listener{Host: "127.0.0.1", Port: 8080}, Listener{Host: "::1", Port: 8081}
		}},
		{"the older names", "management.listener.port = 8080\nmanagement.listener.ip = 127.0.0.1", func(c *Config) {
			c.Management.TCP = Listener{Host: "127.0.0.1", Port: 8080}
		}},
		{"off", "management.tcp = none\nprometheus.tcp = none", func(c *Config) { c.Management.TCP, c.Prometheus.TCP = Listener{}, Listener{} }},
		{"TLS alone", "management.ssl.port = 443\nmanagement" + files, func(c *Config) {
			c.Management.TCP, c.Management.SSL, c.Management.TLS.CertFile, c.Management.TLS.KeyFile = Listener{}, Listener{Port: 443}, "/c.pem", "/k.pem"
		}},
		{"TLS and without", "management.ssl.port = 443\nmanagement.tcp.port = 80\nmanagement" + files, func(c *Config) {
			c.Management.TCP, c.Management.SSL, c.Management.TLS.CertFile, c.Management.TLS.KeyFile = Listener{Port: 80}, Listener{Port: 443}, "/c.pem", "/k.pem"
		}},
		{"paths", "management.path_prefix = /warren/\nprometheus.path = /m", func(c *Config) { c.Management.Path, c.Prometheus.Path = "/warren", "/m" }},
		{"other origins", "management.cors.allow_origins.2 = https://b\nmanagement.cors.allow_origins.1 = https://a\nmanagement.cors.max_age = 60", func(c *Config) {
			c.Management.Origins, c.Management.OriginMaxAge = []string{"https://a", "https://b"}, time.Minute
		}},
		{"headers", "management.csp.policy = default-src 'none'\nmanagement.hsts.policy = max-age=9", func(c *Config) {
			c.Management.Headers["Content-Security-Policy"], c.Management.Headers["Strict-Transport-Security"] = "default-src 'none'", "max-age=9"
		}},
		{"restrictions", "management.restrictions.operator_policy_changes.disabled = true\nmanagement.http.max_body_size = 9\n" +
			"prometheus.return_per_object_metrics = true\nprometheus.authentication.enabled = true", func(c *Config) {
			c.Management.OperatorPoliciesFixed, c.Management.MaxBody, c.Prometheus.PerObject, c.Prometheus.Authentication = true, 9, true, true
		}},
	} {
		got, warnings, err := Parse("f", []byte(tc.text))
		if err != nil || len(warnings) > 0 {
			t.Errorf("%s: error %v, warnings %v", tc.name, err, warnings)
			continue
		}
		want := Default()
		tc.want(want)
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s:\n got %+v\nwant %+v", tc.name, got, want)
		}
		checkSettings(t, got)
	}
	for text, want := range map[string]string{
		"management.tcp.port = 65536":    "is not a port between 1 and 65535",
		"management.tcp.ip = localhost":  "is not an IP address",
		"management.tcp = 80":            `only "none" is possible here; the port is a key of its own`,
		"management.path_prefix = a":     "does not begin with a slash",
		"prometheus.path = //metrics":    "is not a plain path",
		"prometheus.path = /a/../m":      "is not a plain path",
		"prometheus.path = /{x":          "is not a plain path",
		"management.ssl.verify = always": "is neither verify_none nor verify_peer",
	} {
		if _, _, err := Parse("f", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestMetricsAreOnLoopbackUntilAKeyAsksForThem(t *testing.T) {
	for text, want := range map[string]string{
		"management.tcp.port = 80":                          "127.0.0.1",
		"prometheus.tcp.port = 15692":                       "",
		"prometheus.return_per_object_metrics = false":      "",
		"prometheus.tcp.ip = ::1\nprometheus.path = /stats": "::1",
		"[{rabbitmq_prometheus, [{path, \"/stats\"}]}].":    "",
	} {
		c, _, err := Read(Sources{Files: []File{{"f", []byte(text)}}, WithoutMetricsPlugin: true})
		if err != nil {
			t.Fatal(err)
		}
		if c.Prometheus.TCP.Host != want {
			t.Errorf("with %q, the metrics are on %q, want %q", text, c.Prometheus.TCP.Host, want)
		}
	}
}
