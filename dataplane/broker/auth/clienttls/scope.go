package clienttls

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"slices"
	"strings"
)

// This file decides which certificates a revocation list covers (RFC 5280, sections 4.2.1.13, 5.2.5 and 6.3.3).

const (
	oidCertificatePoints = "2.5.29.31"
	oidDeltaPoints       = "2.5.29.46"
	tagDirectoryName     = 4
	tagURI               = 6
	// uriPrefix marks the URIs among the results of generalNames.
	uriPrefix = "uri:"
)

// reasons is a set of reasons for a revocation, by their numbers.
type reasons uint16

// allReasons has the bits 1 to 8. Bit 0 is unused in the encoding of reasons.
const allReasons reasons = 0b1_1111_1110

// reasonsOf decodes a set of reasons. An absent field means all reasons.
func reasonsOf(bits asn1.BitString) (set reasons) {
	if bits.Bytes == nil {
		return allReasons
	}
	for i := range 9 {
		set |= reasons(bits.At(i)) << i
	}
	return set & allReasons
}

// nameKey returns a canonical form of a name, which is equal for names that differ only in case, spaces, order or encoding.
func nameKey(name pkix.Name) string {
	var parts []string
	for _, a := range name.Names {
		value := strings.Join(strings.Fields(strings.ToLower(fmt.Sprint(a.Value))), " ")
		parts = append(parts, fmt.Sprintf("%s=%q", a.Type, value))
	}
	slices.Sort(parts)
	return strings.Join(parts, ",")
}

// generalNames decodes a sequence of GeneralName values into comparable strings. A directory name becomes its nameKey.
func generalNames(der []byte) (names []string) {
	values, _ := splitDER(der) // malformed data yield no names
	for _, v := range values {
		var parts pkix.RDNSequence
		if v.Tag == tagURI {
			names = append(names, uriPrefix+string(v.Bytes))
		} else if _, err := asn1.Unmarshal(v.Bytes, &parts); err == nil && v.Tag == tagDirectoryName {
			var name pkix.Name
			name.FillFromRDNSequence(&parts)
			names = append(names, nameKey(name))
		} else {
			names = append(names, string(v.FullBytes))
		}
	}
	return names
}

// pointNames reads the name of a distribution point: full names, or one that is relative to the list's issuer.
func pointNames(field asn1.RawValue) []string {
	var choice asn1.RawValue
	if len(field.FullBytes) == 0 {
		return nil
	}
	if _, err := asn1.Unmarshal(field.Bytes, &choice); err == nil && choice.Tag == 0 {
		if names := generalNames(choice.Bytes); len(names) > 0 {
			return names
		}
	}
	return []string{string(field.Bytes)}
}

// point is a distribution point: the location of a certificate's revocation lists, or of delta lists.
type point struct {
	Name    asn1.RawValue  `asn1:"optional,tag:0"`
	Reasons asn1.BitString `asn1:"optional,tag:1"`
	Issuer  asn1.RawValue  `asn1:"optional,tag:2"`
}

func pointsIn(extensions []pkix.Extension, oid string) (points []point) {
	for _, e := range extensions {
		if e.Id.String() == oid {
			_, _ = asn1.Unmarshal(e.Value, &points) // malformed data yield no points
		}
	}
	return points
}

// deltaAddresses returns the URLs of delta lists, from the extension freshestCRL.
func deltaAddresses(extensions []pkix.Extension) (urls []string) {
	for _, p := range pointsIn(extensions, oidDeltaPoints) {
		for _, name := range pointNames(p.Name) {
			if url, ok := strings.CutPrefix(name, uriPrefix); ok {
				urls = append(urls, url)
			}
		}
	}
	return urls
}

// scope is a list's issuing distribution point. The zero value is that of a list for all its issuer's certificates.
type scope struct {
	Name            asn1.RawValue  `asn1:"optional,tag:0"`
	OnlyEnds        bool           `asn1:"optional,tag:1"`
	OnlyAuthorities bool           `asn1:"optional,tag:2"`
	Reasons         asn1.BitString `asn1:"optional,tag:3"`
	Indirect        bool           `asn1:"optional,tag:4"`
	OnlyAttributes  bool           `asn1:"optional,tag:5"`
}

// coverage returns the reasons for which the list would name a certificate if it were revoked.
func (l *revocationList) coverage(cert *x509.Certificate) (covered reasons) {
	s := l.scope
	if s.OnlyAttributes || s.OnlyEnds && cert.IsCA || s.OnlyAuthorities && !cert.IsCA {
		return 0
	}
	issuer, names := nameKey(cert.Issuer), pointNames(s.Name)
	// isFor reports whether the list's distribution point has one of the names. A list that names no point is for all of them.
	isFor := func(others []string) bool {
		return names == nil || slices.ContainsFunc(others, func(name string) bool { return slices.Contains(names, name) })
	}
	// A list of the certificate's own issuer applies even if the certificate names no distribution point.
	if l.issuerKey == issuer && isFor([]string{issuer}) {
		covered = allReasons
	}
	for _, p := range pointsIn(cert.Extensions, oidCertificatePoints) {
		// A point may delegate its lists to other issuers, whose lists count only if they are marked as indirect.
		delegates := generalNames(p.Issuer.Bytes)
		entitled := l.issuerKey == issuer || s.Indirect && slices.Contains(delegates, l.issuerKey)
		if entitled && isFor(append(pointNames(p.Name), delegates...)) {
			covered |= reasonsOf(p.Reasons)
		}
	}
	return covered & reasonsOf(s.Reasons)
}
