package bridge

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"time"

	"warren/dataplane/base/network/certhint"
	"warren/dataplane/broker/auth/clienttls"
	"warren/metadata/parameter"
)

// Network opens connections to other machines; nil is the real network.
type Network func(ctx context.Context, network, address string) (net.Conn, error)

// Dial opens a connection, and gives up after a time.
func (n Network) Dial(ctx context.Context, address string, timeout time.Duration) (net.Conn, error) {
	if n == nil {
		n = new(net.Dialer).DialContext
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return n(ctx, "tcp", address)
}

// Connect opens the transport to the broker of a URI, with TLS for amqps. It does not begin the AMQP handshake.
func (n Network) Connect(ctx context.Context, uri string) (net.Conn, error) {
	u, err := parameter.ParseURI(uri)
	if err != nil || u.IsLocal { // an IsLocal URI names this cluster, and has no host; the error's text may contain the password
		return nil, fmt.Errorf("%s is not a valid AMQP URI", parameter.Redact(uri))
	}
	o := u.Options()
	ctx, cancel := context.WithTimeout(ctx, o.ConnectTimeout)
	defer cancel()
	nc, err := n.Dial(ctx, net.JoinHostPort(u.Host, u.Port), o.ConnectTimeout)
	if err != nil || !u.Secure {
		return nc, err
	}
	cfg, err := TLSConfig(o)
	secure := tls.Client(nc, cfg)
	if err == nil {
		err = secure.HandshakeContext(ctx)
	}
	if err != nil {
		_ = nc.Close() // the cause is known
		return nil, certhint.Explain(err)
	}
	return secure, nil
}

// TLSConfig builds the TLS configuration from the options of a URI.
func TLSConfig(o parameter.Options) (*tls.Config, error) {
	// Go's standard verification requires a server name and cannot limit the depth, so verifyChain replaces it.
	cfg := &tls.Config{ServerName: o.ServerName, MinVersion: tls.VersionTLS12, InsecureSkipVerify: true}
	if o.TLSVersions != nil && !slices.Contains(o.TLSVersions, "tlsv1.2") {
		cfg.MinVersion = tls.VersionTLS13
	} else if o.TLSVersions != nil && !slices.Contains(o.TLSVersions, "tlsv1.3") {
		cfg.MaxVersion = tls.VersionTLS12
	}
	var roots *x509.CertPool
	if o.CACertFile != "" {
		pem, err := clienttls.ReadFile(o.CACertFile)
		if err != nil {
			return nil, fmt.Errorf("read cacertfile: %w", err)
		}
		roots = x509.NewCertPool()
		if !roots.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("cacertfile %s holds no certificate", o.CACertFile)
		}
	}
	if !o.SkipVerify {
		cfg.VerifyConnection = func(s tls.ConnectionState) error { return verifyChain(s.PeerCertificates, roots, o) }
	}
	if o.CertFile != "" {
		cert, err := clienttls.LoadKeyPair(o.CertFile, o.KeyFile, o.KeyPassword)
		if err != nil {
			return nil, fmt.Errorf("read certfile and keyfile (an encrypted key needs the URI's option password): %w", err)
		}
		cfg.Certificates = []tls.Certificate{cert}
	}
	return cfg, nil
}

// verifyChain checks a broker's certificates. The handshake has made sure that there is one.
func verifyChain(sent []*x509.Certificate, roots *x509.CertPool, o parameter.Options) error {
	check := x509.VerifyOptions{DNSName: o.ServerName, Roots: roots, Intermediates: x509.NewCertPool()}
	for _, c := range sent[1:] {
		check.Intermediates.AddCert(c)
	}
	chains, err := sent[0].Verify(check)
	// The leaf and the root are no intermediates.
	if err == nil && !slices.ContainsFunc(chains, func(c []*x509.Certificate) bool { return len(c)-2 <= o.Depth }) {
		err = fmt.Errorf("its chain has more than %d intermediate certificates (option depth)", o.Depth)
	}
	if err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: sent, Err: err}
	}
	return nil
}
