package link

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"

	"warren/dataplane/base/files/textfile"
)

// TLSFiles names the PEM files for one end of an inter-node connection: the certificate authority that signs every node and tool of the
// cluster, and this end's certificate and key. The certificate must be valid for both server and client use.
type TLSFiles struct {
	CA, Cert, Key string
}

// Load reads the files, and returns the TLS 1.3 configurations for mutual authentication. The server accepts only clients that the
// authority has signed. The client accepts only such servers, under the host name or address that it dials. The files are read once, so a
// renewed certificate takes effect at the next start. Load fails if a file is missing or invalid.
func (f TLSFiles) Load() (server, client *tls.Config, err error) {
	pem, err := textfile.ReadPEM(f.CA)
	if err != nil {
		return nil, nil, fmt.Errorf("link: read the inter-node CA file: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, nil, fmt.Errorf("link: the inter-node CA file %s holds no PEM certificate", f.CA)
	}
	cert, err := textfile.ReadKeyPair(f.Cert, f.Key)
	if err != nil {
		return nil, nil, fmt.Errorf("link: load the inter-node certificate %s with key %s: %w", f.Cert, f.Key, err)
	}
	own := []tls.Certificate{cert}
	server = &tls.Config{MinVersion: tls.VersionTLS13, Certificates: own, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: pool}
	client = &tls.Config{MinVersion: tls.VersionTLS13, Certificates: own, RootCAs: pool}
	return server, client, nil
}
