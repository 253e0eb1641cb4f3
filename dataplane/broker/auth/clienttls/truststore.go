package clienttls

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"

	"warren/dataplane/base/files/textfile"
)

// derBlocks returns the PEM blocks of some types, or the content itself if it is not PEM.
func derBlocks(content []byte, kinds ...string) (all [][]byte) {
	block, rest := pem.Decode(textfile.CleanPEM(content))
	if block == nil {
		return [][]byte{content}
	}
	for ; block != nil; block, rest = pem.Decode(rest) {
		if slices.Contains(kinds, block.Type) {
			all = append(all, block.Bytes)
		}
	}
	return all
}

func parseCertificates(content []byte) (all []*x509.Certificate, err error) {
	for _, der := range derBlocks(content, "CERTIFICATE") {
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, err
		}
		all = append(all, cert)
	}
	if len(all) == 0 {
		return nil, errors.New("it holds no certificate")
	}
	return all, nil
}

// verifyWithTrustStore accepts a client whose own certificate is in the trust store (listed), or whose chain leads to one of the
// authorities, which may be nil. A certificate in the trust store does not vouch for others, because OpenSSL marks all self-signed
// certificates as authorities. Chains to the authorities are tried first, even for a listed certificate, because the authorities'
// revocation lists apply to it.
func verifyWithTrustStore(
	presented, trusted []*x509.Certificate, authorities *x509.CertPool,
) (chains [][]*x509.Certificate, listed bool, err error) {
	if len(presented) == 0 {
		return nil, false, errors.New("the client has no certificate")
	}
	options := x509.VerifyOptions{
		Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if authorities != nil {
		options.Roots = authorities
	}
	between := presented[1:]
	listed = slices.ContainsFunc(trusted, presented[0].Equal)
	if listed {
		between = slices.Concat(between, trusted) // the client may leave a revoked authority out
	}
	for _, cert := range between {
		options.Intermediates.AddCert(cert)
	}
	if chains, err = presented[0].Verify(options); err != nil && listed {
		options.Roots = x509.NewCertPool()
		options.Roots.AddCert(presented[0])
		chains, err = presented[0].Verify(options)
	}
	if err != nil {
		return nil, false, fmt.Errorf("neither the trust store nor an authority vouches for the client's certificate: %w", err)
	}
	return chains, listed, nil
}
