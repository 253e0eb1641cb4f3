package clienttls

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"testing"
	"time"

	"warren/metadata/base/must"
)

// identity is a certificate with its key.
type identity struct {
	*x509.Certificate
	private *ecdsa.PrivateKey
}

// issue makes a certificate that signs itself, or that another identity signs.
func issue(t *testing.T, c *x509.Certificate, by ...*identity) *identity {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must.Succeed(t, err)
	c.SerialNumber, c.NotBefore, c.NotAfter = big.NewInt(1), time.Unix(1700000000, 0), time.Now().Add(time.Hour)
	signer := &identity{c, private}
	if len(by) > 0 {
		signer = by[0]
	}
	der, err := x509.CreateCertificate(rand.Reader, c, signer.Certificate, &private.PublicKey, signer.private)
	must.Succeed(t, err)
	parsed, err := x509.ParseCertificate(der)
	must.Succeed(t, err)
	return &identity{parsed, private}
}

func (i *identity) certPEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: i.Raw})
}

func (i *identity) keyPEM(t *testing.T) []byte {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(i.private)
	must.Succeed(t, err)
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
}

// with is what a client presents: its certificate, and those between it and the authority.
func (i *identity) with(chain ...*identity) []tls.Certificate {
	c := tls.Certificate{Certificate: [][]byte{i.Raw}, PrivateKey: i.private}
	for _, o := range chain {
		c.Certificate = append(c.Certificate, o.Raw)
	}
	return []tls.Certificate{c}
}

// write puts a file into a directory and returns its name.
func write(t *testing.T, dir, name string, text []byte) string {
	t.Helper()
	name = filepath.Join(dir, name)
	must.Succeed(t, os.WriteFile(name, text, 0o600))
	return name
}
