package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

func authKeys() []key {
	ldap := func(c *Config) *LDAP { return &c.Auth.LDAP }
	return []key{
		{"auth_backends.*", func(p *parser, wild, value string) error { return p.setBackend(wild, value, "authn", "authz") }, showBackends},
		{"auth_backends.*.authn", func(p *parser, wild, value string) error { return p.setBackend(wild, value, "authn") }, nil},
		{"auth_backends.*.authz", func(p *parser, wild, value string) error { return p.setBackend(wild, value, "authz") }, nil},
		{"auth_cache.cached_backend", func(p *parser, _, value string) error { return setPart(&p.cached, value, "authn", "authz") }, nil},
		{"auth_cache.cached_backend.authn", func(p *parser, _, value string) error { return setPart(&p.cached, value, "authn") }, nil},
		{"auth_cache.cached_backend.authz", func(p *parser, _, value string) error { return setPart(&p.cached, value, "authz") }, nil},
		value("auth_cache.cache_ttl", func(c *Config) *time.Duration { return &c.Auth.CacheTTL }, whole(time.Millisecond, 0, time.Hour)),
		list("auth_ldap.servers.*", func(p *parser) *[]entry[string] { return &p.ldapServers }, text().read, func(c *Config) []string { return ldap(c).Servers }),
		value("auth_ldap.port", func(c *Config) *uint16 { return &ldap(c).Port }, number[uint16](1, 65535)),
		value("auth_ldap.user_dn_pattern", func(c *Config) *string { return &ldap(c).DNPattern }, optional(dnPattern())),
		value("auth_ldap.use_ssl", func(c *Config) *bool { return &ldap(c).SSL }, flag()),
		value("auth_ldap.use_starttls", func(c *Config) *bool { return &ldap(c).StartTLS }, flag()),
		value("auth_ldap.ssl_options.cacertfile", func(c *Config) *string { return &ldap(c).CAFile }, optional(text())),
		bounded(value("auth_ldap.timeout", func(c *Config) *time.Duration { return &ldap(c).Timeout }, whole(time.Millisecond, 100*time.Millisecond, time.Minute)),
			"infinity", "60000"),
		value("auth_http.user_path", func(c *Config) *string { return &c.Auth.HTTP.UserPath }, optional(httpURL())),
		value("auth_http.vhost_path", func(c *Config) *string { return &c.Auth.HTTP.VHostPath }, optional(httpURL())),
		value("auth_http.resource_path", func(c *Config) *string { return &c.Auth.HTTP.ResourcePath }, optional(httpURL())),
		value("auth_http.topic_path", func(c *Config) *string { return &c.Auth.HTTP.TopicPath }, optional(httpURL())),
		value("auth_http.http_method", func(c *Config) *bool { return &c.Auth.HTTP.Post }, either("get", "post")),
	}
}

func dnPattern() form[string] {
	f := text()
	f.read = func(s string) (string, error) {
		if !strings.Contains(s, "${username}") {
			return "", fmt.Errorf("%q does not contain ${username}", clip(s))
		}
		return s, nil
	}
	return f
}

// setBackend takes one entry of auth_backends, or a part of it.
func (p *parser) setBackend(name, value string, parts ...string) error {
	return change(&p.backends, name, p.place, func(b *AuthBackend) error { return setPart(b, value, parts...) })
}

func setPart(b *AuthBackend, value string, parts ...string) error {
	backend := strings.TrimPrefix(value, "rabbit_auth_backend_")
	if !slices.Contains([]string{BackendInternal, BackendLDAP, BackendHTTP, BackendOAuth2, backendCache}, backend) {
		return fmt.Errorf("%q is not supported; use internal, ldap, http, oauth2 or cache", clip(value))
	}
	for _, part := range parts {
		if part == "authn" {
			b.Authn = backend
		} else {
			b.Authz = backend
		}
	}
	return nil
}

func (p *parser) finishAuth() {
	p.c.Auth.LDAP.Servers = inOrder(p.ldapServers)
	sortEntries(p.backends)
	for i, e := range p.backends {
		if i == 0 {
			p.c.Auth.Backends = nil
		}
		p.place = e.place
		b := e.value
		if b.Authn == backendCache {
			b.Authn = p.cached.Authn
		}
		if b.Authz == backendCache {
			b.Authz = p.cached.Authz
		}
		switch {
		case b.Authn == "" && e.value.Authn != "" || b.Authn == backendCache || b.Authz == backendCache:
			p.fail(fmt.Errorf("auth_backends.%s: cache needs auth_cache.cached_backend, set to a backend other than cache", e.name))
		case b.Authn == "" || b.Authz == "":
			p.fail(fmt.Errorf("auth_backends.%s: authn and authz must be set together", e.name))
		case b.Authz == BackendLDAP:
			p.fail(fmt.Errorf("auth_backends.%[1]s: ldap checks passwords, but not permissions. Write auth_backends.%[1]s.authn = %[2]s "+
				"and auth_backends.%[1]s.authz = internal, and add the users with add_user and set_permissions", e.name, b.Authn))
		default:
			p.c.Auth.Backends = append(p.c.Auth.Backends, b)
		}
	}
	p.nowhere()
	p.finishOAuth2()
	p.checkAuth()
}

// checkAuth checks that the services in use are described.
func (p *parser) checkAuth() {
	var authn, authz []string
	for _, b := range p.c.Auth.Backends {
		authn, authz = append(authn, b.Authn), append(authz, b.Authz)
	}
	all := slices.Concat(authn, authz)
	l, h, o := p.c.Auth.LDAP, p.c.Auth.HTTP, p.c.Auth.OAuth2
	if slices.Contains(authn, BackendLDAP) && (len(l.Servers) == 0 || l.DNPattern == "") {
		p.fail(errors.New("auth_backends: ldap needs auth_ldap.servers.1 and auth_ldap.user_dn_pattern"))
	}
	if l.SSL && l.StartTLS {
		p.fail(errors.New("auth_ldap.use_ssl and auth_ldap.use_starttls are mutually exclusive"))
	}
	if slices.Contains(all, BackendHTTP) && h.UserPath == "" {
		p.fail(errors.New("auth_backends: http needs auth_http.user_path"))
	}
	if slices.Contains(authz, BackendHTTP) {
		p.defaultHTTPPaths()
	}
	if slices.Contains(all, BackendOAuth2) {
		if o.ResourceServer == "" {
			p.fail(errors.New("auth_backends: oauth2 needs auth_oauth2.resource_server_id"))
		}
		if o.Issuer == "" && o.JWKS == "" && len(o.SigningKeys) == 0 {
			p.fail(errors.New("auth_backends: oauth2 needs auth_oauth2.issuer, auth_oauth2.jwks_uri or auth_oauth2.signing_keys.NAME"))
		}
	}
}

// defaultHTTPPaths fills in RabbitMQ's defaults for the questions about permissions.
func (p *parser) defaultHTTPPaths() {
	h := &p.c.Auth.HTTP
	for i, path := range []*string{&h.VHostPath, &h.ResourcePath, &h.TopicPath} {
		if name := []string{"vhost", "resource", "topic"}[i]; *path == "" {
			*path = "http://localhost:8000/auth/" + name
			p.warn("auth_http.%s_path is not set: %s is asked, as in RabbitMQ, and users are refused unless it allows them", name, *path)
		}
	}
}

func showBackends(s *settings, c *Config) {
	for i, b := range c.Auth.Backends {
		s.add(fmt.Sprintf("auth_backends.%d.authn", i+1), b.Authn)
		s.add(fmt.Sprintf("auth_backends.%d.authz", i+1), b.Authz)
	}
}
