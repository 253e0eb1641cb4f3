package config

import (
	"errors"
	"slices"
	"time"
)

// Values of crl_check; it is empty if revocation lists are not read.
const (
	RevocationChain      = "true"        // every certificate of the chain needs a current list
	RevocationPeer       = "peer"        // only the peer's own certificate needs one
	RevocationBestEffort = "best_effort" // a certificate without a list passes
)

// RevocationLists says where certificate revocation lists come from.
type RevocationLists struct {
	Directories []string
	// FetchTimeout bounds the download of a list that a certificate names; 0: none is downloaded.
	FetchTimeout time.Duration
}

// ServiceTLS is how the node connects to a service that checks logins. An empty CACertFile means the system's authorities. The fields
// about clients' certificates are not used.
type ServiceTLS struct {
	ClientTLS
	SkipVerify bool
	// ServerName is expected in the service's certificate; empty: the host that is dialled.
	ServerName string
}

func defaultServiceTLS() ServiceTLS { return ServiceTLS{ClientTLS: defaultTLS()} }

// certificateState holds what the parser has read so far about the trust store and revocation lists.
type certificateState struct {
	directories []entry[string]
	trustStore  bool // a key of the trust store is set
	trustURL    bool // its certificates are to come over HTTP
	listsUsed   bool // a group of keys has crl_check
}

// certificateKeys returns the keys for revocation lists and for the trust store, a directory of trusted client certificates.
func certificateKeys() []key {
	// inUse wraps a key so that setting it marks the trust store as configured.
	inUse := func(k key) key {
		return key{k.name, func(p *parser, wild, text string) error {
			p.certificates.trustStore = true
			return k.set(p, wild, text)
		}, k.show}
	}
	return []key{
		list("warren.crl.directories.*", func(p *parser) *[]entry[string] { return &p.certificates.directories }, text().read,
			func(c *Config) []string { return c.RevocationLists.Directories }),
		value("warren.crl.fetch_timeout", func(c *Config) *time.Duration { return &c.RevocationLists.FetchTimeout }, optional(duration(0))),
		inUse(value("trust_store.directory", func(c *Config) *string { return &c.ClientTLS.TrustStore }, optional(text()))),
		inUse(accepted("trust_store.refresh_interval", number(0, 1<<30).read)), // the directory is checked every second anyway
		inUse(key{name: "trust_store.providers.*", set: func(p *parser, _, text string) error {
			p.certificates.trustURL = p.certificates.trustURL || text != "file" && text != "rabbit_trust_store_file_provider"
			return nil
		}}),
		inUse(accepted("trust_store.url", text().read)), // only a provider other than file reads it
	}
}

// revocationKey returns the key crl_check of a group of TLS keys. All words for "off" are stored as the empty string.
func revocationKey(group string, of func(*Config) *ClientTLS) key {
	f := word("false", RevocationChain, RevocationPeer, RevocationBestEffort)
	for _, off := range []string{"false", "off", "none"} {
		f = synonym(f, off, "")
	}
	return value(group+".crl_check", func(c *Config) *string { return &of(c).Revocation }, optional(f))
}

// serviceTLSKeys returns a group's TLS keys for connections that the node makes to a service. They differ from a listener's in how the peer
// is verified.
func serviceTLSKeys(group string, of func(*Config) *ServiceTLS) []key {
	all := slices.DeleteFunc(tlsKeys(group, func(c *Config) *ClientTLS { return &of(c).ClientTLS }), func(k key) bool {
		return k.name == group+".fail_if_no_peer_cert" || k.name == group+".verify"
	})
	serverName := synonym(synonym(text(), "none", ""), "disable", "")
	return append(all,
		value(group+".verify", func(c *Config) *bool { return &of(c).SkipVerify }, twoWords("verify_peer", "verify_none")),
		value(group+".sni", func(c *Config) *string { return &of(c).ServerName }, optional(serverName)))
}

// finishServiceTLS completes and checks the settings that serviceTLSKeys have read.
func (p *parser) finishServiceTLS(group string, t *ServiceTLS) {
	p.finishOffer(group, &t.ClientTLS)
	p.finishRevocation(group, &t.ClientTLS, !t.SkipVerify)
	if t.SkipVerify {
		p.warn("%s.verify = verify_none: passwords go to whoever answers at the service's address; set %[1]s.cacertfile instead", group)
	}
	if t.KeyFile != "" && t.CertFile == "" {
		p.failIfUsed(group+".keyfile", "%s.keyfile needs %[1]s.certfile", group)
	}
}

// finishRevocation copies the sources of revocation lists into a group of TLS keys that has crl_check, and validates the combination.
func (p *parser) finishRevocation(group string, t *ClientTLS, verified bool) {
	if t.Revocation == "" {
		return
	}
	t.RevocationLists, p.certificates.listsUsed = p.c.RevocationLists, true
	switch {
	case !verified:
		p.failIfUsed(group+".crl_check", "%s.crl_check needs %[1]s.verify = verify_peer: revocation is checked of verified certificates only", group)
	case len(t.RevocationLists.Directories) == 0 && t.RevocationLists.FetchTimeout == 0:
		p.failIfUsed(group+".crl_check", "%s.crl_check needs revocation lists: set warren.crl.directories.1 or warren.crl.fetch_timeout", group)
	}
}

// warnOfUnusedLists warns of listeners that would accept a revoked certificate although revocation lists are configured.
func (p *parser) warnOfUnusedLists() {
	if len(p.c.RevocationLists.Directories) > 0 && !p.certificates.listsUsed {
		p.warn("warren.crl.directories has no effect: set ssl_options.crl_check")
		p.c.RevocationLists.Directories = nil
	}
	check := func(group string, h HTTP) {
		if p.c.ClientTLS.Revocation != "" && h.SSL.On() && h.TLS.VerifyPeer && h.TLS.Revocation == "" {
			p.warn("%s.ssl.crl_check is not set, and that of ssl_options does not apply: revoked certificates are accepted", group)
		}
	}
	check("management", p.c.Management.HTTP)
	check("prometheus", p.c.Prometheus.HTTP)
	for _, f := range families() { // STOMP and MQTT
		check("web_"+f.group, f.of(p.c).Web.HTTP)
	}
}

// finishCertificates must run before the groups of TLS keys are finished, because a trust store requires a certificate from every client,
// whatever ssl_options say.
func (p *parser) finishCertificates() {
	p.c.RevocationLists.Directories = inOrder(p.certificates.directories)
	t := &p.c.ClientTLS
	switch {
	case !p.certificates.trustStore:
	case len(p.c.SSLListeners) == 0 && !p.stomp.hasSSL() && !p.mqtt.hasSSL():
		p.warn("trust_store has no effect: there is no listeners.ssl, stomp.listeners.ssl or mqtt.listeners.ssl")
		t.TrustStore = ""
	case p.certificates.trustURL:
		p.fail(errors.New("trust_store.providers: a provider other than file is not supported; put the certificates into trust_store.directory"))
	case t.TrustStore == "":
		p.fail(errors.New("a trust store without trust_store.directory is not supported; name the directory with the trusted certificates"))
	default:
		t.VerifyPeer, t.FailIfNoPeerCert = true, true
		for _, f := range families() {
			if web := f.of(p.c).Web; web.SSL.On() && !web.TLS.FailIfNoPeerCert {
				p.warn("trust_store does not apply to web_%s.ssl.port, whose clients need no certificate; set web_%[1]s.ssl.verify, "+
					"web_%[1]s.ssl.cacertfile and web_%[1]s.ssl.fail_if_no_peer_cert to ask for one", f.group)
			}
		}
	}
}
