package peer

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"time"
)

// certificate is the path of a file with the self-signed certificate for 127.0.0.1 that a cluster's nodes show to clients, and its key.
type certificate string

// certificateIn returns the certificate in dir. It makes one only if there is none, since running nodes may use the file.
func certificateIn(dir string) (certificate, error) {
	file := filepath.Join(dir, "certificate.pem")
	if _, err := os.Stat(file); err == nil {
		return certificate(file), nil
	}
	content, err := newCertificate()
	if err == nil {
		err = os.MkdirAll(dir, 0o755)
	}
	if err == nil {
		err = os.WriteFile(file, content, 0o600)
	}
	if err != nil {
		return "", fmt.Errorf("make the certificate %s: %w", file, err)
	}
	return certificate(file), nil
}

func newCertificate() ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(10, 0, 0),
	}
	template.Subject.CommonName = "warren-bench"
	signed, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...), nil
}

// uri returns the URI for a client that trusts the certificate.
func (c certificate) uri(address string) string {
	return "amqps://guest:guest@" + address + "/?cacertfile=" + url.QueryEscape(string(c))
}

// overTLS is the Cluster that OverTLS returns.
type overTLS struct{ Cluster }

// OverTLS returns the cluster with the URIs of its listeners for TLS.
func OverTLS(c Cluster) Cluster { return overTLS{c} }

// Nodes implements Cluster.
func (c overTLS) Nodes() (nodes []Node) {
	for _, n := range c.Cluster.Nodes() {
		n.URI = n.TLSURI
		nodes = append(nodes, n)
	}
	return nodes
}
