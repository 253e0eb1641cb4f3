package integration

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/link"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// clientConfig trusts the authority and shows a certificate, if any.
func (a *authority) clientConfig(files *link.TLSFiles) *tls.Config {
	a.t.Helper()
	pem, err := os.ReadFile(a.dir + "/ca.pem")
	if err != nil {
		a.t.Fatal(err)
	}
	c := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
	c.RootCAs.AppendCertsFromPEM(pem)
	if files != nil {
		own, err := tls.LoadX509KeyPair(files.Cert, files.Key)
		if err != nil {
			a.t.Fatal(err)
		}
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &own, nil }
	}
	return c
}

// dialTLS connects as guest, or by the certificate if external.
func dialTLS(uri string, c *tls.Config, external bool) (*amqp.Connection, error) {
	settings := amqp.Config{TLSClientConfig: c, Heartbeat: time.Minute}
	if external {
		settings.SASL = []amqp.Authentication{&amqp.ExternalAuth{}}
	}
	return amqp.DialConfig(uri, settings)
}

// refused dials and expects that it fails with what the text says ("": anything), and that the node's log gives the reason.
func refused(t *testing.T, c *cluster.Cluster, uri string, conf *tls.Config, external bool, text, reason string) {
	t.Helper()
	conn, err := dialTLS(uri, conf, external)
	if err == nil {
		_ = conn.Close()
		t.Errorf("%s is let in (expected: %s)", uri, reason)
		return
	}
	if !strings.Contains(err.Error(), text) {
		t.Errorf("the client sees %v, not %q", err, text)
	}
	cluster.Eventually(t, harness.Hang, "the log says: "+reason, func() bool { return strings.Contains(c.Log(1), reason) })
}

func turnedAway(t *testing.T, c *cluster.Cluster, ours, theirs *authority, port int) {
	t.Helper()
	at := "127.0.0.1:" + strconv.Itoa(port) + "/"
	secure, plain := "amqps://guest:guest@"+at, c.URI(1)
	stranger, forged := ours.issue("stranger"), theirs.issue("app")
	refused(t, c, secure, ours.clientConfig(&stranger), true, "403", "user 'stranger' is not known")
	refused(t, c, "amqps://app:@"+at, ours.clientConfig(nil), false, "403", "user 'app' is not known or the password is wrong")
	refused(t, c, secure, ours.clientConfig(nil), true, "403", "presented no TLS (x.509) certificate")
	refused(t, c, secure, ours.clientConfig(&forged), true, "", "unknown authority")
	refused(t, c, "amqp://guest:guest@"+at, nil, false, "", "the client does not speak TLS, and this listener")
	refused(t, c, strings.Replace(plain, "amqp:", "amqps:", 1), ours.clientConfig(nil), false, "", "the client speaks TLS, and this listener")
	if conn, err := dialTLS(plain, nil, true); err == nil {
		_ = conn.Close()
		t.Error("EXTERNAL without TLS is let in")
	}
	conn := harness.Dial(t, plain) // and who is right still comes in
	harness.ChannelOf(t, conn)
}

// renewed replaces the server's certificate: new connections get the new one.
func renewed(t *testing.T, ours *authority, secure string, server link.TLSFiles) {
	t.Helper()
	fresh := ours.issue("fresh")
	for from, to := range map[string]string{fresh.Cert: server.Cert, fresh.Key: server.Key} {
		b, err := os.ReadFile(from)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(to, b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cluster.Eventually(t, harness.Hang, "a new connection sees the renewed certificate", func() bool {
		conf, name := ours.clientConfig(nil), ""
		conf.VerifyConnection = func(s tls.ConnectionState) error {
			name = s.PeerCertificates[0].Subject.CommonName
			return nil
		}
		conn, err := dialTLS(secure, conf, false)
		if err != nil {
			return false
		}
		return conn.Close() == nil && name == "fresh"
	})
}
