package clienttls

import (
	"bytes"
	"crypto/x509"
	"errors"
	"maps"
	"slices"
	"time"

	"warren/dataplane/broker/config"
)

// This file predicts whether TLS handshakes would succeed, so that the node can report a listener that is open but refuses every client. It
// uses the certificates that the listener has loaded, which differ from the files' contents while the files are unusable.

// Refusal returns why every client's handshake would fail, as a clause about the node, or "" if some may succeed. The text names no file. A
// nil Files, which stands for a listener without TLS, refuses nobody.
func (f *Files) Refusal(now time.Time) string {
	if f == nil {
		return ""
	}
	used := f.InUse()
	if chain := parsed(used.Chain); len(validAt(chain, now)) < len(chain) {
		return "its certificate is not valid now"
	}
	if why := f.trialRefusal(); why != "" {
		return why
	}
	// The remaining checks matter only if clients must present a certificate. A valid certificate in the trust store (trusted) lets at
	// least its client in.
	if !f.options.VerifyPeer || !f.options.FailIfNoPeerCert {
		return ""
	}
	if f.trusted != nil && len(validAt(f.trusted.current(), now)) > 0 {
		return ""
	}
	authorities := validAt(parsed(used.Authorities), now)
	switch {
	case len(authorities) == 0 && f.trusted != nil:
		return "neither its trust store nor an authority of its clients has a valid certificate"
	case len(authorities) == 0:
		return "no authority of its clients is valid now"
	case len(f.revoked.unlisted(authorities, now)) == len(authorities):
		return "it has no current revocation list of its clients' authorities"
	}
	return ""
}

// AuthoritiesWithoutCRL returns the authorities whose clients are refused because a current revocation list is missing. An authority that has signed
// another authority in the file is left out, since it usually signs no clients. all is true if no authority has a list.
func (f *Files) AuthoritiesWithoutCRL(now time.Time) (names []string, all bool) {
	if f == nil {
		return nil, false
	}
	authorities := validAt(parsed(f.InUse().Authorities), now)
	unlisted := f.revoked.unlisted(authorities, now)
	for _, a := range unlisted {
		below := func(c *x509.Certificate) bool { return !c.Equal(a) && bytes.Equal(c.RawIssuer, a.RawSubject) }
		if !slices.ContainsFunc(authorities, below) {
			names = append(names, a.Subject.String())
		}
	}
	return names, len(unlisted) == len(authorities)
}

// UnusableTrustFiles names the files of the trust store that cannot be used, so that their clients are refused.
func (f *Files) UnusableTrustFiles() []string {
	if f == nil || f.trusted == nil {
		return nil
	}
	f.trusted.current() // called to bring the faults up to date
	return slices.Sorted(maps.Keys(f.trusted.currentFaults()))
}

func parsed(ders [][]byte) (all []*x509.Certificate) {
	for _, der := range ders {
		if c, err := x509.ParseCertificate(der); err == nil {
			all = append(all, c)
		}
	}
	return all
}

func validAt(all []*x509.Certificate, now time.Time) []*x509.Certificate {
	return slices.DeleteFunc(slices.Clone(all), func(c *x509.Certificate) bool {
		return now.Before(c.NotBefore) || now.After(c.NotAfter)
	})
}

// unlisted returns the authorities that lack a usable revocation list, so that check refuses all their clients. If lists are downloaded, it
// returns none, because only a client's certificate names the address of its list.
func (r *revocation) unlisted(authorities []*x509.Certificate, now time.Time) []*x509.Certificate {
	if r == nil || r.mode == config.RevocationBestEffort || r.client != nil {
		return nil
	}
	listed := map[string]bool{}
	for _, l := range r.stored() {
		if l.delta || l.whyUnusable(now) != "" || r.mayBeSuperseded(l) { // a delta list has only the changes since another list
			continue
		}
		signers := slices.DeleteFunc(slices.Clone(authorities), func(c *x509.Certificate) bool { return nameKey(c.Subject) != l.issuerKey })
		switch {
		case l.scope.Indirect:
			return nil // an indirect list may cover any of the authorities
		case len(signers) == 0 && r.mode == config.RevocationPeer:
			return nil // its signer may be an intermediate authority that clients send
		case len(signers) > 0 && l.signedByOneOf(signers, r.log):
			listed[l.issuerKey] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(authorities), func(c *x509.Certificate) bool { return listed[nameKey(c.Subject)] })
}

// mayBeSuperseded is true if checkChain distrusts a list because of a damaged one of the same authority.
func (r *revocation) mayBeSuperseded(l *revocationList) bool {
	for _, d := range r.directories {
		for _, f := range d.currentFaults() {
			var damaged *damage
			if !f.oldContentsKept && errors.As(f.err, &damaged) && damaged.hasIssuer(l.RawIssuer) {
				return true
			}
		}
	}
	return false
}

func (d *damage) hasIssuer(rawName []byte) bool {
	return slices.ContainsFunc(d.remains, func(der []byte) bool { return bytes.Contains(der, rawName) })
}
