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
	var err error
	if c.RootCAs, err = authorities(group, o.CACertFile); err != nil {
		return nil, err
	}
	if o.CertFile != "" {
		o.KeyFile = cmp.Or(o.KeyFile, o.CertFile)
		own, err := keyPair(group, o.ClientTLS)
		if err != nil {
			return nil, err
		}
		c.Certificates = []tls.Certificate{own}
	}
	revoked, err := newRevocation(o.ClientTLS, log)
	if err != nil {
		return nil, err
	}
	reportMisplacedLists(o.CACertFile, log)
	inPool := authorityCertificates(o.CACertFile)
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if err := checkDepth(group, s.VerifiedChains, o.Depth); err != nil {
			return err
		}
		return revoked.check(s.VerifiedChains, inPool...)
	}
	return c, nil
}
