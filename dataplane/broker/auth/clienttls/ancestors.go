package clienttls

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"slices"

	"warren/dataplane/broker/config"
)

// mostAncestors bounds the work that a client's chain can cause.
const mostAncestors = 16

// checkAncestors refuses a client whose trusted certificate descends from a revoked authority. A verified chain ends at the first trusted
// certificate, and the client chooses which certificates it sends. The higher issuers are therefore also searched for among the configured
// certificates.
func (r *revocation) checkAncestors(chains [][]*x509.Certificate, presented, configured []*x509.Certificate) error {
	// Under RevocationPeer, only the client's own certificate is checked.
	if r == nil || r.mode == config.RevocationPeer || len(chains) == 0 {
		return nil
	}
	var found []*x509.Certificate
	for _, chain := range chains {
		found = append(found, chain[len(chain)-1])
	}
	candidates := slices.Concat(configured, presented[1:min(len(presented), mostAncestors)])
	for i := 0; i < len(found); i++ {
		for _, issuer := range issuersOf(found[i], candidates) {
			if slices.ContainsFunc(found, issuer.Equal) {
				continue
			}
			found = append(found, issuer)
			if r.isRevokedBy(issuer, r.stored()) { // stored lists only: the download addresses in this certificate may be unverified
				return fmt.Errorf("the certificate of %s %w", formatName(issuer.RawSubject), errRevoked)
			}
		}
	}
	if len(chains[0]) == 1 { // the client's own certificate is in the trust store
		return r.checkUnknownIssuer(chains[0][0], configured)
	}
	return nil
}

// issuersOf returns the candidates that have signed cert, other than cert itself.
func issuersOf(cert *x509.Certificate, candidates []*x509.Certificate) (issuers []*x509.Certificate) {
	for _, c := range candidates {
		if bytes.Equal(c.RawSubject, cert.RawIssuer) && !c.Equal(cert) &&
			c.CheckSignature(cert.SignatureAlgorithm, cert.RawTBSCertificate, cert.Signature) == nil {
			issuers = append(issuers, c)
		}
	}
	return issuers
}

// checkUnknownIssuer handles a certificate of the trust store whose issuer's certificate is not available. Revocation lists name an
// authority by its serial number, which only its certificate has, so the node cannot know whether the issuer is revoked.
func (r *revocation) checkUnknownIssuer(cert *x509.Certificate, configured []*x509.Certificate) error {
	if bytes.Equal(cert.RawIssuer, cert.RawSubject) || len(issuersOf(cert, configured)) > 0 {
		return nil
	}
	issuer, key := cert.Issuer.String(), nameKey(cert.Issuer)
	hasList := slices.ContainsFunc(r.listsFor(cert), func(l *revocationList) bool { return l.issuerKey == key })
	if hasList && r.mode == config.RevocationChain {
		return fmt.Errorf("neither %s nor its revocation list can be checked (crl_check): put its certificate into "+
			"trust_store.directory", formatName(cert.RawIssuer))
	}
	if _, warned := r.unknownIssuers.LoadOrStore(issuer, true); !warned {
		r.log.Warn("cannot tell whether the issuer of a stored certificate is revoked; put its certificate into "+
			"trust_store.directory", "name", issuer)
	}
	return nil
}

// withKnownIssuers adds to the chain of a client in the trust store the authorities that clients have presented for its issuer before.
func (f *Files) withKnownIssuers(presented []*x509.Certificate) []*x509.Certificate {
	knownIssuers, _ := f.knownIssuers.Load(string(presented[0].RawIssuer))
	issuers, _ := knownIssuers.([]*x509.Certificate)
	return slices.Concat(presented, issuers)
}

// rememberIssuers remembers the intermediate authorities in the chain of a certificate from the trust store.
func (f *Files) rememberIssuers(chain []*x509.Certificate) {
	if len(chain) > 2 {
		f.knownIssuers.Store(string(chain[0].RawIssuer), chain[1:len(chain)-1])
	}
}
