package clienttls

import (
	"bytes"
	"crypto"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"
)

const (
	oidDeltaList         = "2.5.29.27"
	oidDistributionPoint = "2.5.29.28"
	reasonRemoveFromList = 8
	// clockSkew is how far an authority's clock may be ahead.
	clockSkew = time.Hour
)

// understood are the extensions that may be critical (RFC 5280, section 5.2): the authority's key and other names, the
// list's number, and its distribution point.
var understood = []string{"2.5.29.35", "2.5.29.18", "2.5.29.20", oidDistributionPoint}

// revocationList is a certificate revocation list (RFC 5280, section 5).
type revocationList struct {
	*x509.RevocationList
	issuer  string          // as text, since one name has several encodings
	revoked map[string]bool // by serial number
	// signers caches the signature by an authority's certificate: hashing a long list takes milliseconds.
	signers sync.Map
}

var errNoList = errors.New("it is not a revocation list")

// splitDER returns the values that follow each other, up to the first that is malformed.
func splitDER(der []byte) (values []asn1.RawValue, err error) {
	for len(bytes.TrimSpace(der)) > 0 {
		var v asn1.RawValue
		if der, err = asn1.Unmarshal(der, &v); err != nil {
			return values, err
		}
		values = append(values, v)
	}
	return values, nil
}

// listsWithin returns the lists of a PKCS #7 message (RFC 2315, section 9.1), or der itself if it is none.
func listsWithin(der []byte) (lists [][]byte) {
	var message struct {
		Type   asn1.ObjectIdentifier
		Signed []asn1.RawValue `asn1:"explicit,tag:0"`
	}
	if _, err := asn1.Unmarshal(der, &message); err != nil {
		return [][]byte{der}
	}
	for _, field := range message.Signed {
		if field.Class != asn1.ClassContextSpecific || field.Tag != 1 {
			continue
		}
		values, err := splitDER(field.Bytes)
		if err != nil {
			return [][]byte{der} // parseList refuses it
		}
		for _, v := range values {
			lists = append(lists, v.FullBytes)
		}
	}
	return lists
}

func parseList(der []byte) (*revocationList, error) {
	var parts []asn1.RawValue // what is signed, the algorithm, the signature
	if _, err := asn1.Unmarshal(der, &parts); err != nil || len(parts) != 3 || len(parts[0].Bytes) == 0 {
		return nil, errNoList
	}
	signed := parts[0].FullBytes
	if parts[0].Bytes[0] != asn1.TagInteger { // version 1 has no version field, which package x509 insists on
		parts[0].Bytes = slices.Concat([]byte{asn1.TagInteger, 1, 1}, parts[0].Bytes)
		parts[0].FullBytes = nil
		var err error
		if der, err = asn1.Marshal(parts); err != nil {
			return nil, err
		}
	}
	parsed, err := x509.ParseRevocationList(der)
	if err != nil {
		return nil, err
	}
	parsed.RawTBSRevocationList = signed
	l := &revocationList{RevocationList: parsed, issuer: parsed.Issuer.String(), revoked: map[string]bool{}}
	for _, e := range parsed.RevokedCertificateEntries {
		if e.ReasonCode != reasonRemoveFromList {
			l.revoked[e.SerialNumber.String()] = true
		}
	}
	parsed.RevokedCertificateEntries = nil
	parsed.RevokedCertificates = nil //lint:ignore SA1019 this frees the deprecated field
	return l, nil
}

// signature is what is known of who has signed a list.
type signature uint8

const (
	verified   signature = iota // the authority
	unverified                  // the algorithm is unknown or weak, the list is damaged, or the authority may not sign lists
	forged                      // another key
)

// signedBy logs, once, why a list does not count for an authority of its issuer's name.
func (l *revocationList) signedBy(issuer *x509.Certificate, log *slog.Logger) signature {
	key := string(issuer.Raw)
	if known, ok := l.signers.Load(key); ok {
		return known.(signature)
	}
	result, err := l.checkSignature(issuer)
	if _, known := l.signers.LoadOrStore(key, result); !known && err != nil {
		log.Error("cannot verify the signature of a certificate revocation list", "name", l.issuer, "error", err)
	}
	return result
}

func (l *revocationList) checkSignature(issuer *x509.Certificate) (signature, error) {
	err := l.CheckSignatureFrom(issuer)
	var weak x509.InsecureAlgorithmError
	switch {
	case err == nil, errors.Is(err, x509.ErrUnsupportedAlgorithm) && l.signedWithPSS(issuer):
		return verified, nil
	case errors.Is(err, x509.ErrUnsupportedAlgorithm), errors.As(err, &weak), errors.Is(err, x509.ConstraintViolationError{}):
		return unverified, err
	case len(l.AuthorityKeyId) > 0 && bytes.Equal(l.AuthorityKeyId, issuer.SubjectKeyId): // the authority's, but damaged
		return unverified, err
	}
	return forged, err
}

// signedWithPSS accepts a salt of any length. OpenSSL takes the longest, and package x509 knows only that of the hash.
func (l *revocationList) signedWithPSS(issuer *x509.Certificate) bool {
	key, isRSA := issuer.PublicKey.(*rsa.PublicKey)
	return isRSA && slices.ContainsFunc([]crypto.Hash{crypto.SHA256, crypto.SHA384, crypto.SHA512}, func(hash crypto.Hash) bool {
		h := hash.New()
		_, _ = h.Write(l.RawTBSRevocationList) // never fails
		return rsa.VerifyPSS(key, hash, h.Sum(nil), l.Signature, nil) == nil
	})
}

// covers reports whether a certificate that the list does not name is not revoked. A list does not say that if it is
// out of date or not valid yet, has only changes, is for another distribution point, or is not fully understood.
func (l *revocationList) covers(cert *x509.Certificate, now time.Time) bool {
	for _, e := range l.Extensions {
		named := func(url string) bool { return bytes.Contains(e.Value, []byte(url)) }
		switch id := e.Id.String(); {
		case id == oidDeltaList, id == oidDistributionPoint && named("://") && !slices.ContainsFunc(cert.CRLDistributionPoints, named):
			return false
		case e.Critical && !slices.Contains(understood, id):
			return false
		}
	}
	return l.ThisUpdate.Before(now.Add(clockSkew)) && (l.NextUpdate.IsZero() || now.Before(l.NextUpdate))
}
