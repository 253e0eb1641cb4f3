package clienttls

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"time"

	"warren/dataplane/base/info"
)

// Describe returns a connection's TLS for operators.
func Describe(s *tls.ConnectionState) *info.TLS {
	f := &info.TLS{Protocol: strings.ToLower(strings.ReplaceAll(tls.VersionName(s.Version), "TLS ", "tlsv"))}
	f.KeyExchange, f.Cipher, f.Hash = suite(tls.CipherSuiteName(s.CipherSuite))
	if len(s.PeerCertificates) > 0 {
		c := s.PeerCertificates[0]
		f.PeerSubject, f.PeerIssuer, f.PeerValidity = formatName(c.RawSubject), formatName(c.RawIssuer), validity(c)
	}
	return f
}

// formatName formats a distinguished name of a certificate that was already accepted, so parsing should not fail. If it does, the result is
// the error's text.
func formatName(der []byte) string {
	name, err := distinguishedName(der)
	if err != nil {
		return err.Error()
	}
	return name
}

func validity(c *x509.Certificate) string {
	return c.NotBefore.UTC().Format(time.RFC3339) + " - " + c.NotAfter.UTC().Format(time.RFC3339)
}

// suite takes the name of a cipher suite apart, as Erlang's ssl does: TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256.
func suite(name string) (exchange, cipher, hash string) {
	name = strings.ToLower(strings.TrimPrefix(name, "TLS_"))
	exchange, rest, old := strings.Cut(name, "_with_")
	if !old { // TLS 1.3
		exchange, rest = "any", name
	}
	cut := strings.LastIndexByte(rest, '_')
	if cut < 0 {
		return exchange, rest, ""
	}
	cipher, hash = rest[:cut], rest[cut+1:]
	if strings.HasSuffix(cipher, "_gcm") || strings.HasSuffix(cipher, "poly1305") {
		hash = "aead"
	}
	return exchange, cipher, hash
}
