package node

import (
	"crypto/x509"
	"encoding/pem"
	"regexp"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/broker"
	"warren/dataplane/broker/clienttls"
	"warren/dataplane/broker/config"
	"warren/dataplane/info"
)

// The listeners with TLS that have files of their own, as RabbitMQ names them.
const (
	tlsOfLinks    = "clustering"
	tlsOfAMQP     = "amqp/ssl"
	tlsOfAPI      = "https"
	tlsOfMetrics  = "https/prometheus"
	tlsOfWebSTOMP = "https/web-stomp"
	tlsOfWebMQTT  = "https/web-mqtt"
)

// certificatesInUse is process.inUse of a running node.
func certificatesInUse(n *broker.Node, w *web) func(protocol string) clienttls.InUse {
	return func(protocol string) clienttls.InUse {
		switch protocol {
		case tlsOfLinks:
			return n.LinkCertificates()
		case tlsOfAPI, tlsOfMetrics:
			return w.filesOf(protocol).InUse()
		case tlsOfWebSTOMP:
			return n.ClientFiles(info.PluginWebSTOMP).InUse()
		case tlsOfWebMQTT:
			return n.ClientFiles(info.PluginWebMQTT).InUse()
		}
		return n.ClientFiles("").InUse()
	}
}

// certificates are those of the listeners that have TLS.
func (p process) certificates() (out []admin.Certificate) {
	c := p.cfg.Config
	add := func(protocol string, port uint16, files config.ClientTLS) {
		chain, authorities := p.certificatesOf(protocol, port, files)
		out = slices.Concat(out, chain.all(), markUnused(authorities.all(), chain.all(), files.VerifyPeer))
	}
	if in := c.Internode; in.TLS.On() {
		add(tlsOfLinks, in.Listen.Port, config.ClientTLS{TLS: in.TLS, VerifyPeer: true})
	}
	overTLS := func(protocol string, listeners []config.Listener) {
		for _, l := range listeners {
			add(protocol, l.Port, c.ClientTLS)
		}
	}
	overTLS(tlsOfAMQP, c.SSLListeners)
	overTLS("stomp/ssl", c.STOMP.SSLListeners)
	overTLS("mqtt/ssl", c.MQTT.SSLListeners)
	overHTTP := func(protocol string, h config.HTTP) {
		if h.SSL.Port != 0 {
			add(protocol, h.SSL.Port, h.TLS)
		}
	}
	overHTTP(tlsOfAPI, c.Management.HTTP)
	overHTTP(tlsOfMetrics, c.Prometheus.HTTP)
	overHTTP(tlsOfWebSTOMP, c.STOMP.Web.HTTP)
	overHTTP(tlsOfWebMQTT, c.MQTT.Web.HTTP)
	return out
}

// certificateFile is what a file holds, and what a listener has once read from it and uses. The files alone would hide
// that a listener, which could not take up a renewal, shows an expired certificate.
type certificateFile struct{ stored, used []admin.Certificate }

// all are the stored certificates, and those that only the listener still has.
func (f certificateFile) all() []admin.Certificate {
	all := slices.Clone(f.stored)
	for _, used := range f.used {
		if !slices.ContainsFunc(f.stored, func(c admin.Certificate) bool { return c.PEM == used.PEM }) {
			used.Replaced = true
			all = append(all, used)
		}
	}
	return all
}

func (p process) certificatesOf(protocol string, port uint16, files config.ClientTLS) (chain, authorities certificateFile) {
	chain.stored = ownCertificates(protocol, port, files.CertFile, files.KeyFile, files.Password)
	authorities.stored = certificatesIn(protocol, port, files.CACertFile, true)
	if !files.VerifyPeer { // nothing reads the file then, so its damage does no harm
		authorities.stored = slices.DeleteFunc(authorities.stored, func(c admin.Certificate) bool { return c.NotAfter.IsZero() })
	}
	if p.inUse == nil {
		return chain, authorities
	}
	used := p.inUse(protocol)
	for _, der := range used.Chain {
		chain.used = append(chain.used, described(admin.Certificate{Protocol: protocol, Port: port, File: files.CertFile}, der))
	}
	for _, der := range used.Authorities {
		plain := admin.Certificate{Protocol: protocol, Port: port, File: files.CACertFile, Authority: true}
		authorities.used = append(authorities.used, described(plain, der))
	}
	return chain, authorities
}

// ownCertificates is certificatesIn for the chain that a listener presents, which must fit its key.
func ownCertificates(protocol string, port uint16, file, keyFile string, password config.Secret) []admin.Certificate {
	chain := certificatesIn(protocol, port, file, false)
	if _, err := clienttls.LoadKeyPair(file, keyFile, string(password)); err != nil && file != "" {
		chain[0].Fault = err.Error()
	}
	return chain
}

// certificatesIn reads a file. One that cannot be read or has no certificate, and each damaged part of it, is a
// certificate without a subject, which is not valid.
func certificatesIn(protocol string, port uint16, file string, authority bool) (out []admin.Certificate) {
	if file == "" {
		return nil
	}
	plain := admin.Certificate{Protocol: protocol, Port: port, File: file, Authority: authority}
	text, err := clienttls.ReadConfigured(file)
	if err != nil {
		return []admin.Certificate{plain}
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" { // a key is nobody's business
			out = append(out, described(plain, block.Bytes))
		}
	}
	if begun := len(certificateBegin.FindAllIndex(text, -1)); len(out) == 0 || len(out) < begun {
		out = append(out, plain)
	}
	if slices.ContainsFunc(out, func(c admin.Certificate) bool { return !c.NotAfter.IsZero() }) {
		for i := range out {
			out[i].Part = out[i].NotAfter.IsZero()
		}
	}
	return out
}

// certificateBegin finds also the blocks that package pem passes over because they are damaged or cut off.
var certificateBegin = regexp.MustCompile(`(?m)^-----BEGIN CERTIFICATE-----`)

// described adds what a certificate says to where it was found.
func described(one admin.Certificate, der []byte) admin.Certificate {
	one.PEM = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	if c, err := x509.ParseCertificate(der); err == nil {
		one.Subject, one.Issuer, one.NotBefore, one.NotAfter = c.Subject.String(), c.Issuer.String(), c.NotBefore, c.NotAfter
	}
	return one
}
