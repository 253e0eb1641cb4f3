package clienttls

import (
	"cmp"
	"crypto/tls"
	"log/slog"

	"warren/dataplane/broker/config"
)

// ServiceConfig is what the node connects with to a service that checks logins. group begins the keys that errors name.
func ServiceConfig(group string, o config.ServiceTLS, log *slog.Logger) (*tls.Config, error) {
	c := &tls.Config{
		MinVersion: o.MinVersion, MaxVersion: o.MaxVersion, CipherSuites: o.Ciphers, ServerName: o.ServerName, InsecureSkipVerify: o.SkipVerify,
	}
	pool, text, err := atStart.authorities(group, o.CACertFile)
	if err != nil {
		return nil, err
	}
	c.RootCAs = pool
	if o.CertFile != "" {
		o.KeyFile = cmp.Or(o.KeyFile, o.CertFile)
		own, err := atStart.keyPair(group, o.ClientTLS)
		if err != nil {
			return nil, err
		}
		c.Certificates = []tls.Certificate{own}
	}
	revoked, err := newRevocation(o.ClientTLS, log)
	if err != nil {
		return nil, err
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
