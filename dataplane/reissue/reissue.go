// Package reissue explains the refusal of certificates that RabbitMQ accepts, and says how to issue them again.
package reissue

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
)

// Explain adds the remedy to the error of a TLS handshake that has refused a certificate for its names or its key usage. It returns
// any other error, and nil, as it is.
func Explain(err error) error {
	if name, ok := errors.AsType[x509.HostnameError](err); ok && len(name.Certificate.DNSNames)+len(name.Certificate.IPAddresses) == 0 {
		kind := "DNS"
		if net.ParseIP(name.Host) != nil {
			kind = "IP"
		}
		return fmt.Errorf("%w; a common name is not enough, so issue the certificate again with the extension subjectAltName=%s:%s",
			err, kind, name.Host)
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.IncompatibleUsage {
		return fmt.Errorf("%w; issue the certificate again with the extension extendedKeyUsage=clientAuth for a client, "+
			"or extendedKeyUsage=serverAuth,clientAuth for a server", err)
	}
	return err
}
