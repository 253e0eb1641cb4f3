package clienttls

import (
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"net"
	"net/url"
	"os"
	"strings"
	"testing"

	"time"

	"github.com/go-ldap/ldap/v3"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
	"warren/metadata/base/must"
)

// The files were written by OpenSSL 3.0 from one key; the password is "secret".
func TestEncryptedKeys(t *testing.T) {
	read := func(name string) []byte {
		text, err := os.ReadFile("testdata/" + name + ".pem")
		must.Succeed(t, err)
		return text
	}
	parse := func(text []byte) (any, error) {
		block, _ := pem.Decode(text)
		if block.Type == "EC PRIVATE KEY" {
			return x509.ParseECPrivateKey(block.Bytes)
		}
		return x509.ParsePKCS8PrivateKey(block.Bytes)
	}
	want, err := parse(read("plain"))
	must.Succeed(t, err)
	for _, name := range []string{"plain", "aes256", "aes128-sha1", "aes192-sha512", "des3", "rfc1421"} {
		text, err := decryptKey(read(name), []byte("secret"))
		must.Succeed(t, err)
		if got, err := parse(text); err != nil || !want.(*ecdsa.PrivateKey).Equal(got) {
			t.Errorf("%s: another key, or none: %v", name, err)
		}
		for _, password := range []string{"", "wrong", "Secret", "s", "secret "} {
			if _, err := decryptKey(read(name), []byte(password)); name != "plain" && !errors.Is(err, errPassword) {
				t.Errorf("%s with password %q: %v", name, password, err)
			}
		}
	}
	for name, want := range map[string]string{"pbes1": "1.2.840.113549.1.12.1.3", "scrypt": "1.3.6.1.4.1.11591.4.11"} {
		_, err := decryptKey(read(name), []byte("secret"))
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "openssl pkcs8 -topk8 -v2 aes256") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A file that was cut off is refused, and one with a wrong bit harms nobody.
func TestDamagedKeys(t *testing.T) {
	text, err := os.ReadFile("testdata/aes256.pem")
	must.Succeed(t, err)
	block, _ := pem.Decode(text)
	for i, b := range block.Bytes {
		if _, err := decryptPKCS8(block.Bytes[:i], []byte("secret")); err == nil {
			t.Errorf("a key of which %d bytes are left was read", i)
		}
		block.Bytes[i] = b ^ 1
		_, _ = decryptPKCS8(block.Bytes, []byte("secret"))
		block.Bytes[i] = b
	}
}

func FuzzDecipher(f *testing.F) {
	f.Add([]byte("-----BEGIN ENCRYPTED PRIVATE KEY-----\nMAA=\n-----END ENCRYPTED PRIVATE KEY-----\n"))
	f.Fuzz(func(_ *testing.T, text []byte) {
		_, _ = decryptKey(text, []byte("p")) // it does not panic
	})
}

func TestUser(t *testing.T) {
	link, err := url.Parse("spiffe://x/y")
	if err != nil {
		t.Fatal(err)
	}
	cert := issue(t, &x509.Certificate{
		Subject:  pkix.Name{CommonName: "bob, the first", Organization: []string{"client"}, Country: []string{"SE"}, OrganizationalUnit: []string{"a+b"}},
		DNSNames: []string{"one.example", "two.example"}, EmailAddresses: []string{"bob@example"}, IPAddresses: []net.IP{net.IPv4(10, 0, 0, 1)},
		URIs: []*url.URL{link},
	})
	for _, tc := range []struct {
		login config.CertLogin
		want  string
	}{
		{config.CertLogin{From: config.LoginDistinguishedName}, `CN=bob\, the first,OU=a\+b,O=client,C=SE`},
		{config.CertLogin{From: config.LoginCommonName}, "bob, the first"},
		{config.CertLogin{From: config.LoginAlternativeName, SANType: config.SANDNS, SANIndex: 1}, "two.example"},
		{config.CertLogin{From: config.LoginAlternativeName, SANType: config.SANEmail}, "bob@example"},
		{config.CertLogin{From: config.LoginAlternativeName, SANType: config.SANIP}, "10.0.0.1"},
		{config.CertLogin{From: config.LoginAlternativeName, SANType: config.SANURI}, "spiffe://x/y"},
		{config.CertLogin{From: config.LoginAlternativeName, SANType: config.SANEmail, SANIndex: 1}, ""},
	} {
		if got, err := User(cert.Certificate, tc.login); got != tc.want || (err == nil) != (tc.want != "") {
			t.Errorf("%+v: %q, %v; want %q", tc.login, got, err, tc.want)
		}
	}
	nobody := issue(t, &x509.Certificate{})
	for _, from := range []string{config.LoginDistinguishedName, config.LoginCommonName} {
		if got, err := User(nobody.Certificate, config.CertLogin{From: from}); err == nil {
			t.Errorf("a certificate without a subject names %q by %s", got, from)
		}
	}
}

func TestDescribe(t *testing.T) {
	cert := issue(t, &x509.Certificate{Subject: pkix.Name{CommonName: "bob"}})
	got := *Describe(&tls.ConnectionState{Version: tls.VersionTLS13, CipherSuite: tls.TLS_AES_128_GCM_SHA256, PeerCertificates: []*x509.Certificate{cert.Certificate}})
	want := info.TLS{Protocol: "tlsv1.3", KeyExchange: "any", Cipher: "aes_128_gcm", Hash: "aead", PeerSubject: "CN=bob", PeerIssuer: "CN=bob",
		PeerValidity: "2023-11-14T22:13:20Z - " + cert.NotAfter.UTC().Format(time.RFC3339)}
	if got != want {
		t.Errorf("%+v\nwant %+v", got, want)
	}
	for id, want := range map[uint16][3]string{
		tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384:       {"ecdhe_rsa", "aes_256_gcm", "aead"},
		tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA:        {"ecdhe_ecdsa", "aes_128_cbc", "sha"},
		tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256: {"ecdhe_rsa", "chacha20_poly1305", "aead"},
		tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256:     {"ecdhe_ecdsa", "aes_128_cbc", "sha256"},
		tls.TLS_RSA_WITH_AES_128_CBC_SHA:                {"rsa", "aes_128_cbc", "sha"},
	} {
		if k, c, h := suite(tls.CipherSuiteName(id)); [3]string{k, c, h} != want {
			t.Errorf("%s: %s %s %s", tls.CipherSuiteName(id), k, c, h)
		}
	}
}

// No common name can pass for another subject: a parser of RFC 4514 reads back exactly what the certificate has.
func FuzzDistinguishedName(f *testing.F) {
	for _, name := range []string{"admin,O=ours", "a+OU=b", " admin", "admin ", "#0c0161", `a\`, `"<;>"`, "zoë "} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		der, err := asn1.Marshal(pkix.Name{CommonName: name}.ToRDNSequence())
		if err != nil || name == "" {
			return
		}
		user, err := distinguishedName(der)
		if err != nil {
			t.Fatal(err)
		}
		dn, err := ldap.ParseDN(user)
		if err != nil || len(dn.RDNs) != 1 || len(dn.RDNs[0].Attributes) != 1 || dn.RDNs[0].Attributes[0].Value != name {
			t.Errorf("%q logs in as %q: %v", name, user, err)
		}
	})
}
