package config

import (
	"fmt"
	"net"
	"path"
	"slices"
	"strings"
	"time"
)

// httpKeys returns the configuration keys of the HTTP API (management) and of the metrics (prometheus). Of the constructors in forms.go,
// value makes a key that sets one field, again an alias, accepted a key without effect, list a numbered list, and none a key that takes
// only "none". A form is a parser and a writer of values; the writer given omits the zero value.
func httpKeys() []key {
	management := func(c *Config) *HTTP { return &c.Management.HTTP }
	prometheus := func(c *Config) *HTTP { return &c.Prometheus.HTTP }
	api := listenerKeys("management", management)
	header := func(id, name string) key {
		return key{id, func(p *parser, _, value string) error {
			p.c.Management.Headers[name] = value
			return nil
		}, func(s *settings, c *Config) {
			if value, ok := c.Management.Headers[name]; ok {
				s.add(id, value)
			}
		}}
	}
	return slices.Concat(api, listenerKeys("prometheus", prometheus), []key{
		again("management.listener.port", api[1]),
		again("management.listener.ip", api[2]),
		accepted("management.listener.ssl", parseBool), // if true, withOlderListener has already rewritten the line
		value("management.path_prefix", func(c *Config) *string { return &c.Management.Path }, form[string]{parsePath, given[string]}),
		value("prometheus.path", func(c *Config) *string { return &c.Prometheus.Path }, form[string]{parseMetricsPath, always[string]}),
		value("management.http.max_body_size", func(c *Config) *int64 { return &c.Management.MaxBody }, number[int64](0, 1<<30)),
		list("management.cors.allow_origins.*", func(p *parser) *[]entry[string] { return &p.origins }, text().read,
			func(c *Config) []string { return c.Management.Origins }),
		value("management.cors.max_age", func(c *Config) *time.Duration { return &c.Management.OriginMaxAge }, whole(time.Second, 0, (1<<31)*time.Second)),
		value("management.restrictions.operator_policy_changes.disabled", func(c *Config) *bool { return &c.Management.OperatorPoliciesFixed }, flag()),
		value("management.disable_basic_auth", func(c *Config) *bool { return &c.Management.TokensOnly }, flag()),
		value("management.login_session_timeout", func(c *Config) *time.Duration { return &c.Management.SessionTimeout }, whole(time.Minute, time.Minute, 3650*day)),
		header("management.csp.policy", "Content-Security-Policy"),
		header("management.hsts.policy", "Strict-Transport-Security"),
		header("management.headers.content_type_options", "X-Content-Type-Options"),
		header("management.headers.xss_protection", "X-Xss-Protection"),
		header("management.headers.frame_options", "X-Frame-Options"),
		value("prometheus.return_per_object_metrics", func(c *Config) *bool { return &c.Prometheus.PerObject }, flag()),
		value("prometheus.authentication.enabled", func(c *Config) *bool { return &c.Prometheus.Authentication }, flag()),
	})
}

// listenerKeys returns the keys for the listeners of a group. Callers rely on the second and third being the port and the address without
// TLS.
func listenerKeys(group string, of func(*Config) *HTTP) []key {
	host := form[string]{parseIP, given[string]}
	tcp := portKey(group+".tcp.port", func(c *Config) *Listener { return &of(c).TCP })
	setPort := tcp.set
	// The port's key also records that it was given, so that finishHTTP keeps this listener beside one with TLS.
	tcp.set = func(p *parser, wild, value string) error {
		p.plainPortGiven[of(p.c)] = true
		return setPort(p, wild, value)
	}
	return append([]key{
		none(group+".tcp", "; the port is a key of its own", func(p *parser) {
			of(p.c).TCP = Listener{}
			p.plainPortGiven[of(p.c)] = true
		}, func(c *Config) bool { return !of(c).TCP.On() }),
		tcp,
		value(group+".tcp.ip", func(c *Config) *string { return &of(c).TCP.Host }, host),
		portKey(group+".ssl.port", func(c *Config) *Listener { return &of(c).SSL }),
		value(group+".ssl.ip", func(c *Config) *string { return &of(c).SSL.Host }, host),
	}, tlsKeys(group+".ssl", func(c *Config) *ClientTLS { return &of(c).TLS })...)
}

func parseIP(s string) (string, error) {
	if net.ParseIP(s) == nil {
		return "", fmt.Errorf("%q is not an IP address", clip(s))
	}
	return s, nil
}

// parsePath parses the path prefix of an API.
func parsePath(s string) (string, error) {
	s = strings.TrimRight(s, "/")
	if s != "" && !strings.HasPrefix(s, "/") {
		return "", fmt.Errorf("%q does not begin with a slash", clip(s))
	}
	return s, nil
}

// parseMetricsPath is parsePath, but also refuses paths that http.ServeMux would treat as a wildcard, or panic at.
func parseMetricsPath(s string) (string, error) {
	s, err := parsePath(s)
	if s != "" && (path.Clean(s) != s || strings.ContainsAny(s, "{}")) {
		return "", fmt.Errorf("%q is not a plain path: it has a brace, a double slash, or a part that is one or two dots", clip(s))
	}
	return s, err
}

// finishHTTP completes the listeners of the HTTP API and the metrics. As in RabbitMQ, a port for TLS turns off the default port without
// TLS.
func (p *parser) finishHTTP() {
	p.c.Management.Origins = inOrder(p.origins)
	for _, group := range []string{"management", "prometheus"} {
		h := map[string]*HTTP{"management": &p.c.Management.HTTP, "prometheus": &p.c.Prometheus.HTTP}[group]
		p.finishOffer(group+".ssl", &h.TLS)
		if !h.SSL.On() {
			continue
		}
		if !p.plainPortGiven[h] {
			h.TCP = Listener{}
		}
		p.finishHTTPS(group, map[string]string{"management": "the HTTP API", "prometheus": "the metrics"}[group]+" over TLS", h)
	}
}

// finishHTTPS completes and checks the TLS settings of a group that has a TLS port.
func (p *parser) finishHTTPS(group, purpose string, h *HTTP) {
	p.inheritCertificate(group+".ssl", &h.TLS)
	p.checkVerify(group+".ssl", &h.TLS)
	port := []Listener{h.SSL}
	p.closeIfNoCertificate(&port, purpose, group+".ssl", &h.TLS)
	if len(port) == 0 {
		h.SSL = Listener{}
	}
}

// inheritCertificate gives a listener without a certificate that of ssl_options, with its versions and ciphers. As in RabbitMQ, the
// listener does not inherit the request for clients' certificates.
func (p *parser) inheritCertificate(group string, t *ClientTLS) {
	if t.CertFile != "" || t.KeyFile != "" {
		return
	}
	node := p.c.ClientTLS
	t.CertFile, t.KeyFile, t.Password = node.CertFile, node.KeyFile, node.Password
	if len(p.offerOf(group).versions) == 0 {
		t.MinVersion, t.MaxVersion = node.MinVersion, node.MaxVersion
	}
	if len(t.Ciphers) == 0 {
		t.Ciphers = node.Ciphers
	}
}
