package config

import (
	"crypto/tls"
	"fmt"
	"slices"
	"time"
)

// sslKeys are the keys of TLS for clients.
func sslKeys() []key {
	options := func(c *Config) *ClientTLS { return &c.ClientTLS }
	honor := "the client's cipher order is ignored: the server's order always applies" // Go's TLS offers no choice
	return slices.Concat([]key{
		none("listeners.ssl", "; a port is set by listeners.ssl.default", func(p *parser) { p.noSSL = true },
			func(c *Config) bool { return len(c.SSLListeners) == 0 }),
		list("listeners.ssl.*", func(p *parser) *[]entry[Listener] { return &p.sslListeners }, parseListener,
			func(c *Config) []string { return texts(c.SSLListeners) }),
		none("ssl_options", "", func(*parser) {}, never),
	}, tlsKeys("ssl_options", options), []key{
		// Only the value true is supported for these two keys, and false gives the warning.
		warned("ssl_options.honor_cipher_order", true, honor),
		warned("ssl_options.honor_ecc_order", true, honor),
		value("ssl_handshake_timeout", func(c *Config) *time.Duration { return &c.TLSHandshakeTimeout }, whole(time.Millisecond, 100*time.Millisecond, day)),
		list("auth_mechanisms.*", func(p *parser) *[]entry[string] { return &p.mechanisms },
			word("PLAIN", "AMQPLAIN", "EXTERNAL", "ANONYMOUS", "RABBIT-CR-DEMO").read,
			func(c *Config) []string { return c.AuthMechanisms }),
		value("ssl_cert_login_from", func(c *Config) *string { return &c.CertLogin.From },
			synonym(word(LoginDistinguishedName, LoginCommonName, LoginAlternativeName), "subject_alt_name", LoginAlternativeName)),
		value("ssl_cert_login_san_type", func(c *Config) *string { return &c.CertLogin.SANType }, word(SANDNS, SANIP, SANEmail, SANURI, SANOtherName)),
		value("ssl_cert_login_san_index", func(c *Config) *int { return &c.CertLogin.SANIndex }, number(0, 1000)),
	})
}

// tlsKeys are the keys that all listeners with TLS have.
func tlsKeys(group string, of func(*Config) *ClientTLS) []key {
	return []key{
		value(group+".cacertfile", func(c *Config) *string { return &of(c).CACertFile }, optional(text())),
		value(group+".certfile", func(c *Config) *string { return &of(c).CertFile }, optional(text())),
		value(group+".keyfile", func(c *Config) *string { return &of(c).KeyFile }, optional(text())),
		value(group+".password", func(c *Config) *Secret { return &of(c).Password }, optional(secret())),
		value(group+".verify", func(c *Config) *bool { return &of(c).VerifyPeer }, twoWords("verify_none", "verify_peer")),
		value(group+".fail_if_no_peer_cert", func(c *Config) *bool { return &of(c).FailIfNoPeerCert }, flag()),
		value(group+".depth", func(c *Config) *int { return &of(c).Depth }, number(0, 255)),
		revocationKey(group, of),
		versionsKey(group, of),
		{group + ".ciphers.*", func(p *parser, wild, value string) error { return p.setCipher(group, wild, value) }, func(s *settings, c *Config) {
			for i, id := range of(c).Ciphers {
				s.add(fmt.Sprintf("%s.ciphers.%d", group, i+1), tls.CipherSuiteName(id))
			}
		}},
	}
}

// versionsKey returns the key for a group's list of TLS versions. As in RabbitMQ, the list may contain sslv3, which is never offered.
func versionsKey(group string, of func(*Config) *ClientTLS) key {
	k := list(group+".versions.*", func(p *parser) *[]entry[uint16] { return &p.offerOf(group).versions }, parseVersion, func(c *Config) (out []string) {
		for _, v := range slices.Backward(sslVersions) {
			if v.version >= of(c).MinVersion && v.version <= of(c).MaxVersion {
				out = append(out, v.name)
			}
		}
		return out
	})
	return key{k.name, func(p *parser, wild, text string) error {
		if text != "sslv3" {
			return k.set(p, wild, text)
		}
		p.warn("%s.versions.%s has no effect: SSL 3 is never offered", group, clip(wild))
		p.offerOf(group).namesSSL3 = true
		return nil
	}, k.show}
}

// offerOf returns the TLS versions and ciphers that have been read so far for a group of keys.
func (p *parser) offerOf(group string) *tlsOffer {
	if p.offers == nil {
		p.offers = map[string]*tlsOffer{}
	}
	if p.offers[group] == nil {
		p.offers[group] = &tlsOffer{}
	}
	return p.offers[group]
}

// sslVersions are RabbitMQ's names, by ascending version.
var sslVersions = []struct {
	name    string
	version uint16
}{{"tlsv1", tls.VersionTLS10}, {"tlsv1.1", tls.VersionTLS11}, {"tlsv1.2", tls.VersionTLS12}, {"tlsv1.3", tls.VersionTLS13}}

func parseVersion(s string) (uint16, error) {
	for _, v := range sslVersions {
		if v.name == s {
			return v.version, nil
		}
	}
	return 0, fmt.Errorf("%q is not one of tlsv1.3, tlsv1.2, tlsv1.1, tlsv1", clip(s))
}

// finishSSL completes the settings of TLS for clients, and checks their consistency.
func (p *parser) finishSSL() {
	t := &p.c.ClientTLS
	p.finishOffer("ssl_options", t)
	p.checkVerify("ssl_options", t)
	p.closeIfNoCertificate(&p.c.SSLListeners, "AMQP 0-9-1 over TLS", "ssl_options", t)
	p.finishMechanisms()
}

// finishMechanisms sets the SASL mechanisms. Like RabbitMQ, it leaves out those with which nobody could log in.
func (p *parser) finishMechanisms() {
	var usable []string
	sortEntries(p.mechanisms)
	for _, e := range p.mechanisms {
		p.place = e.place
		switch {
		case e.value == "EXTERNAL" && !p.c.ClientTLS.VerifyPeer:
			p.warn("auth_mechanisms.%s has no effect: EXTERNAL trusts client certificates, so it needs ssl_options.verify = verify_peer", e.name)
		case e.value == "ANONYMOUS":
			if user, _ := p.c.AMQP10.Anonymous(); user == "" {
				p.warn("auth_mechanisms.%s has no effect: ANONYMOUS is not offered to clients, "+
					"except to those of AMQP 1.0 if anonymous_login_user is set", e.name)
			}
		case e.value == "RABBIT-CR-DEMO":
			p.warn("auth_mechanisms.%s has no effect: %s is not offered to clients", e.name, e.value)
		case !slices.Contains(usable, e.value):
			usable = append(usable, e.value)
		}
	}
	p.clearPlace()
	if len(usable) > 0 {
		p.c.AuthMechanisms = usable
	} else if len(p.mechanisms) > 0 { // the default mechanisms would admit clients that the file does not
		const cause, remedy = "none of auth_mechanisms can be offered", "Add PLAIN to auth_mechanisms, and restart the node."
		p.closeListeners(&p.c.Listeners, "AMQP 0-9-1", cause, remedy)
		p.closeListeners(&p.c.SSLListeners, "AMQP 0-9-1 over TLS", cause, remedy)
	}
}

// finishOffer sets a group's ciphers, and turns its list of TLS versions into a range. A gap at TLS 1.2 is a fault, and any other gap drops
// the versions below it. A fault is only a warning if nothing uses the group (failIfUsed).
func (p *parser) finishOffer(group string, t *ClientTLS) {
	o := p.offerOf(group)
	t.Ciphers = inOrder(o.ciphers)
	if len(o.ciphers) == 0 && o.unknownCipher {
		p.failIfUsed(group+".ciphers", "%s.ciphers: none of these ciphers is supported; see rabbitmq-diagnostics cipher_suites --all", group)
	}
	if len(o.versions) == 0 {
		if o.namesSSL3 {
			p.failIfUsed(group+".versions", "%s.versions: sslv3 is not supported; name tlsv1.3 or tlsv1.2", group)
		}
		return
	}
	named := inOrder(o.versions)
	t.MinVersion, t.MaxVersion = slices.Min(named), slices.Max(named)
	for _, v := range slices.Backward(sslVersions) {
		switch {
		case v.version <= t.MinVersion || v.version >= t.MaxVersion || slices.Contains(named, v.version):
		case v.version == tls.VersionTLS12: // Erlang refuses this gap, too
			p.failIfUsed(group+".versions", "%s.versions: %s is missing: the versions must be consecutive", group, v.name)
		default:
			p.warn("%s.versions: %s is missing, so the versions before it are not offered", group, v.name)
			t.MinVersion = v.version + 1
		}
	}
}

// checkVerify refuses a listener that is meant to check clients' certificates and would not.
func (p *parser) checkVerify(group string, t *ClientTLS) {
	p.finishRevocation(group, t, t.VerifyPeer)
	switch {
	case t.VerifyPeer && t.CACertFile == "" && t.TrustStore == "":
		p.failIfUsed(group+".verify", "%[1]s.verify = verify_peer needs %[1]s.cacertfile", group)
	case t.FailIfNoPeerCert && !t.VerifyPeer:
		p.failIfUsed(group+".verify", "%[1]s.fail_if_no_peer_cert = true needs %[1]s.verify = verify_peer", group)
	}
}
