package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Configuration files often keep the settings of listeners and login services that were switched off long ago. RabbitMQ ignores those
// settings, so a fault in them must not stop a node here either.

// unusableError is a fault that matters only if a listener or a login service uses the group of its key.
type unusableError struct {
	key string
	error
}

// Unwrap returns the fault.
func (e *unusableError) Unwrap() error { return e.error }

func unusable(key string, err error) error { return &unusableError{key, err} }

// failIfUsed records a fault of a key. It becomes a warning if nothing uses the key's group.
func (p *parser) failIfUsed(key, format string, args ...any) {
	p.fail(unusable(key, fmt.Errorf(format, args...)))
}

// downgradeUnusedFaults turns the faults of unused groups of keys into warnings. It runs last, when the listeners and backends are known.
func (p *parser) downgradeUnusedFaults() {
	p.errs = slices.DeleteFunc(p.errs, func(err error) bool {
		var at *Error
		var fault *unusableError
		if !errors.As(err, &at) || !errors.As(err, &fault) {
			return false
		}
		reason := p.c.whyUnused(fault.key)
		if reason != "" {
			p.place = place{at.File, at.Line}
			p.warn("%v. The node starts all the same, because %s", at.Err, reason)
		}
		return reason != ""
	})
}

// whyUnused says why nothing uses a key, or returns "" if something may use it.
func (c *Config) whyUnused(key string) string {
	servers := map[string]HTTP{"management": c.Management.HTTP, "prometheus": c.Prometheus.HTTP}
	for _, f := range families() {
		servers["web_"+f.group] = f.of(c).Web.HTTP
	}
	group, rest, _ := strings.Cut(key, ".")
	server, isServer := servers[group]
	backend, isService := map[string]string{"auth_ldap": BackendLDAP, "auth_http": BackendHTTP, "auth_oauth2": BackendOAuth2}[group]
	asked := slices.ContainsFunc(c.Auth.Backends, func(b AuthBackend) bool { return b.Authn == backend || b.Authz == backend })
	switch {
	case isServer && strings.HasPrefix(rest, "ssl.") && !server.SSL.On():
		return group + " has no listener with TLS"
	case isService && !asked:
		return "auth_backends does not name " + backend
	case group != "ssl_options" || c.UsesClientTLS():
		return ""
	}
	// An HTTP server may inherit its certificate from ssl_options, but never the verification of clients.
	for _, server := range servers {
		inherits := server.SSL.On() && server.TLS.CertFile == c.ClientTLS.CertFile
		if inherits && rest != "verify" && rest != "crl_check" {
			return ""
		}
	}
	return "no listener for AMQP, MQTT or STOMP has TLS"
}
