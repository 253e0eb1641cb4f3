package bridge

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"strconv"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/metadata/parameter"
)

// Connect opens the transport to the broker of a URI, with TLS for amqps, and says nothing on it.
func Connect(ctx context.Context, uri string) (net.Conn, error) {
	u, err := amqp.ParseURI(uri)
	if err != nil { // its text may hold the password
		return nil, fmt.Errorf("%s is not a valid AMQP URI", parameter.Redact(uri))
	}
	address := net.JoinHostPort(u.Host, strconv.Itoa(u.Port))
	if u.Scheme != "amqps" {
		return (&net.Dialer{}).DialContext(ctx, "tcp", address)
	}
	cfg, err := TLSConfig(u)
	if err != nil {
		return nil, err
	}
	return (&tls.Dialer{Config: cfg}).DialContext(ctx, "tcp", address)
}

// TLSConfig is what the options cacertfile, certfile, keyfile and server_name_indication of a URI say.
func TLSConfig(u amqp.URI) (*tls.Config, error) {
	cfg := &tls.Config{ServerName: u.ServerName, MinVersion: tls.VersionTLS12}
	if u.CACertFile != "" {
		pem, err := os.ReadFile(u.CACertFile)
		if err != nil {
			return nil, fmt.Errorf("read cacertfile: %w", err)
		}
		if cfg.RootCAs = x509.NewCertPool(); !cfg.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("cacertfile %s holds no certificate", u.CACertFile)
		}
	}
	if u.CertFile != "" {
		cert, err := tls.LoadX509KeyPair(u.CertFile, u.KeyFile)
		if err != nil {
			return nil, fmt.Errorf("read certfile and keyfile: %w", err)
		}
		cfg.Certificates = []tls.Certificate{cert}
	}
	return cfg, nil
}
