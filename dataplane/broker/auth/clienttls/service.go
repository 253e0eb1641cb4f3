package clienttls

import (
	"cmp"
	"crypto/tls"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"warren/dataplane/base/network/certhint"
	"warren/dataplane/broker/config"
)

// Service is the TLS configuration with which the node connects to an external authentication service. It reloads its files when they
// change. Its methods may be called from any goroutine.
type Service struct{ reloadingConfig }

// OpenService reads the files. group is the prefix of the configuration keys that errors name.
func OpenService(group string, o config.ServiceTLS, log *slog.Logger) (*Service, error) {
	o.KeyFile = cmp.Or(o.KeyFile, o.CertFile)
	revoked, err := newRevocation(o.ClientTLS, log)
	if err != nil {
		return nil, err
	}
	s := &Service{reloadingConfig{options: o.ClientTLS, log: log}}
	if err := s.start(func(d timedReader) (*tls.Config, error) { return d.serviceConfig(group, o, revoked, log) }); err != nil {
		return nil, err
	}
	return s, nil
}

// Config returns the configuration for the next connection. The caller must not change it.
func (s *Service) Config() *tls.Config { return s.newest(time.Now()) }

// Transport returns an HTTP transport that has the settings of pattern and always uses the newest TLS files.
func (s *Service) Transport(pattern *http.Transport) *Transport {
	pattern.TLSClientConfig = s.Config() // otherwise its first clone would enable HTTP/2
	return &Transport{Template: pattern, service: s}
}

// Transport is an http.RoundTripper that makes a new clone of Template whenever the TLS files have changed.
type Transport struct {
	Template *http.Transport
	service  *Service

	mu      sync.Mutex
	current *http.Transport
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	secure := t.service.Config()
	t.mu.Lock()
	if t.current == nil || t.current.TLSClientConfig != secure { // idle connections of the old one time out
		t.current = t.Template.Clone()
		t.current.TLSClientConfig = secure
	}
	current := t.current
	t.mu.Unlock()
	answer, err := current.RoundTrip(r)
	return answer, certhint.Explain(err)
}

// serviceConfig reads the files, and builds the client's configuration for connections to an external service.
func (d timedReader) serviceConfig(group string, o config.ServiceTLS, revoked *revocation, log *slog.Logger) (*tls.Config, error) {
	c := &tls.Config{
		MinVersion: o.MinVersion, MaxVersion: o.MaxVersion, CipherSuites: o.Ciphers, ServerName: o.ServerName, InsecureSkipVerify: o.SkipVerify,
	}
	pool, text, err := d.authorities(group, o.CACertFile)
	if err != nil {
		return nil, err
	}
	c.RootCAs = pool
	if o.CertFile != "" {
		own, err := d.keyPair(group, o.ClientTLS)
		if err != nil {
			return nil, err
		}
		c.Certificates = []tls.Certificate{own}
	}
	reportMisplacedLists(o.CACertFile, text, log)
	inPool := authorityCertificates(text)
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if err := checkDepth(group, s.VerifiedChains, o.Depth); err != nil {
			return err
		}
		return revoked.check(s.VerifiedChains, inPool...)
	}
	return c, nil
}
