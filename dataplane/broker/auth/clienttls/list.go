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
	oidEntryIssuer       = "2.5.29.29"
	reasonRemoveFromList = 8
	// clockSkew is how far an authority's clock may be ahead.
	clockSkew = time.Hour
)

// knownListExtensions lists the extensions of a revocation list that may be marked critical (RFC 5280, section 5.2): the authority's key and other
// names, the list's number, and the location of its delta lists.
var knownListExtensions = []string{"2.5.29.35", "2.5.29.18", "2.5.29.20", oidDeltaPoints}

// knownEntryExtensions lists the extensions of an entry that may be marked critical: the reason, the hold instruction, and the invalidity
// date (section 5.3).
var knownEntryExtensions = []string{"2.5.29.21", "2.5.29.23", "2.5.29.24"}

// entry identifies a certificate as revocation lists do: by issuer and serial number.
type entry struct{ issuer, number string }

func entryOf(cert *x509.Certificate) entry {
	return entry{nameKey(cert.Issuer), cert.SerialNumber.String()}
}

// revocationList is a certificate revocation list (RFC 5280, section 5).
type revocationList struct {
	*x509.RevocationList
	issuer, issuerKey string          // as text, and as its nameKey
	revoked           map[string]bool // the issuer's own certificates, by serial number
	foreign           map[entry]bool  // the entries that explicitly name their issuer
	scope             scope           // which certificates the list covers; an indirect list also covers other issuers
	delta             bool            // it has only the changes since another list
	defect            string          // why the list is not fully understood; "" if it is
	warned            sync.Map        // the warnings that were already logged
	// signers caches the result of the signature check for each authority's certificate, because hashing a long list takes milliseconds.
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
		if field.Class != asn1.ClassContextSpecific || field.Tag != 1 { // the revocation lists are in the field with the tag [1]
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

// parseList parses one revocation list in DER, and indexes its entries. It does not check the signature.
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
	parsed.RawTBSRevocationList = signed // the signature covers the original bytes, without an inserted version
	l := &revocationList{
		RevocationList: parsed, issuer: parsed.Issuer.String(), issuerKey: nameKey(parsed.Issuer),
		revoked: map[string]bool{}, foreign: map[entry]bool{},
	}
	l.readExtensions()
	l.readEntries()
	parsed.RevokedCertificateEntries = nil
	parsed.RevokedCertificates = nil //lint:ignore SA1019 this frees the deprecated field
	return l, nil
}

// readEntries sorts the entries by the authority whose certificates they name. An entry that names an authority does so
// for those that follow, too.
func (l *revocationList) readEntries() {
	var owners []string
	for _, e := range l.RevokedCertificateEntries {
		for _, x := range e.Extensions {
			var names asn1.RawValue
			if id := x.Id.String(); id == oidEntryIssuer {
				_, _ = asn1.Unmarshal(x.Value, &names) // a malformed value names no authority
				owners = generalNames(names.Bytes)
				if owners == nil || !l.scope.Indirect {
					l.defect = "an entry names its authority in a way that is not valid"
				}
			} else if x.Critical && !slices.Contains(knownEntryExtensions, id) {
				l.defect = "an entry has the unknown critical extension " + id
			}
		}
		if e.ReasonCode == reasonRemoveFromList { // such an entry withdraws a revocation
			continue
		}
		number := e.SerialNumber.String()
		for _, owner := range owners {
			l.foreign[entry{owner, number}] = true
		}
		if owners == nil || !l.scope.Indirect {
			l.revoked[number] = true
		}
	}
}

// readExtensions finds out whether the list is a delta list, which certificates it covers, and whether it has a critical extension that is
// unknown here.
func (l *revocationList) readExtensions() {
	for _, e := range l.Extensions {
		switch id := e.Id.String(); {
		case id == oidDeltaList:
			l.delta = true
		case id == oidDistributionPoint:
			if _, err := asn1.Unmarshal(e.Value, &l.scope); err != nil {
				l.defect = "its distribution point cannot be read"
			}
		case e.Critical && !slices.Contains(knownListExtensions, id):
			l.defect = "it has the unknown critical extension " + id
		}
	}
}

// names reports whether the list revokes the certificate e.
func (l *revocationList) names(e entry) bool {
	return l.foreign[e] || l.issuerKey == e.issuer && l.revoked[e.number]
}

// whyUnusable returns why the list cannot prove that a certificate is not revoked, or "" if it can.
func (l *revocationList) whyUnusable(now time.Time) string {
	switch {
	case l.defect != "":
		return l.defect
	case !l.ThisUpdate.Before(now.Add(clockSkew)):
		return "it is not valid yet"
	case !l.NextUpdate.IsZero() && !now.Before(l.NextUpdate):
		return "it is out of date"
	}
	return ""
}

// warnOnce logs, once for each reason, that the list is not fully used.
func (l *revocationList) warnOnce(log *slog.Logger, reason string) {
	if _, warned := l.warned.LoadOrStore(reason, true); !warned {
		log.Warn("a certificate revocation list refuses those that it names, but does not vouch for all others",
			"name", l.issuer, "reason", reason)
	}
}

// signedByOneOf reports whether one of the authorities has signed the list. If none has, it logs the reason once.
func (l *revocationList) signedByOneOf(authorities []*x509.Certificate, log *slog.Logger) bool {
	err := errors.New("its signer's certificate is not in cacertfile, or is revoked")
	for _, authority := range authorities {
		key := string(authority.Raw)
		result, known := l.signers.Load(key)
		if !known {
			result = l.checkSignature(authority)
			l.signers.Store(key, result)
		}
		if result == nil {
			return true
		}
		err = result.(error)
	}
	if _, warned := l.warned.LoadOrStore(err.Error(), true); !warned {
		log.Error("cannot verify the signature of a certificate revocation list", "name", l.issuer, "error", err)
	}
	return false
}

func (l *revocationList) checkSignature(issuer *x509.Certificate) error {
	err := l.CheckSignatureFrom(issuer)
	if errors.Is(err, x509.ErrUnsupportedAlgorithm) && l.signedWithPSS(issuer) {
		return nil
	}
	return err
}

// signedWithPSS verifies an RSA-PSS signature with a salt of any length. OpenSSL uses the longest possible salt, whereas package x509
// accepts only a salt as long as the hash.
func (l *revocationList) signedWithPSS(issuer *x509.Certificate) bool {
	key, isRSA := issuer.PublicKey.(*rsa.PublicKey)
	return isRSA && slices.ContainsFunc([]crypto.Hash{crypto.SHA256, crypto.SHA384, crypto.SHA512}, func(hash crypto.Hash) bool {
		h := hash.New()
		_, _ = h.Write(l.RawTBSRevocationList) // never fails
		return rsa.VerifyPSS(key, hash, h.Sum(nil), l.Signature, nil) == nil
	})
}
