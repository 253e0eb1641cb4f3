package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// authKeys are the keys that choose the backends for authentication (authn) and authorisation (authz), and those of the cache and the HTTP
// backend.
func authKeys() []key {
	timeout := whole(time.Millisecond, time.Millisecond, day)
	return append([]key{
		{"auth_backends.*", func(p *parser, wild, value string) error { return p.setBackend(wild, value, "authn", "authz") }, showBackends},
		{"auth_backends.*.authn", func(p *parser, wild, value string) error { return p.setBackend(wild, value, "authn") }, nil},
		{"auth_backends.*.authz", func(p *parser, wild, value string) error { return p.setBackend(wild, value, "authz") }, nil},
		{"auth_cache.cached_backend", func(p *parser, _, value string) error { return setPart(&p.cachedBackend, value, "authn", "authz") }, nil},
		{"auth_cache.cached_backend.authn", func(p *parser, _, value string) error { return setPart(&p.cachedBackend, value, "authn") }, nil},
		{"auth_cache.cached_backend.authz", func(p *parser, _, value string) error { return setPart(&p.cachedBackend, value, "authz") }, nil},
		value("auth_cache.cache_ttl", func(c *Config) *time.Duration { return &c.Auth.CacheTTL }, whole(time.Millisecond, 0, time.Hour)),
		value("warren.key_files", func(c *Config) *bool { return &c.Auth.GuardKeyFiles }, twoWords("policymaker", "administrator")),
		value("warren.auth_outage_grace", func(c *Config) *time.Duration { return &c.Auth.OutageGrace }, duration(0)),
		value("auth_http.user_path", func(c *Config) *string { return &c.Auth.HTTP.UserPath }, optional(httpURL())),
		value("auth_http.vhost_path", func(c *Config) *string { return &c.Auth.HTTP.VHostPath }, optional(httpURL())),
		value("auth_http.resource_path", func(c *Config) *string { return &c.Auth.HTTP.ResourcePath }, optional(httpURL())),
		value("auth_http.topic_path", func(c *Config) *string { return &c.Auth.HTTP.TopicPath }, optional(httpURL())),
		value("auth_http.http_method", func(c *Config) *bool { return &c.Auth.HTTP.Post }, twoWords("get", "post")),
		bounded(value("auth_http.request_timeout", func(c *Config) *time.Duration { return &c.Auth.HTTP.Timeout }, timeout), "infinity", "10000"),
		bounded(value("auth_http.connection_timeout", func(c *Config) *time.Duration { return &c.Auth.HTTP.ConnectTimeout }, timeout), "infinity", "10000"),
	}, serviceTLSKeys("auth_http.ssl_options", func(c *Config) *ServiceTLS { return &c.Auth.HTTPTLS })...)
}

// setBackend sets one entry of auth_backends, or only its authn or authz part.
func (p *parser) setBackend(name, value string, parts ...string) error {
	return change(&p.backends, name, p.place, func(b *AuthBackend) error { return setPart(b, value, parts...) })
}

// setPart sets the named parts of b, "authn" or "authz", to the backend that value names.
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

// finishAuth orders the entries of auth_backends, resolves the backend "cache", and checks the settings of the services in use.
func (p *parser) finishAuth() {
	sortEntries(p.backends)
	for i, e := range p.backends {
		if i == 0 {
			p.c.Auth.Backends = nil // the configured entries replace the default
		}
		p.place = e.place
		b := e.value
		if b.Authn == backendCache {
			b.Authn = p.cachedBackend.Authn
		}
		if b.Authz == backendCache {
			b.Authz = p.cachedBackend.Authz
		}
		switch {
		case b.Authn == "" && e.value.Authn != "" || b.Authn == backendCache || b.Authz == backendCache:
			p.fail(fmt.Errorf("auth_backends.%s: cache needs auth_cache.cached_backend, set to a backend other than cache", e.name))
		case b.Authn == "" || b.Authz == "":
			p.fail(fmt.Errorf("auth_backends.%s: authn and authz must be set together", e.name))
		default:
			p.c.Auth.Backends = append(p.c.Auth.Backends, b)
		}
	}
	p.clearPlace()
	p.finishOAuth2()
	p.finishResourceServers()
	// These three fields repeat settings that are stored elsewhere in the Config.
	p.c.Auth.LDAP.CAFile, p.c.Auth.OAuth2.CAFile = p.c.Auth.LDAP.TLS.CACertFile, p.c.Auth.OAuth2.TLS.CACertFile
	p.c.QuorumAsMirrored = p.c.QueueTypes.QuorumAsMirrored == "true"
	p.checkAuth()
	p.finishSignOn()
}

// checkAuth checks that each authentication service in use has the settings that it needs.
func (p *parser) checkAuth() {
	var authn, authz []string
	for _, b := range p.c.Auth.Backends {
		authn, authz = append(authn, b.Authn), append(authz, b.Authz)
	}
	all := slices.Concat(authn, authz)
	h, o := p.c.Auth.HTTP, p.c.Auth.OAuth2
	p.finishLDAP(slices.Contains(all, BackendLDAP), slices.Contains(authz, BackendLDAP))
	p.finishServiceTLS("auth_http.ssl_options", &p.c.Auth.HTTPTLS)
	if slices.Contains(all, BackendHTTP) && h.UserPath == "" {
		p.fail(errors.New("auth_backends: http needs auth_http.user_path"))
	}
	if slices.Contains(authz, BackendHTTP) {
		p.defaultHTTPPaths()
	}
	if slices.Contains(all, BackendOAuth2) {
		if len(o.ResourceServers()) == 0 {
			p.fail(errors.New("auth_backends: oauth2 needs auth_oauth2.resource_server_id"))
		}
		keyless := func(o OAuth2) bool { return o.Issuer == "" && o.JWKS == "" && len(o.SigningKeys) == 0 }
		if slices.ContainsFunc(o.ResourceServers(), keyless) || len(o.Others) == 0 && keyless(o) {
			p.fail(errors.New("auth_backends: oauth2 needs auth_oauth2.issuer, auth_oauth2.jwks_uri or auth_oauth2.signing_keys.NAME"))
		}
		p.checkIssuers(o.ResourceServers())
	}
}

// defaultHTTPPaths fills in RabbitMQ's default URLs for the HTTP backend's permission checks.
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
