// Package certificates describes a node's certificates and revocation lists, as stored and as in use.
package certificates

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"regexp"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/broker/auth/clienttls"
	"warren/dataplane/broker/config"
)

// The names that RabbitMQ gives to the TLS listeners that have certificate files of their own.
const (
	OfLinks    = "clustering"
	OfAMQP     = "amqp/ssl"
	OfAPI      = "https"
	OfMetrics  = "https/prometheus"
	OfWebSTOMP = "https/web-stomp"
	OfWebMQTT  = "https/web-mqtt"
)

// Inventory lists the certificates and revocation lists that a node is configured with.
type Inventory struct {
	Config *config.Config
	// InUse returns the certificates that the listener of a protocol has loaded. It is nil while the application does not run.
	InUse func(protocol string) clienttls.LoadedCertificates
}

// List answers admin.Certificates.
func (v Inventory) List(context.Context, admin.None) ([]admin.Certificate, error) {
	return v.All(), nil
}

// All returns the certificates of all listeners that have TLS.
func (v Inventory) All() (out []admin.Certificate) {
	c := v.Config
	add := func(protocol string, port uint16, files config.ClientTLS) {
		chain, authorities := v.certificatesOf(protocol, port, files)
		out = slices.Concat(out, chain.all(), markUnused(authorities.all(), chain.all(), files.VerifyPeer))
	}
	if in := c.Internode; in.TLS.On() {
		add(OfLinks, in.Listen.Port, config.ClientTLS{TLS: in.TLS, VerifyPeer: true})
	}
	overTLS := func(protocol string, listeners []config.Listener) {
		for _, l := range listeners {
			add(protocol, l.Port, c.ClientTLS)
		}
	}
	overTLS(OfAMQP, c.SSLListeners)
	overTLS("stomp/ssl", c.STOMP.SSLListeners)
	overTLS("mqtt/ssl", c.MQTT.SSLListeners)
	overHTTP := func(protocol string, h config.HTTP) {
		if h.SSL.On() {
			add(protocol, h.SSL.Port, h.TLS)
		}
	}
	overHTTP(OfAPI, c.Management.HTTP)
	overHTTP(OfMetrics, c.Prometheus.HTTP)
	overHTTP(OfWebSTOMP, c.STOMP.Web.HTTP)
	overHTTP(OfWebMQTT, c.MQTT.Web.HTTP)
	return out
}

// certificateFile holds the certificates that are in a file now, and those that a listener loaded from it earlier and still uses. The file
// alone would hide that a listener presents an expired certificate because it could not load the renewal.
type certificateFile struct{ stored, used []admin.Certificate }

// all returns the stored certificates, and marks as Replaced and adds those that only the listener still has.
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

// certificatesOf returns the chain that one listener presents and its certificate authorities, each as stored and as in use. An entry
// without NotAfter stands for a file or a part of one that cannot be read.
func (v Inventory) certificatesOf(
	protocol string, port uint16, files config.ClientTLS,
) (chain, authorities certificateFile) {
	chain.stored = ownCertificates(protocol, port, files.CertFile, files.KeyFile, files.Password)
	authorities.stored = certificatesIn(protocol, port, files.CACertFile, true)
	if !files.VerifyPeer { // without peer verification the file is not read, so damage does no harm
		authorities.stored = slices.DeleteFunc(authorities.stored, func(c admin.Certificate) bool {
			return c.NotAfter.IsZero()
		})
	}
	if v.InUse == nil {
		return chain, authorities
	}
	used := v.InUse(protocol)
	for _, der := range used.Chain {
		plain := admin.Certificate{Protocol: protocol, Port: port, File: files.CertFile}
		chain.used = append(chain.used, withCertificateDetails(plain, der))
	}
	for _, der := range used.Authorities {
		plain := admin.Certificate{Protocol: protocol, Port: port, File: files.CACertFile, Authority: true}
		authorities.used = append(authorities.used, withCertificateDetails(plain, der))
	}
	return chain, authorities
}

// ownCertificates is certificatesIn for the chain that a listener presents. It also checks that the chain matches the key.
func ownCertificates(protocol string, port uint16, file, keyFile string, password config.Secret) []admin.Certificate {
	chain := certificatesIn(protocol, port, file, false)
	if _, err := clienttls.LoadKeyPair(file, keyFile, string(password)); err != nil && file != "" {
		chain[0].Fault = err.Error()
	}
	return chain
}

// certificatesIn returns the certificates in a PEM file. An unreadable file, a file without a certificate and a damaged part each yield an
// entry without a subject or validity.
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
		if block.Type == "CERTIFICATE" { // private keys must not be reported
			out = append(out, withCertificateDetails(plain, block.Bytes))
		}
	}
	if begun := len(certificateBegin.FindAllIndex(text, -1)); len(out) == 0 || len(out) < begun {
		out = append(out, plain)
	}
	// If some certificates can be read, an entry without validity stands for a damaged part and not for the whole file.
	if slices.ContainsFunc(out, func(c admin.Certificate) bool { return !c.NotAfter.IsZero() }) {
		for i := range out {
			out[i].Part = out[i].NotAfter.IsZero()
		}
	}
	return out
}

// certificateBegin matches the start of each certificate, including those that package pem skips because they are damaged or cut off.
var certificateBegin = regexp.MustCompile(`(?m)^-----BEGIN CERTIFICATE-----`)

// withCertificateDetails fills in the PEM text, subject, issuer and validity of the certificate der. The argument one says where it was found.
func withCertificateDetails(one admin.Certificate, der []byte) admin.Certificate {
	one.PEM = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	if c, err := x509.ParseCertificate(der); err == nil {
		one.Subject, one.Issuer = c.Subject.String(), c.Issuer.String()
		one.NotBefore, one.NotAfter = c.NotBefore, c.NotAfter
	}
	return one
}
