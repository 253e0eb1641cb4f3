package clienttls

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/config"
	"warren/metadata/base/must"
)

// A renewed certificate is used without a restart, and one that cannot be read changes nothing.
func TestFilesAreReadAgain(t *testing.T) {
	dir := t.TempDir()
	now := time.Now()
	var o config.ClientTLS
	renew := func(cert, key *identity) {
		t.Helper()
		o.CertFile, o.KeyFile = write(t, dir, "cert.pem", cert.certPEM()), write(t, dir, "key.pem", key.keyPEM(t))
		for _, name := range []string{o.CertFile, o.KeyFile} {
			must.Succeed(t, os.Chtimes(name, now, now))
		}
	}
	var log bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&log, nil))
	first, second := issue(t, &x509.Certificate{}), issue(t, &x509.Certificate{})
	renew(first, first)
	f, err := Open(o, logger)
	must.Succeed(t, err)
	uses := func(want *identity) bool { return bytes.Equal(f.newest(now).Certificates[0].Certificate[0], want.Raw) }

	now = now.Add(time.Minute)
	renew(second, first)
	for range 3 {
		if !uses(first) {
			t.Error("a certificate without its key is used")
		}
		now = now.Add(time.Minute)
	}
	if n := strings.Count(log.String(), "level=ERROR"); n != 1 {
		t.Errorf("files that cannot be used were reported %d times:\n%s", n, log.String())
	}
	renew(second, second)
	if !uses(second) {
		t.Error("the renewed certificate is not used")
	}
	renew(first, first)
	must.Succeed(t, os.Chtimes(o.CertFile, now.Add(-time.Hour), now.Add(-time.Hour)))
	now = now.Add(recheckInterval / 2)
	if !uses(second) {
		t.Error("the files are read for each connection")
	}
	now = now.Add(recheckInterval)
	if !uses(first) {
		t.Error("a certificate that is older than the last one is not used")
	}
}

// Each file that cannot be used is named, with its key in the configuration.
func TestUnusableFiles(t *testing.T) {
	dir := t.TempDir()
	own := issue(t, &x509.Certificate{})
	cert, key, text := write(t, dir, "cert.pem", own.certPEM()), write(t, dir, "key.pem", own.keyPEM(t)), write(t, dir, "text", []byte("no certificate"))
	other := write(t, dir, "other.pem", issue(t, &x509.Certificate{}).keyPEM(t))
	for _, c := range []struct {
		cert, key, authorities string
		want                   []string
	}{
		{"missing", key, cert, []string{"ssl_options.certfile", "missing"}},
		{text, key, cert, []string{"ssl_options.certfile", text}},
		{cert, "missing", cert, []string{"ssl_options.keyfile", "missing"}},
		{cert, other, cert, []string{"ssl_options.keyfile", other}},
		{cert, "testdata/aes256.pem", cert, []string{"ssl_options.keyfile", "testdata/aes256.pem", "ssl_options.password is wrong or missing"}},
		{cert, key, "missing", []string{"ssl_options.cacertfile", "missing"}},
		{cert, key, text, []string{"ssl_options.cacertfile", text, "no certificate in PEM form"}},
	} {
		o := config.ClientTLS{TLS: config.TLS{CertFile: c.cert, KeyFile: c.key, CACertFile: c.authorities}, VerifyPeer: true}
		_, err := Open(o, slog.New(slog.DiscardHandler))
		for _, part := range c.want {
			if err == nil || !strings.Contains(err.Error(), part) {
				t.Errorf("%s, %s, %s: %v; want %q", c.cert, c.key, c.authorities, err, part)
			}
		}
	}
}

// Files that were saved with byte order marks and then joined have a mark before every block.
func TestJoinedFilesWithByteOrderMarks(t *testing.T) {
	own, other := issue(t, &x509.Certificate{}), issue(t, &x509.Certificate{})
	mark := []byte("\ufeff")
	joined := slices.Concat(mark, own.certPEM(), mark, other.certPEM(), mark, own.keyPEM(t))
	file := write(t, t.TempDir(), "all.pem", joined)
	if pair, err := atStart.keyPair("ssl_options", config.ClientTLS{TLS: config.TLS{CertFile: file, KeyFile: file}}); len(pair.Certificate) != 2 {
		t.Errorf("a listener's chain has %d certificates: %v", len(pair.Certificate), err)
	}
	if pair, err := LoadKeyPair(file, file, ""); len(pair.Certificate) != 2 {
		t.Errorf("the chain that a URI names has %d certificates: %v", len(pair.Certificate), err)
	}
	if trusted, err := parseCertificates(joined); len(trusted) != 2 {
		t.Errorf("the trust store has %d certificates: %v", len(trusted), err)
	}
	both := x509.NewCertPool()
	both.AddCert(own.Certificate)
	both.AddCert(other.Certificate)
	if pool, _, err := atStart.authorities("ssl_options", file); !both.Equal(pool) {
		t.Errorf("an authority is missing: %v", err)
	}
}

// Which clients are let in, by what they present.
func TestClientCertificates(t *testing.T) {
	dir := t.TempDir()
	authority := func(name string, by ...*identity) *identity {
		return issue(t, &x509.Certificate{
			Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
		}, by...)
	}
	client := func(by ...*identity) *identity {
		return issue(t, &x509.Certificate{Subject: pkix.Name{CommonName: "client"}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}, by...)
	}
	root := authority("root")
	between := authority("between", root)
	own := issue(t, &x509.Certificate{DNSNames: []string{"server"}})
	o := config.ClientTLS{TLS: config.TLS{
		CertFile: write(t, dir, "cert.pem", own.certPEM()), KeyFile: write(t, dir, "key.pem", own.keyPEM(t)), CACertFile: write(t, dir, "ca.pem", root.certPEM()),
	}}
	for _, c := range []struct {
		name             string
		presents         []tls.Certificate
		verify, required bool
		depth            int
		admitted         bool
	}{
		{"none where none is asked for", nil, false, false, 0, true},
		{"a stranger's where none is asked for", client().with(), false, false, 0, true},
		{"none where it may", nil, true, false, 0, true},
		{"none where it must", nil, true, true, 0, false},
		{"a stranger's", client().with(), true, false, 0, false},
		{"one of the authority", client(root).with(), true, true, 0, true},
		{"one through another authority", client(between).with(between), true, true, 1, true},
		{"one through more authorities than depth allows", client(between).with(between), true, true, 0, false},
	} {
		o.VerifyPeer, o.FailIfNoPeerCert, o.Depth = c.verify, c.required, c.depth
		f, err := Open(o, slog.New(slog.DiscardHandler))
		must.Succeed(t, err)
		here, there := net.Pipe()
		server := tls.Server(here, f.ServerConfig())
		pool := x509.NewCertPool()
		pool.AddCert(own.Certificate)
		peer := tls.Client(there, &tls.Config{RootCAs: pool, ServerName: "server", GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			if len(c.presents) == 0 {
				return &tls.Certificate{}, nil
			}
			return &c.presents[0], nil
		}})
		go func() {
			_, err := peer.Read(make([]byte, 1)) // until the server is done with it
			_ = errors.Join(err, there.Close())
		}()
		if err := server.Handshake(); (err == nil) != c.admitted {
			t.Errorf("%s: %v", c.name, err)
		}
		_ = here.Close()
	}
}

// Connections get the certificate that is in the files when they are made.
func TestRenewedCertificateIsServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		first, second := issue(t, &x509.Certificate{}), issue(t, &x509.Certificate{})
		o := config.ClientTLS{TLS: config.TLS{CertFile: write(t, dir, "cert.pem", first.certPEM()), KeyFile: write(t, dir, "key.pem", first.keyPEM(t))}}
		f, err := Open(o, slog.New(slog.DiscardHandler))
		must.Succeed(t, err)
		served := f.ServerConfig()
		connect := func() []byte {
			here, there := net.Pipe()
			server, client := tls.Server(here, served), tls.Client(there, &tls.Config{InsecureSkipVerify: true})
			done := make(chan error)
			go func() { done <- server.Handshake() }()
			must.Succeed(t, client.Handshake())
			must.Succeed(t, <-done)
			_ = errors.Join(here.Close(), there.Close())
			return client.ConnectionState().PeerCertificates[0].Raw
		}
		if !bytes.Equal(connect(), first.Raw) {
			t.Error("another certificate than the first")
		}
		write(t, dir, "cert.pem", second.certPEM())
		write(t, dir, "key.pem", second.keyPEM(t))
		later := time.Now().Add(time.Minute)
		must.Succeed(t, errors.Join(os.Chtimes(o.CertFile, later, later), os.Chtimes(o.KeyFile, later, later)))
		time.Sleep(recheckInterval)
		if !bytes.Equal(connect(), second.Raw) {
			t.Error("a renewed certificate is not served")
		}
	})
}
