package clienttls

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren/dataplane/broker/config"
)

// attributeNames are RabbitMQ's short names (rabbit_cert_info) of the parts of a distinguished name.
var attributeNames = map[string]string{
	"2.5.4.3": "CN", "2.5.4.4": "SN", "2.5.4.5": "SERIALNUMBER", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET",
	"2.5.4.10": "O", "2.5.4.11": "OU", "2.5.4.12": "TITLE", "2.5.4.42": "GIVENNAME", "2.5.4.43": "INITIALS", "2.5.4.44": "GENERATIONQUALIFIER",
	"2.5.4.65": "PSEUDONYM", "0.9.2342.19200300.100.1.25": "DC", "0.9.2342.19200300.100.1.1": "UID", "1.2.840.113549.1.9.1": "EMAILADDRESS",
}

const (
	commonName       = "2.5.4.3"
	alternativeNames = "2.5.29.17"
)

// User is the user that a certificate stands for, by the rule of the configuration. It is an error if the certificate has no such
// name.
func User(cert *x509.Certificate, l config.CertLogin) (string, error) {
	switch l.From {
	case config.LoginCommonName:
		var subject pkix.RDNSequence
		if _, err := asn1.Unmarshal(cert.RawSubject, &subject); err != nil {
			return "", fmt.Errorf("read the certificate's subject: %w", err)
		}
		var names []string
		for _, a := range slices.Concat(subject...) {
			if s, ok := a.Value.(string); ok && a.Type.String() == commonName {
				names = append(names, s)
			}
		}
		if name := strings.Join(names, ","); name != "" { // all of them: the first alone may be anybody's, such as CN=Users
			return name, nil
		}
		return "", errors.New("the certificate has no common name (CN)")
	case config.LoginAlternativeName:
		return alternativeName(cert, l)
	}
	name, err := distinguishedName(cert.RawSubject)
	if err == nil && name == "" {
		err = errors.New("the certificate's subject is empty")
	}
	return name, err
}

// alternativeName returns the certificate's subject alternative name of the configured type and index.
func alternativeName(cert *x509.Certificate, l config.CertLogin) (string, error) {
	var all []string
	switch l.SANType {
	case config.SANEmail:
		all = cert.EmailAddresses
	case config.SANIP:
		for _, ip := range cert.IPAddresses {
			all = append(all, ip.String())
		}
	case config.SANURI:
		for _, u := range cert.URIs {
			all = append(all, u.String())
		}
	case config.SANOtherName:
		all = otherNames(cert)
	default:
		all = cert.DNSNames
	}
	if l.SANIndex >= len(all) {
		return "", fmt.Errorf("the certificate has %d alternative names of type %s; ssl_cert_login_san_index is %d", len(all), l.SANType, l.SANIndex)
	}
	if all[l.SANIndex] == "" {
		return "", fmt.Errorf("the certificate's alternative name of type %s is not a text", l.SANType)
	}
	return all[l.SANIndex], nil
}

// otherNames are the alternative names of type otherName, such as Active Directory's user principal names; "" for one that is no text.
func otherNames(cert *x509.Certificate) (all []string) {
	for _, e := range cert.Extensions {
		var names []asn1.RawValue
		if e.Id.String() != alternativeNames {
			continue
		}
		_, _ = asn1.Unmarshal(e.Value, &names) // x509 has parsed it before
		for _, name := range names {
			var other struct {
				Type  asn1.ObjectIdentifier
				Value string `asn1:"explicit,tag:0"`
			}
			if name.Class == asn1.ClassContextSpecific && name.Tag == 0 {
				_, _ = asn1.UnmarshalWithParams(name.FullBytes, &other, "tag:0")
				all = append(all, other.Value)
			}
		}
	}
	return all
}

// distinguishedName writes a name as RabbitMQ does: the last part first (RFC 4514), with its short names.
func distinguishedName(der []byte) (string, error) {
	var sequence pkix.RDNSequence
	if _, err := asn1.Unmarshal(der, &sequence); err != nil {
		return "", fmt.Errorf("read a distinguished name: %w", err)
	}
	parts := make([]string, 0, len(sequence))
	for _, attributes := range slices.Backward(sequence) {
		var values []string
		for _, a := range attributes {
			name := a.Type.String()
			if short, ok := attributeNames[name]; ok {
				name = short
			}
			values = append(values, name+"="+escaped(fmt.Sprint(a.Value)))
		}
		parts = append(parts, strings.Join(values, "+"))
	}
	return strings.Join(parts, ","), nil
}

// escaped is a value as in RFC 4514, section 2.4. Like RabbitMQ, it writes ~ and all bytes outside printable ASCII in hexadecimal.
func escaped(value string) string {
	var b strings.Builder
	for i, c := range []byte(value) {
		outer := i == 0 && (c == ' ' || c == '#') || i == len(value)-1 && c == ' '
		switch {
		case c < ' ' || c >= '~':
			fmt.Fprintf(&b, `\%02X`, c)
		case outer || strings.IndexByte(`,+"\<>;`, c) >= 0:
			b.Write([]byte{'\\', c})
		default:
			b.WriteByte(c)
		}
	}
	return b.String()
}
