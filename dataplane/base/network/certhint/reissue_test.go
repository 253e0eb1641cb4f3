package certhint

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"strings"
	"testing"
	"time"
)

// verify checks a certificate for servers that has signed itself.
func verify(t *testing.T, names []string, check x509.VerifyOptions) error {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "broker.test"}, DNSNames: names, NotAfter: time.Now().Add(time.Hour),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	check.Roots = x509.NewCertPool()
	check.Roots.AddCert(certificate)
	_, err = certificate.Verify(check)
	return err
}

func TestRefusalSaysHowToIssueTheCertificateAgain(t *testing.T) {
	for remedy, check := range map[string]x509.VerifyOptions{
		"subjectAltName=DNS:broker.test": {DNSName: "broker.test"},
		"subjectAltName=IP:192.0.2.1":    {DNSName: "192.0.2.1"},
		"extendedKeyUsage=clientAuth":    {KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}},
	} {
		refusal := verify(t, nil, check)
		if err := Explain(refusal); refusal == nil || !errors.Is(err, refusal) || !strings.Contains(err.Error(), remedy) {
			t.Errorf("the error is %v, want one with %s", err, remedy)
		}
		if err := ExplainFor(errors.New(refusal.Error()), check.DNSName); !strings.Contains(err.Error(), remedy) {
			t.Errorf("from its text alone the error is %v, want one with %s", err, remedy)
		}
	}
}

func TestOtherResultsStayAsTheyAre(t *testing.T) {
	for _, host := range []string{"broker.test", "other.test"} {
		result := verify(t, []string{"broker.test"}, x509.VerifyOptions{DNSName: host})
		if err := Explain(result); err != result {
			t.Errorf("%s: %v has become %v", host, result, err)
		}
	}
}
